// SPDX-License-Identifier: Apache-2.0
//
// Stores the list of streams with a retention policy, and each stream's cuts.
#include <algorithm>

#include "common/base/error_reasons.h"
#include "common/telemetry/log.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/stream_store.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using metadata::Freshness;

}  // namespace

Task<Result<std::vector<std::string>>> StreamStore::retention_parts() {
    return metadata_.children(std::string{kRetention}, Freshness::kLatest);
}

Task<Result<std::vector<StreamName>>> StreamStore::retention_streams(std::string part) {
    const std::string outer = std::string{kRetention} + "/" + part;
    std::vector<StreamName> streams;
    MR_CO_TRY(const std::vector<std::string> buckets, co_await metadata_.children(outer));
    for (const std::string& bucket : buckets) {
        const std::string path = outer + "/" + bucket;
        const Result<std::vector<std::string>> nodes = co_await metadata_.children(path);
        if (!nodes && nodes.error().is(ErrorCode::kNotFound)) continue;  // removed meanwhile
        if (!nodes) co_return nodes.error();
        // A removed policy and older versions leave empty buckets. The removal fails if a stream has just entered.
        if (nodes->empty()) {
            std::vector<metadata::Operation> operations{metadata::Remove{path}};
            (void)co_await change(std::move(operations), Purpose::kMakesRoom);
        }
        for (const std::string& node : *nodes) {
            if (std::optional<StreamName> stream = listed_stream(node)) streams.push_back(std::move(*stream));
        }
    }
    co_return streams;
}

Task<Result<StoredRetention>> StreamStore::retention(StreamName name) {
    const std::string path = retention_path(name).node;
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(path, Freshness::kLatest));
    MR_CO_TRY(records::RetentionSetRecord record, parsed<records::RetentionSetRecord>(path, node.value));
    if (auto sound = check_sound(record); !sound) co_return std::move(sound).error().while_doing(kRecordAt + path);
    co_return StoredRetention{std::move(record), node.stat.version};
}

Task<Result<void>> StreamStore::update_retention(StreamName name, StoredRetention was,
                                                 records::RetentionSetRecord now) {
    const std::string path = retention_path(name).node;
    std::string value = stored(std::move(now));
    MR_CO_TRY_VOID(fits(path, value));
    std::vector<metadata::Operation> operations;
    operations.emplace_back(metadata::Set{path, std::move(value), was.version});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<records::AgeClockRecord>> StreamStore::age_clock() {
    const std::string path{kRetention};
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(path, Freshness::kLatest));
    MR_CO_TRY(records::AgeClockRecord record, parsed<records::AgeClockRecord>(path, node.value));
    const bool sound =
        record.time_ms() >= 0 && record.uptime_ms() >= 0 && record.wall_ms() >= 0 &&
        std::all_of(record.off().begin(), record.off().end(), [](const auto& off) { return off.off_ms() >= 0; });
    if (!sound) co_return Error{ErrorCode::kCorrupt, kRecordAt + path + " has a negative time"};
    co_return record;
}

Task<Result<void>> StreamStore::update_age_clock(records::AgeClockRecord now) {
    // Retention frees space, so this write must succeed even on a full disk.
    std::vector<metadata::Operation> operations;
    operations.emplace_back(metadata::Set{std::string{kRetention}, stored(std::move(now))});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<records::RetentionCutRecord>> StreamStore::latest_retention_cut(std::int64_t until_ms) {
    records::RetentionCutRecord latest;
    MR_CO_TRY(const std::vector<std::string> parts, co_await retention_parts());
    for (const std::string& part : parts) {
        MR_CO_TRY(const std::vector<StreamName> streams, co_await retention_streams(part));
        for (const StreamName& stream : streams) {
            const Result<StoredRetention> set = co_await retention(stream);
            if (!set && (set.error().is(ErrorCode::kNotFound) || set.error().is(ErrorCode::kCorrupt))) continue;
            if (!set) co_return set.error();
            for (const records::RetentionCutRecord& cut : set->record.cuts()) {
                if (cut.time_ms() <= until_ms && cut.time_ms() > latest.time_ms()) latest = cut;
            }
        }
    }
    co_return latest;
}

Task<Result<void>> StreamStore::list_retention() {
    Page scopes;
    do {
        MR_CO_TRY(scopes, co_await list_scopes(scopes.token));
        for (const std::string& scope : scopes.names) {
            Page streams;
            do {
                MR_CO_TRY(streams, co_await list_streams(scope, streams.token));
                for (const std::string& stream : streams.names) {
                    MR_CO_TRY_VOID(co_await list_retention(StreamName{scope, stream}));
                }
            } while (!streams.names.empty());
        }
    } while (!scopes.names.empty());
    co_return ok();
}

Task<Result<void>> StreamStore::list_retention(StreamName name) {
    const Result<StoredStream> stream = co_await load(name);
    if (!stream) {
        // One corrupt stream must not make the others unavailable.
        if (!stream.error().is(ErrorCode::kCorrupt)) co_return stream.error();
        MR_LOG_WARN("retention skips a stream", {"stream", name.to_string()}, {"reason", stream.error().to_string()});
        co_return ok();
    }
    if (!has_retention(stream->record)) co_return ok();
    const DeepPath path = retention_path(name);
    MR_CO_TRY_VOID(co_await ensure(buckets_of(path), Purpose::kMakesRoom));
    std::vector<metadata::Operation> operations;
    operations.emplace_back(metadata::Create{path.node, stored(no_cuts(stream->record))});
    const Result<void> created = co_await change(std::move(operations), Purpose::kMakesRoom);
    if (!created && !created.error().is(ErrorCode::kAlreadyExists)) co_return created.error();
    co_return ok();
}

}  // namespace millrace::controller::store
