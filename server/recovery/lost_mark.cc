// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/lost_mark.h"

#include <algorithm>

#include "segmentstore/storage/history/history_folder.h"
#include "segmentstore/store/store_format.h"
#include "server/recovery/metadata_copies.h"

namespace millrace::recovery {

namespace {

Error cannot_mark(const std::string& place, const std::string& why) {
    return {ErrorCode::kFailedPrecondition, "'" + place + "' " + why};
}

// The ids in this file are in hex, and empty if unknown. A copy of an earlier generation has an earlier owner's id.
Task<Result<std::string>> id_in_copies(storage::LongTermStorage& storage) {
    MR_CO_TRY(const std::vector<CopyName> names, co_await list_copies(storage));
    for (auto name = names.rbegin(); name != names.rend() && name->generation == names.back().generation; ++name) {
        MR_CO_TRY(const Bytes bytes, co_await storage.read_document(name->document()));
        const auto copy = controller::backup::decode_copy(bytes);
        if (!copy && !copy.error().is(ErrorCode::kCorrupt)) co_return copy.error();
        records::ClusterSettings settings;
        if (copy && settings.ParseFromString(copy->settings) && settings.storage().size() == storage::kUnmarked.size())
            co_return to_hex(as_bytes(settings.storage()));
    }
    co_return std::string{};
}

// An earlier owner must not get the storage back, so the storage's own documents decide.
Task<Result<std::string>> id_of_newest_owner(storage::LongTermStorage& storage) {
    MR_CO_TRY(auto histories, co_await storage::list_histories(storage));
    MR_CO_TRY(const std::string copied, co_await id_in_copies(storage));
    if (!copied.empty() && !histories[copied]) co_return copied;
    if (histories.empty()) co_return std::string{};
    std::erase_if(histories, [](const auto& one) { return one.second; });
    if (histories.size() == 1) co_return histories.begin()->first;
    // A recovery stores a copy before its cluster can start, so the announced owner has never run.
    if (histories.empty() && !copied.empty()) co_return copied;
    co_return cannot_mark(storage.place(), "does not show its newest owner. Copy STORAGE or meta from a backup");
}

}  // namespace

Task<Result<bool>> restore_mark(Runtime runtime, std::string place, std::string directory) {
    MR_CO_TRY(const auto opened, co_await storage::open_storage(runtime, place, storage::IfMissing::kOpenUnmarked));
    if (opened->id() != storage::kUnmarked) co_return false;
    MR_CO_TRY(std::string id, co_await id_of_newest_owner(*opened));
    // A server that has tiered nothing yet has only left its claim.
    MR_CO_TRY(const bool is_used, co_await opened->used());
    const std::string root = storage::directory_of_place(place);
    bool is_empty = !is_used;
    if (is_empty && !root.empty()) is_empty = !co_await runtime.remote_disk.open(root + "/OWNER", OpenOptions{});
    if (is_empty) co_return cannot_mark(place, "is empty. Check --storage and the mount");
    if (!directory.empty()) {
        MR_CO_TRY(const segmentstore::StoreFormat format, co_await segmentstore::read_store_format(runtime, directory));
        if (id.empty()) id = to_hex(format.storage);
        if (id != to_hex(format.storage))
            co_return cannot_mark(place, "is not the long-term storage of '" + directory + "'. Leave out --node-dir");
    }
    if (id.empty()) co_return cannot_mark(place, "does not show its id. Name its server's directory with --node-dir");
    storage::StorageId bytes{};
    std::ranges::copy(from_hex(id), bytes.begin());
    MR_CO_TRY_VOID(co_await opened->change_id(bytes));
    co_return true;
}

}  // namespace millrace::recovery
