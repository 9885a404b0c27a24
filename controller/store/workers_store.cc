// SPDX-License-Identifier: Apache-2.0
#include "controller/store/workers_store.h"

#include "common/base/text.h"
#include "controller/store/paths.h"
#include "controller/store/values.h"
#include "proto/controller/key_ranges.h"

namespace millrace::controller::store {

namespace {

// Each bookmark takes two operations.
constexpr std::size_t kRangeOperationsAtOnce = metadata::kMaxMultiOperations - 100;

metadata::Check same_workers(const StoredWorkers& workers) {
    return {workers_nonce_path(workers.name, workers.record.nonce())};
}

// Returns the bytes that it adds.
std::size_t add_range(const stream::ReaderGroupName& group, const std::string& id, const std::string& positions,
                      Operations& operations) {
    records::BookmarkRecord record;
    record.mutable_current()->set_nonce(proto::nonce_in(id));
    record.mutable_current()->set_number(1);
    record.set_places(positions);
    const BookmarkKey key = BookmarkKey::of_range(group, id);
    const std::string path = bookmark_path(key);
    operations.emplace_back(metadata::Create{path, stored(record)});
    operations.emplace_back(metadata::Create{bookmark_nonce_path(key, proto::nonce_in(id)), ""});
    return record.ByteSizeLong() + 2 * (path.size() + 2 * metadata::kOperationBytes);
}

Result<void> as_workers_race(Result<void> written) {
    if (written) return written;
    const Error& error = written.error();
    if (error.fate() == Fate::kUnknown) return Error{ErrorCode::kUnavailable, error.detail(), Fate::kUnknown};
    const bool is_race = error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kAlreadyExists);
    return is_race ? Error{ErrorCode::kVersionMismatch, error.detail()} : error;
}

}  // namespace

std::string workers_nonce_path(const stream::ReaderGroupName& group, std::uint64_t nonce) {
    return workers_path(group) + "/" + hex_digits(nonce, 16);
}

Task<Result<std::optional<StoredWorkers>>> WorkersStore::load(stream::ReaderGroupName name) {
    const std::string path = workers_path(name);
    const Result<metadata::Node> node = co_await nodes_.get(path, metadata::Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return std::nullopt;
    if (!node) co_return node.error();
    MR_CO_TRY(records::WorkersRecord record, parsed<records::WorkersRecord>(path, node->value));
    const auto has_id = [](const records::RangeRecord& range) { return range.id().size() == proto::kRangeIdBytes; };
    if (record.ranges().empty() || !std::ranges::all_of(record.ranges(), has_id))
        co_return Error{ErrorCode::kCorrupt, kRecordAt + path + " has no valid key ranges"};
    co_return std::optional{StoredWorkers{std::move(name), std::move(record), node->stat}};
}

Task<Result<std::optional<metadata::Stat>>> WorkersStore::stat(stream::ReaderGroupName name) {
    return nodes_.stat(workers_path(name), metadata::Freshness::kLatest);
}

// The write to the group's record makes a reset fail that has not seen the workers.
Task<Result<void>> WorkersStore::create(stream::ReaderGroupName name, StoredReaderGroup group,
                                        records::WorkersRecord record, NewRanges ranges) {
    record.set_revision(1);
    Operations operations{metadata::Create{workers_path(name), stored(record)},
                          metadata::Create{workers_nonce_path(name, record.nonce()), ""}};
    for (const auto& [id, positions] : ranges) add_range(name, id, positions, operations);
    co_return as_workers_race(co_await streams_.update_reader_group(name, group, group.record, std::move(operations)));
}

Task<Result<void>> WorkersStore::replace(StoredWorkers was, records::WorkersRecord now, NewRanges ranges,
                                         std::optional<GroupChange> group) {
    const std::string path = workers_path(was.name);
    now.set_revision(was.record.revision() + 1);
    std::string value = stored(std::move(now));
    MR_CO_TRY_VOID(fits(path, value));
    // Most deals fit into the record's transaction. A larger one leaves bookmarks for sweep() if it fails.
    const Operations unchanged{same_workers(was), metadata::Check{path, was.stat.version}};
    Operations operations = unchanged;
    std::size_t bytes = 0;
    for (const auto& [id, positions] : ranges) {
        bytes += add_range(was.name, id, positions, operations);
        if (bytes < metadata::kMaxMultiBytes / 4 && operations.size() < kRangeOperationsAtOnce) continue;
        bytes = 0;
        MR_CO_TRY_VOID(
            as_workers_race(co_await streams_.change(std::exchange(operations, unchanged), Purpose::kMakesRoom)));
    }
    operations.emplace_back(metadata::Set{path, std::move(value), was.stat.version});
    if (!group) co_return as_workers_race(co_await streams_.change(std::move(operations), Purpose::kMakesRoom));
    co_return as_workers_race(
        co_await streams_.update_reader_group(was.name, group->was, group->now, std::move(operations)));
}

Task<Result<void>> WorkersStore::sweep(StoredWorkers workers) { return remove_bookmarks(std::move(workers), false); }

Task<Result<void>> WorkersStore::remove(StoredWorkers workers) {
    MR_CO_TRY_VOID(co_await remove_bookmarks(workers, true));
    Operations operations{metadata::Remove{same_workers(workers).path}, metadata::Remove{workers_path(workers.name)}};
    co_return as_workers_race(co_await streams_.change(std::move(operations), Purpose::kMakesRoom));
}

// A bookmark that the record has outlived was never used, or was fenced by the deal that ended its range.
Task<Result<void>> WorkersStore::remove_bookmarks(StoredWorkers workers, bool all) {
    const auto children = co_await nodes_.children(workers_path(workers.name));
    if (!children) co_return as_workers_race(children.error());
    Operations operations{same_workers(workers)};
    for (const std::string& child : *children) {
        const std::optional<std::string> id = range_id_in(child);
        if (!id || (!all && !proto::has_outlived(workers.record, *id))) continue;
        const BookmarkKey key = BookmarkKey::of_range(workers.name, *id);
        operations.emplace_back(metadata::Remove{bookmark_nonce_path(key, proto::nonce_in(*id))});
        operations.emplace_back(metadata::Remove{bookmark_path(key)});
        if (operations.size() < kRangeOperationsAtOnce) continue;
        Operations full = std::exchange(operations, Operations{same_workers(workers)});
        MR_CO_TRY_VOID(as_workers_race(co_await streams_.change(std::move(full), Purpose::kMakesRoom)));
    }
    if (operations.size() == 1) co_return ok();
    co_return as_workers_race(co_await streams_.change(std::move(operations), Purpose::kMakesRoom));
}

}  // namespace millrace::controller::store
