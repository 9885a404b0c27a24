// SPDX-License-Identifier: Apache-2.0
//
// The paths of records in the metadata store (docs/formats/controller-metadata.md). Lists are spread over buckets by a
// hash of the name, because a node has at most 1,000 children. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/model/segment_name.h"
#include "controller/stream/companions.h"

namespace millrace::controller::store {

inline constexpr std::string_view kRoot = "/controller";
inline constexpr std::string_view kScopes = "/controller/scopes";
inline constexpr std::string_view kIntents = "/controller/intents";
inline constexpr std::string_view kRetired = "/controller/retired";
inline constexpr std::string_view kRetention = "/controller/retention";
inline constexpr std::string_view kSubscribers = "/controller/subscribers";
inline constexpr std::string_view kWriters = "/controller/writers";
inline constexpr std::string_view kTransactions = "/controller/transactions";
inline constexpr std::string_view kTransacting = "/controller/transacting";
inline constexpr std::string_view kTables = "/controller/tables";
inline constexpr std::string_view kDeletingScopes = "/controller/deleting";

// The kinds of buckets, by the letter before their digits. A scope has all three, with its streams in the plain ones.
inline constexpr std::string_view kPlainBuckets;
inline constexpr std::string_view kGroupBuckets = "g";
inline constexpr std::string_view kTableBuckets = "t";

// Epochs of one chunk: the first is stored in full, the others as differences.
inline constexpr std::int32_t kEpochsPerChunk = 64;

// A node of a bucketed list: the bucket's path, and the node's below it.
struct BucketedPath {
    std::string bucket;
    std::string node;
};

BucketedPath scope_path(std::string_view scope);
BucketedPath stream_path(const StreamName& stream);
// Reader groups live beside the scope's streams, in separate buckets with the prefix "g".
BucketedPath reader_group_path(const stream::ReaderGroupName& group);
BucketedPath table_path(const StreamName& table);
BucketedPath table_intent_path(const StreamName& table);
BucketedPath deleting_scope_path(std::string_view scope);
BucketedPath intent_path(const StreamName& stream);
BucketedPath subscriber_path(const stream::ReaderGroupName& group);
// The parent of the records of a stream's writers, and the record of one.
BucketedPath writers_path(const StreamName& stream);
std::string writer_path(const StreamName& stream, std::string_view writer);
// The record of a stream's transactions, and the stream's entry while some are unfinished.
BucketedPath transactions_path(const StreamName& stream);
BucketedPath transacting_path(const StreamName& stream);
// A path with two levels of buckets, for long lists of streams from all scopes. `outer` contains the bucket.
struct DeepPath {
    std::string outer;
    std::string bucket;
    std::string node;
};
std::vector<std::string> buckets_of(const DeepPath& path);
DeepPath retired_path(const StreamName& stream);
DeepPath retention_path(const StreamName& stream);

// The path of a past epoch's record.
BucketedPath epoch_path(const StreamName& stream, std::int32_t epoch);

// Whether the node is a bucket of scopes or streams, rather than of reader groups or tables.
bool is_plain_bucket(std::string_view node_name);

// The name of a list entry, from its node's name.
std::optional<std::string> listed_name(std::string_view node_name);
std::optional<StreamName> listed_stream(std::string_view node_name);

}  // namespace millrace::controller::store
