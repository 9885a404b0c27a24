// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/ownership.h"

#include "segmentstore/storage/history/history_file.h"
#include "segmentstore/storage/history/storage_history.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/node/history_keeper.h"

namespace millrace::recovery {

namespace {

using storage::HistoryRole;
using storage::StorageHistory;

// The command ends before its session does.
std::unique_ptr<storage::HistoryKeeper> history_in(metadata::MetadataStore& session) {
    return server::keep_history_in_zookeeper(
        [&session] { return std::shared_ptr<metadata::MetadataStore>{std::shared_ptr<void>{}, &session}; });
}

Task<Result<std::unique_ptr<storage::LongTermStorage>>> open_own_storage(Runtime runtime,
                                                                         metadata::MetadataStore& session,
                                                                         std::string place) {
    MR_CO_TRY(auto storage, co_await storage::open_storage(runtime, std::move(place)));
    metadata::SettledStore store{session, runtime.clock};
    MR_CO_TRY_VOID(co_await read_settings_for(store, *storage));
    co_return std::move(storage);
}

}  // namespace

Task<Result<void>> refuse_living_cluster(Runtime runtime, storage::LongTermStorage& storage) {
    MR_CO_TRY(const std::string living, co_await storage::living_servers(runtime, storage));
    if (living.empty()) co_return ok();
    co_return Error{ErrorCode::kFailedPrecondition,
                    "the old cluster still runs on '" + storage.place() + "': " + living +
                        ". Stop these nodes first, or recover a copy of the storage. --force ends that cluster, and " +
                        "loses the events that it has not stored yet"};
}

Task<Result<void>> refuse_other_history(Runtime runtime, std::string directory, std::string place,
                                        std::uint64_t history_place) {
    MR_CO_TRY(auto storage, co_await storage::open_storage(runtime, std::move(place)));
    // An import may use a copy of the storage that is older than the directory.
    MR_CO_TRY(const storage::HistoryListing listing, co_await storage::HistoryFolder{*storage}.list());
    if (listing.links.empty()) co_return ok();
    StorageHistory history{
        runtime,
        std::move(storage),
        storage::keep_history_in_file(runtime.disk, std::move(directory)),
        {.role = HistoryRole::kVisitor, .name = "'millrace cluster import'", .place = history_place}};
    co_return co_await history.admit();
}

Task<Result<StoredCopy>> save_metadata_as_visitor(Runtime runtime, metadata::MetadataStore& session,
                                                  std::string place) {
    MR_CO_TRY(auto storage, co_await open_own_storage(runtime, session, std::move(place)));
    StorageHistory history{runtime,
                           std::move(storage),
                           history_in(session),
                           {.role = HistoryRole::kVisitor, .name = "'millrace cluster save-metadata'"}};
    MR_CO_TRY_VOID(co_await history.admit());
    const std::unique_ptr<storage::LongTermStorage> guarded = history.guarded();
    co_return co_await save_metadata(runtime, session, *guarded);
}

Task<Result<void>> trust_storage(Runtime runtime, metadata::MetadataStore& session, std::string place) {
    MR_CO_TRY(auto storage, co_await open_own_storage(runtime, session, std::move(place)));
    StorageHistory history{runtime,
                           std::move(storage),
                           history_in(session),
                           {.role = HistoryRole::kOperator, .name = "'millrace cluster trust-storage'"}};
    co_return co_await history.admit();
}

}  // namespace millrace::recovery
