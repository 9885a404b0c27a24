// SPDX-License-Identifier: Apache-2.0
//
// Stores the records of writers that report event time. Each writer has its own record, so writers do not compete.
#include "common/base/error_reasons.h"
#include "controller/store/paths.h"
#include "controller/store/stream_store.h"
#include "controller/store/values.h"
#include "proto/controller/ticket.h"

namespace millrace::controller::store {

namespace {

Result<bool> won_race(const Result<void>& changed) {
    if (changed) return true;
    const Error& error = changed.error();
    const bool lost =
        error.is(ErrorCode::kVersionMismatch) || error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kAlreadyExists);
    if (lost) return false;
    return error;
}

}  // namespace

Task<Result<std::vector<StreamName>>> StreamStore::streams_with_writers() {
    Result<std::vector<StreamName>> streams = co_await listed_streams(std::string{kWriters});
    // The list does not exist until a writer first reports its time.
    if (!streams && streams.error().is(ErrorCode::kNotFound)) co_return std::vector<StreamName>{};
    co_return streams;
}

Task<Result<std::vector<StoredWriter>>> StreamStore::writers(StreamName name) {
    const std::string parent = writers_path(name).node;
    MR_CO_TRY(const std::vector<std::string> nodes, co_await metadata_.children(parent, metadata::Freshness::kLatest));
    std::vector<StoredWriter> all;
    for (const std::string& node : nodes) {
        MR_CO_TRY(StoredWriter one, co_await writer_at(parent + "/" + node, metadata::Freshness::kSession));
        if (one.version) all.push_back(std::move(one));
    }
    co_return all;
}

Task<Result<StoredWriter>> StreamStore::writer(StreamName name, std::string id) {
    return writer_at(writer_path(name, id), metadata::Freshness::kLatest);
}

Task<Result<StoredWriter>> StreamStore::writer_at(std::string path, metadata::Freshness freshness) {
    const Result<metadata::Node> node = co_await metadata_.get(path, freshness);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return StoredWriter{path, {}, std::nullopt};
    if (!node) co_return node.error();
    MR_CO_TRY(records::WriterMarkRecord record, parsed<records::WriterMarkRecord>(path, node->value));
    if (record.position().segments_size() != record.position().offsets_size()) {
        co_return Error{ErrorCode::kCorrupt, std::string{"the position in "} + kRecordAt + path + " lacks an offset"};
    }
    co_return StoredWriter{path, std::move(record), node->stat.version, node->stat.changed};
}

Task<Result<bool>> StreamStore::put_writer(StreamName name, StoredWriter writer, std::uint64_t ticket) {
    std::string value = stored(std::move(writer.record));
    MR_CO_TRY_VOID(fits(writer.path, value));
    std::vector<metadata::Operation> operations;
    if (writer.version) {
        operations.emplace_back(metadata::Set{writer.path, std::move(value), *writer.version});
        co_return won_race(co_await change(std::move(operations)));
    }
    const BucketedPath list = writers_path(name);
    MR_CO_TRY(const std::optional<metadata::Stat> others, co_await metadata_.stat(list.node));
    if (!others) {
        const Result<bool> made = won_race(co_await ensure({std::string{kWriters}, list.bucket, list.node}));
        if (!made || !*made) co_return made;
    }
    if (others && others->children >= metadata::kMaxChildren) {
        co_return Error{ErrorCode::kFailedPrecondition, "stream '" + name.to_string() + "' already has " +
                                                            std::to_string(metadata::kMaxChildren) +
                                                            " writers that note their time, which is the limit"};
    }
    if (ticket != 0) {
        // An earlier list of this stream may have had the writer.
        if (!others || proto::is_after(others->changed.number(), ticket))
            co_return proto::outdated_ticket(Fate::kNotApplied);
        operations.emplace_back(metadata::Check{list.node, others->version});
    }
    operations.emplace_back(metadata::Create{writer.path, std::move(value)});
    co_return won_race(co_await change(std::move(operations)));
}

Task<Result<bool>> StreamStore::remove_writer(StoredWriter writer) {
    // The write to the list dates the removal, so that a late note cannot bring the writer back.
    std::vector<metadata::Operation> operations{metadata::Remove{writer.path, writer.version.value()},
                                                metadata::Set{writer.path.substr(0, writer.path.rfind('/')), ""}};
    co_return won_race(co_await change(std::move(operations), Purpose::kMakesRoom));
}

Task<Result<void>> StreamStore::unlist_without_writers(StreamName name) {
    std::vector<metadata::Operation> operations{metadata::Remove{writers_path(name).node}};
    // Each round of watermarks lists every bucket, so an empty one must not stay.
    std::vector<std::string> buckets{writers_path(name).bucket};
    const Result<bool> removed = won_race(co_await change_and_prune(std::move(operations), std::move(buckets)));
    if (!removed && !removed.error().is(ErrorCode::kFailedPrecondition)) co_return removed.error();
    co_return ok();
}

}  // namespace millrace::controller::store
