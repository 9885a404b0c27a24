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
inline constexpr std::string_view kUsers = "/controller/users";
inline constexpr std::string_view kDeletingScopes = "/controller/deleting";

// The kinds of buckets, identified by the letter before their digits. A scope has all three kinds and keeps its streams
// in the plain buckets.
inline constexpr std::string_view kPlainBuckets;
inline constexpr std::string_view kGroupBuckets = "g";
inline constexpr std::string_view kTableBuckets = "t";

// The number of epochs per history chunk. The first is stored in full, the others as differences.
inline constexpr std::int32_t kEpochsPerChunk = 64;
// A stream's node has room for this many chunks. Later ones lie in groups below the first chunk, which always stays.
inline constexpr std::int32_t kDirectChunks = 1000;
inline constexpr std::int32_t kChunksPerGroup = 256;
inline constexpr std::string_view kChunkGroups = "x";

// The location of an entry in a bucketed list: the path of its bucket, and its own path in that bucket.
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
// The paths of the parent node of a stream's writer records, and of one writer's record.
BucketedPath writers_path(const StreamName& stream);
std::string writer_path(const StreamName& stream, std::string_view writer);
// The paths of a stream's transactions record, and of its entry in the list of streams with unfinished transactions.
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
// Identifies the name in the record of its outer bucket in the list of retired names.
std::uint64_t retired_hash(const StreamName& stream);
DeepPath retention_path(const StreamName& stream);

// The path of a past epoch's record.
BucketedPath epoch_path(const StreamName& stream, std::int32_t epoch);

// Whether the node is a bucket of scopes or streams, rather than of reader groups or tables.
bool is_plain_bucket(std::string_view node_name);

// The name of a list entry, from its node's name.
std::optional<std::string> listed_name(std::string_view node_name);
std::optional<StreamName> listed_stream(std::string_view node_name);

}  // namespace millrace::controller::store
