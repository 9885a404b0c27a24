// SPDX-License-Identifier: Apache-2.0
//
// The controller's calls for copies (docs/formats/copies.md), and the listing of streams on either side.
// Thread rule: executor-confined. Lifetime: the controller client and the patterns outlive every call.
#pragma once

#include <map>

#include "cli/mirror/patterns.h"
#include "client/control/controller_client.h"
#include "common/model/topic_settings.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::mirror {

// Errors of these calls: kNotFound (no such stream, or it has another id), kUnsupported (the server has no copies).
Task<Result<records::Copy>> describe_copy(client::ControllerClient& controller, StreamName stream,
                                          records::CopyRequest request = {});
// Also creates a missing scope. Returns the existing stream if the name is taken.
Task<Result<records::Copy>> create_copy(client::ControllerClient& controller, StreamName stream,
                                        records::CopyRequest request);
// Changes nothing if the copy is finished.
Task<Result<records::Copy>> change_copy(client::ControllerClient& controller, StreamName stream,
                                        records::CopyRequest request);
Task<Result<records::Copy>> finish_copy(client::ControllerClient& controller, StreamName stream, std::uint64_t id,
                                        bool holds_retention = false);

// The names of all streams in the existing scopes that the patterns match, by scope.
using Listing = std::map<std::string, std::vector<std::string>>;
Task<Result<Listing>> list_scopes_of(client::ControllerClient& controller, const Patterns& patterns);
// The streams of the target that may be copies of the patterns' matches.
Task<Result<std::vector<StreamName>>> list_possible_copies(client::ControllerClient& target, const Patterns& patterns);

TopicSettings settings_of(const records::Topic& topic);
// Returns "the offsets 5 to 9 of partition 0 of TOPIC", for an `end` of 10.
std::string offsets_title(const std::string& topic, std::int32_t partition, std::int64_t begin, std::int64_t end);
// Says what the copy lacks because of the skip.
std::string describe_skip(const std::string& topic, const records::CopySkip& skip);

}  // namespace millrace::mirror
