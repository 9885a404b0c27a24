// SPDX-License-Identifier: Apache-2.0
//
// The changes that can lose something, for the command line and the REST API. Call the same function in each step of a
// Review. In a preview it says what would go and who reads it. It repeats none of the server's rules, and a damaged
// object must stay deletable, so a figure that the server cannot give is reported as unknown.
// Thread rule: the client's executor. Lifetime: the arguments outlive the calls.
#pragma once

#include <string>
#include <vector>

#include "client/streams/topic_calls.h"
#include "millrace/client.h"
#include "proto/records/kafka_groups.pb.h"
#include "proto/records/schemas.pb.h"
#include "server/frontend/review.h"
#include "server/frontend/words.h"

namespace millrace::server {

// These also make the change.
Task<Result<void>> delete_stream(Review& review, StreamName stream, bool seals);
// Returns the position, which for a confirmed change is the one that was shown.
Task<Result<Position>> truncate_stream(Review& review, client::TopicTruncation cut);
Task<Result<void>> delete_scope(Review& review, std::string scope, bool is_recursive);
Task<Result<void>> delete_table(Review& review, TableName table);
Task<Result<void>> delete_bookmark(Review& review, BookmarkName bookmark);
// A confirmed reset stops at the ends that were shown. REQUIRES: the action has a ticket.
Task<Result<records::KafkaGroups>> change_kafka_group(Review& review, records::KafkaGroupsRequest request);
// A permanent deletion includes the soft one. The reply may be a refusal.
Task<Result<records::SchemaReply>> delete_schemas(Review& review, records::SchemaRequest request);

// The caller makes these changes right afterwards, in each step.
// A topic gets `changes`, and another stream gets `policy`.
Task<Result<void>> review_limits(Review& review, StreamName stream, RetentionPolicy policy,
                                 TopicSettingChanges changes);
Task<Result<void>> review_partitions(Review& review, StreamName stream, std::int32_t partitions);
Task<Result<void>> review_group_deletion(Review& review, GroupName group);
// The group leaves each stream that `next` lacks. A confirmed reset puts the positions that were shown into `next`.
Task<Result<void>> review_reset(Review& review, GroupName group, GroupConfig& next);

// "group logs/indexer, with 12 KiB unread". With `stream`, it counts only that one.
Task<std::string> group_with_lag(client::ClientCore& client, GroupName group, const StreamName* stream = nullptr);
// `kind` is stream, table, group, queue, bookmark or schema.
Task<Result<std::vector<std::string>>> names_in_scope(client::ClientCore& client, std::string scope, std::string kind);

}  // namespace millrace::server
