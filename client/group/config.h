// SPDX-License-Identifier: Apache-2.0
//
// Converts an application's group configuration to its stored form, and builds the group's initial state from that.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include "client/client_core.h"
#include "client/group/lost_streams.h"
#include "client/group/state.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {

Result<void> check_group_name(const GroupName& group);
// Checks that the position is still valid for the stream. Errors begin with `what`.
Task<Result<void>> check_group_position(ClientCore& client, std::string what, StreamName stream, Position position);

// Converts the configuration, and checks that a group can start with it. The result has no id or generation yet.
Task<Result<Config>> to_stored_config(ClientCore& client, GroupConfig config);
GroupConfig to_public_config(const Config& config);
// Also names the finished segments that the stored cuts omit.
Task<Result<GroupConfig>> to_complete_config(ClientCore& client, Config config);
inline GroupConfig::Subscription subscription_of(const Config& config) {
    return static_cast<GroupConfig::Subscription>(config.subscription);
}

// Returns a Start or a State.
Task<Result<Update>> first_state(ClientCore& client, Config config);

// Returns the predecessors that lie before the group's start. If the group starts in the middle of a merge, no reader
// will complete them, and an initial state written by Java does not record that.
Task<Result<std::set<Segment>>> finished_before_start(ClientCore& client, Config config);

// Releases the events before a checkpoint. It skips streams that were deleted or have released more.
Task<Result<void>> publish_checkpoint(ClientCore& client, GroupName group, Config config, Offsets offsets,
                                      FinishedStreams finished);

}  // namespace millrace::client::group
