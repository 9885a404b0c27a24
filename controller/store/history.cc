// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamStore that reads and removes past epochs.
#include <algorithm>
#include <cmath>
#include <set>
#include <span>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "common/metadata/tree_rules.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/stream_store.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

// Otherwise a scale could begin but never finish.
static_assert(std::size_t{kDirectChunks} <= metadata::kMaxChildren);
static_assert(std::size_t{kEpochsPerChunk + stream::kKeptEpochsMax / kEpochsPerChunk / kChunksPerGroup + 2} <
              metadata::kMaxChildren);

std::size_t weight_of(const records::EpochRecord& record) {
    return 8 + static_cast<std::size_t>(record.segments_size()) + static_cast<std::size_t>(record.sealed_size());
}

constexpr std::size_t kEndsKept = 1024;
constexpr std::uint8_t kEndsVersion = 1;

// Oldest first. A value of another version counts as empty, because a missing note only makes a reader report a gap.
std::vector<std::pair<SegmentId, std::int64_t>> parse_ends(const std::string& value) {
    std::vector<std::pair<SegmentId, std::int64_t>> ends;
    BigEndianReader in{as_bytes(value)};
    if (in.u8() != kEndsVersion) return ends;
    while (in.remaining() >= 16) ends.push_back({SegmentId{in.i64()}, in.i64()});
    return ends;
}

}  // namespace

Task<Result<std::shared_ptr<const records::EpochRecord>>> StreamStore::epoch_record(
    StreamName name, std::shared_ptr<const StoredStream> stream, std::int32_t epoch) {
    const std::int32_t current = stream->current_epoch();
    if (epoch < 0 || epoch > current) {
        co_return Error{ErrorCode::kNotFound, "stream '" + name.to_string() + "' has no epoch " +
                                                  std::to_string(epoch) + "; its newest is " + std::to_string(current)};
    }
    if (epoch > 0 && epoch < stream->first_epoch()) {
        co_return Error{ErrorCode::kNotFound, "epoch " + std::to_string(epoch) + " of stream '" + name.to_string() +
                                                  "' was truncated long ago; its history begins at epoch " +
                                                  std::to_string(stream->first_epoch())};
    }
    if (epoch == current) {
        co_return std::shared_ptr<const records::EpochRecord>{stream, &stream->record.current()};
    }
    const EpochKey key{stream->record.nonce(), epoch};
    if (const auto* const known = epochs_.find(key)) co_return *known;
    const std::string path = epoch_path(name, epoch).node;
    const Result<metadata::Node> node = co_await metadata_.get(path);
    if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
    // A slow controller that mistook a new stream's history for the deleted stream's would delete the wrong segments.
    MR_CO_TRY(const std::optional<metadata::Stat> owner, co_await metadata_.stat(stream_path(name).node));
    if (!owner || owner->created != stream->created) {
        co_return Error{ErrorCode::kNotFound, "stream '" + name.to_string() + "' was deleted"};
    }
    if (!node && owner->version != stream->version) {
        co_return Error{ErrorCode::kUnavailable,
                        "stream '" + name.to_string() + "' has just dropped old epochs: try again"};
    }
    if (!node) co_return node.error();
    MR_CO_TRY(records::EpochRecord parsed_record, parsed<records::EpochRecord>(path, node->value));
    if (parsed_record.epoch() != static_cast<std::uint32_t>(epoch)) {
        co_return Error{ErrorCode::kCorrupt,
                        kRecordAt + path + " is of epoch " + std::to_string(parsed_record.epoch())};
    }
    auto record = std::make_shared<const records::EpochRecord>(std::move(parsed_record));
    epochs_.put(key, record, weight_of(*record));
    co_return record;
}

Task<Result<stream::Epoch>> StreamStore::epoch(StreamName name, std::shared_ptr<const StoredStream> stream,
                                               std::int32_t epoch) {
    MR_CO_TRY(const auto wanted, co_await epoch_record(name, stream, epoch));
    if (wanted->full()) co_return to_epoch(*wanted);
    stream::Epoch result{StreamEpoch{epoch},
                         StreamEpoch{static_cast<std::int32_t>(wanted->reference_epoch())},
                         wanted->created_ms(),
                         {}};
    // Going backwards to the full record meets each segment once, and after the epoch that sealed it.
    std::set<std::int64_t> sealed;
    for (std::int32_t at = epoch;; --at) {
        MR_CO_TRY(const auto record, co_await epoch_record(name, stream, at));
        for (const stream::Segment& segment : to_segments(record->segments())) {
            if (sealed.erase(segment.id.value) == 0) result.segments.push_back(segment);
        }
        if (record->full()) break;
        if (at % kEpochsPerChunk == 0) {
            co_return Error{ErrorCode::kCorrupt,
                            "epoch " + std::to_string(at) + " of '" + name.to_string() + "' should be stored in full"};
        }
        sealed.insert(record->sealed().begin(), record->sealed().end());
    }
    // A damaged bound may not be a number, which would break the sort. The check below finds the gap.
    std::erase_if(result.segments, [](const stream::Segment& one) { return std::isnan(one.range.low); });
    std::ranges::sort(result.segments, {}, [](const stream::Segment& one) { return one.range.low; });
    MR_CO_TRY_VOID(stream::check_tiles(result.segments));
    co_return result;
}

Task<Result<StoredStream>> StreamStore::drop_chunk(StreamName name, StoredStream was) {
    MR_CHECK(was.first_epoch() + kEpochsPerChunk <= was.current_epoch());
    const std::int32_t chunk = was.first_epoch() / kEpochsPerChunk;
    const BucketedPath first = epoch_path(name, was.first_epoch());
    std::vector<metadata::Operation> operations;
    // The chunk is missing if another controller has dropped it. The check of the record's version then fails.
    const Result<std::vector<std::string>> nodes = co_await metadata_.children(first.bucket);
    if (!nodes && !nodes.error().is(ErrorCode::kNotFound)) co_return nodes.error();
    if (nodes) {
        for (const std::string& node : *nodes) {
            const std::string path = first.bucket + "/" + node;
            if (chunk > 0 || (path != first.node && !node.starts_with(kChunkGroups)))
                operations.emplace_back(metadata::Remove{path});
        }
        if (chunk > 0) operations.emplace_back(metadata::Remove{first.bucket});
        if (chunk >= kDirectChunks && (chunk + 1) % kChunksPerGroup == 0)
            operations.emplace_back(metadata::Remove{std::string{metadata::parent_of(first.bucket)}});
    }
    records::StreamRecord now = was.record;
    now.set_first_epoch(now.first_epoch() + kEpochsPerChunk);
    const metadata::ChangeId created = was.created;
    const Result<void> dropped =
        co_await update_with(name, std::move(was), now, Intent::kAsItIs, std::move(operations));
    if (!dropped && !dropped.error().is(ErrorCode::kNotFound)) co_return dropped.error();
    MR_CO_TRY(StoredStream after, co_await load(name));
    if (after.created != created || stored(after.record) != stored(now))
        co_return Error{ErrorCode::kVersionMismatch, "stream '" + name.to_string() + "' has changed"};
    co_return after;
}

Task<Result<void>> StreamStore::note_ends(StreamName name, metadata::ChangeId created,
                                          std::map<SegmentId, std::int64_t> ends) {
    if (ends.empty()) co_return ok();
    const std::string path = epoch_path(name, 0).bucket;
    MR_CO_TRY(const metadata::Check same, co_await same_node(name, stream_path(name).node, created));
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(path));
    auto all = parse_ends(node.value);
    for (const auto& [id, end] : all) ends.erase(id);
    if (ends.empty()) co_return ok();
    all.insert(all.end(), ends.begin(), ends.end());
    ByteBuffer value;
    BigEndianWriter out{value};
    out.u8(kEndsVersion);
    for (const auto& [id, end] : std::span{all}.last(std::min(all.size(), std::max(kEndsKept, ends.size())))) {
        out.i64(id.value);
        out.i64(end);
    }
    std::vector<metadata::Operation> operations{same};
    operations.emplace_back(metadata::Set{path, std::string{as_text(value)}, node.stat.version});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<std::optional<std::int64_t>>> StreamStore::noted_end(StreamName name, SegmentId segment) {
    const auto node = co_await metadata_.get(epoch_path(name, 0).bucket, metadata::Freshness::kLatest);
    if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
    std::optional<std::int64_t> found;
    for (const auto& [id, end] : parse_ends(node ? node->value : "")) found = id == segment ? end : found;
    co_return found;
}

Task<Result<void>> StreamStore::remove_history(StreamName name, metadata::ChangeId created) {
    const std::string path = stream_path(name).node;
    MR_CO_TRY(const metadata::Check same, co_await same_node(name, path, created));
    MR_CO_TRY(const std::vector<std::string> chunks, co_await metadata_.children(path, metadata::Freshness::kLatest));
    for (const std::string& chunk : chunks) MR_CO_TRY_VOID(co_await remove_chunk(path + "/" + chunk, same));
    co_return ok();
}

Task<Result<void>> StreamStore::remove_chunk(std::string path, metadata::Check same) {
    MR_CO_TRY(const std::vector<std::string> nodes, co_await metadata_.children(path));
    std::vector<metadata::Operation> operations{same};
    for (const std::string& node : nodes) {
        const std::string child = path + "/" + node;
        if (node.starts_with(kChunkGroups)) {
            MR_CO_TRY(const std::vector<std::string> chunks, co_await metadata_.children(child));
            for (const std::string& chunk : chunks) MR_CO_TRY_VOID(co_await remove_chunk(child + "/" + chunk, same));
        }
        operations.emplace_back(metadata::Remove{child});
    }
    operations.emplace_back(metadata::Remove{path});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

}  // namespace millrace::controller::store
