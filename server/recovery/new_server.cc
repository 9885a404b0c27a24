// SPDX-License-Identifier: Apache-2.0
//
// The recovery makes a cluster in the directory's metadata store. The records of its logs then go into a new journal.
// A server refuses a journal without the format file, so the journal comes before the recovery, and that file last.
#include "server/recovery/new_server.h"

#include <algorithm>
#include <utility>

#include "common/cluster/settings.h"
#include "common/metadata/embedded/embedded_metadata_store.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"
#include "segmentstore/store/store_format.h"
#include "server/recovery/new_cluster.h"

namespace millrace::recovery {

namespace {

Error used_directory(const std::string& directory) {
    return {
        ErrorCode::kFailedPrecondition,
        "a server has used '" + directory + "'. Name a new directory with --data-dir, and the old one with --node-dir"};
}

Task<Result<void>> anchor_logs(log::Journal& journal, const std::vector<ledger::LogRecord>& logs) {
    for (std::uint32_t number = 0; number < logs.size(); ++number) {
        MR_CO_TRY(const auto log, co_await journal.take_over(ContainerId{number}));
        const Result<void> anchored = co_await log->truncate(log::Index{1}, logs[number].anchor);
        co_await log->close();
        if (!anchored) co_return anchored;
    }
    co_return ok();
}

Task<Result<log::StoreUuid>> write_journal(Runtime runtime, std::string directory,
                                           std::vector<ledger::LogRecord> logs) {
    const log::JournalOptions options{.directory = directory + "/journal",
                                      .epoch_min = logs.empty() ? 1 : logs.front().epoch.number(),
                                      .file_bytes = *log::JournalOptions::kFileBytes.min};
    MR_CO_TRY(const auto journal, co_await log::Journal::open(runtime, options));
    const Result<void> anchored = co_await anchor_logs(*journal, logs);
    co_await journal->close();
    if (!anchored) co_return anchored.error();
    co_return journal->store();
}

Task<Result<std::uint32_t>> fill_directory(Runtime runtime, metadata::MetadataStore& session, std::string directory,
                                           RecoverRequest request) {
    NewCluster cluster{runtime, session, directory};
    const Result<void> looked = co_await cluster.look();
    if (!looked && !looked.error().is(ErrorCode::kFailedPrecondition)) co_return looked.error();
    if (!looked || (cluster.finished() && cluster.finished()->containers() == 0)) co_return used_directory(directory);
    if (!cluster.finished()) {
        MR_CO_TRY_VOID(co_await write_journal(runtime, directory, {}));
        request.cluster.place = directory;
        MR_CO_TRY_VOID(co_await recover_cluster(runtime, &session, std::move(request)));
        MR_CO_TRY_VOID(co_await cluster.look());
    }
    metadata::SettledStore store{session, runtime.clock};
    segmentstore::StoreFormat format;
    format.containers = cluster.finished()->containers();
    std::ranges::copy(as_bytes(cluster.finished()->storage()), format.storage.begin());
    std::vector<ledger::LogRecord> logs;
    for (std::uint32_t number = 0; number < format.containers; ++number) {
        MR_CO_TRY(const metadata::Node node, co_await store.get(ledger::record_path(ContainerId{number})));
        MR_CO_TRY(ledger::StoredRecord stored, ledger::decode_record(ContainerId{number}, node.value));
        logs.push_back(std::move(stored.record));
    }
    MR_CO_TRY(format.journal, co_await write_journal(runtime, directory, std::move(logs)));
    if (cluster.finished()->had_users()) {
        MR_CO_TRY_VOID(co_await runtime.disk.open(directory + "/had-users", {.mode = OpenMode::kCreate}));
        MR_CO_TRY_VOID(co_await runtime.disk.sync_directory(directory));
    }
    MR_CO_TRY_VOID(co_await segmentstore::write_store_format(runtime, directory, format));
    // If the format file is lost later, the directory must not look unfinished. The logs' records keep the generation.
    MR_CO_TRY_VOID(co_await store.set(std::string{cluster::kSettingsPath}, "", metadata::kAnyVersion));
    co_return format.containers;
}

}  // namespace

Task<Result<std::uint32_t>> recover_server(Runtime runtime, std::string directory, RecoverRequest request) {
    MR_CO_TRY(const std::vector<std::string> names, co_await runtime.disk.list(directory));
    const auto has = [&names](const char* name) { return std::ranges::find(names, name) != names.end(); };
    if (has("segmentstore.format") || has("identity") || has("storage-history") || (has("journal") && !has("metadata")))
        co_return used_directory(directory);
    MR_CO_TRY(const auto lock, co_await runtime.disk.lock_directory(directory));
    MR_CO_TRY(const auto session, co_await metadata::EmbeddedMetadataStore::open(
                                      runtime, request.engine, {.directory = directory + "/metadata"}));
    const Result<std::uint32_t> filled = co_await fill_directory(runtime, *session, directory, std::move(request));
    co_await session->close();
    co_return filled;
}

}  // namespace millrace::recovery
