// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/object_copy.h"

#include <utility>

#include "segmentstore/inspect/object_check.h"

namespace millrace::recovery {

Task<Result<void>> finish_copy(storage::ObjectStorage& from, storage::ObjectName name, std::uint64_t bytes,
                               storage::ObjectWriter& writer) {
    constexpr std::size_t kCopyPieceBytes = 8 * 1024 * 1024;
    while (writer.size() < bytes) {
        MR_CO_TRY(Bytes piece, co_await from.read(name, writer.size(), kCopyPieceBytes));
        if (piece.empty()) co_return Error{ErrorCode::kCorrupt, "object " + name.to_string() + " has shrunk"};
        std::vector<Bytes> pieces{std::move(piece)};
        MR_CO_TRY_VOID(co_await writer.append(std::move(pieces)));
    }
    co_return co_await writer.finish();
}

Task<Result<std::uint64_t>> copy_object(storage::ObjectStorage& from, storage::ObjectStorage& to,
                                        storage::ObjectName name, bool keeps_damage) {
    MR_CO_TRY(const std::uint64_t bytes, co_await from.size(name));
    MR_CO_TRY(const auto writer, co_await to.create(name));
    MR_CO_TRY_VOID(co_await finish_copy(from, name, bytes, *writer));
    const Result<inspect::CheckedObject> checked = co_await inspect::check_object(to, name);
    if (checked) co_return checked->bytes;
    if (checked.error().is(ErrorCode::kCorrupt) && !keeps_damage) MR_CO_TRY_VOID(co_await to.remove(name));
    co_return checked.error();
}

}  // namespace millrace::recovery
