// SPDX-License-Identifier: Apache-2.0
//
// The commands' calls of the schema registry. They go to the controller, so they need no HTTP port. All of them block.
#pragma once

#include <memory>
#include <string>

#include "cli/command.h"
#include "common/schema/events.h"
#include "proto/records/schemas.pb.h"

namespace millrace::cli {

// An empty subject means the scope.
records::SchemaRequest registry_request(records::SchemaRequest::Action action, const std::string& scope,
                                        const std::string& subject, std::uint32_t number = 0);

// The reply may be a refusal.
Result<records::SchemaReply> exchange_with_registry(const CommandLine& line, const records::SchemaRequest& request);
// A refusal becomes kNotFound or kFailedPrecondition.
Result<records::SchemaReply> unless_refused(records::SchemaReply reply);
// Does both.
Result<records::SchemaReply> call_registry(const CommandLine& line, const records::SchemaRequest& request);

// Takes a number or "latest".
Result<std::int32_t> parse_schema_version(const std::string& text);
// Takes NAME=SUBJECT or NAME=SUBJECT@VERSION. Without a version, the number is 0.
Result<void> add_schema_reference(std::string_view text, records::SchemaRecord& record);

// A topic's subject has its exact name, as Kafka's serializers expect.
Result<std::string> subject_of(const CommandLine& line, const StreamName& stream);

struct StreamSchema {
    schema::SchemaId id = 0;
    std::shared_ptr<const schema::Schema> parsed;
};
Result<StreamSchema> fetch_stream_schema(const CommandLine& line, const StreamName& stream, std::int32_t version);

}  // namespace millrace::cli
