// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/document_pair.h"

#include "segmentstore/tiering/index_rebuilder.h"

namespace millrace::recovery {

Task<Result<void>> create_pair(storage::LongTermStorage& backups, std::string name, Bytes contents) {
    MR_CO_TRY_VOID(co_await backups.create_document(name, contents));
    co_return co_await backups.create_document(name + std::string{kSecondCopy}, contents);
}

Task<Result<void>> remove_pair(storage::LongTermStorage& backups, std::string name) {
    MR_CO_TRY_VOID(co_await backups.remove_document(name + std::string{kSecondCopy}));
    co_return co_await backups.remove_document(name);
}

Task<Result<Bytes>> read_pair(storage::LongTermStorage& backups, std::string name,
                              std::function<Result<void>(const Bytes&)> check, PairCheck* both) {
    const auto read = [&](std::string document) -> Task<Result<Bytes>> {
        MR_CO_TRY(Bytes bytes, co_await backups.read_document(std::move(document)));
        MR_CO_TRY_VOID(check(bytes));
        co_return bytes;
    };
    const std::string other = name + std::string{kSecondCopy};
    const Result<Bytes> first = co_await read(name);
    if (first && both == nullptr) co_return first;
    const Result<Bytes> second = co_await read(other);
    // Only the loss of both copies may look like a lost backup, because --keep removes such a one.
    if (!first && !second) co_return tiering::is_loss(second.error()) ? first : second;
    const Bytes intact = first ? *first : *second;
    const bool is_damaged = first ? !second && second.error().is(ErrorCode::kCorrupt) : tiering::is_loss(first.error());
    if (both == nullptr || !is_damaged) co_return intact;
    const std::string damaged = both->damaged.emplace_back(first ? other : name);
    if (both->repairs) {
        MR_CO_TRY_VOID(co_await backups.remove_document(damaged));
        MR_CO_TRY_VOID(co_await backups.create_document(damaged, intact));
    }
    co_return intact;
}

}  // namespace millrace::recovery
