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

Task<Result<CopiedObject>> copy_object(storage::ObjectStorage& from, storage::LongTermStorage& to,
                                       storage::ObjectName name, bool keeps_damage) {
    std::unique_ptr<storage::ObjectWriter> writer;
    const auto write = [&](Bytes piece) -> Task<Result<void>> {
        if (!writer) {
            MR_CO_TRY(writer, co_await to.replace(name));
        }
        std::vector<Bytes> pieces{std::move(piece)};
        co_return co_await writer->append(std::move(pieces));
    };
    Result<void> written = ok();
    inspect::CheckOptions options{.expands = false};
    options.copy = [&](Bytes piece) -> Task<Result<void>> {
        written = co_await write(std::move(piece));
        co_return written;
    };
    const Result<inspect::CheckedObject> checked = co_await inspect::check_object(from, name, std::move(options));
    if (!written) co_return written.error();
    if (!checked && !(keeps_damage && writer && checked.error().is(ErrorCode::kCorrupt)))
        co_return CopiedObject{0, checked.error()};
    MR_CO_TRY_VOID(co_await writer->finish());
    co_return CopiedObject{writer->size(), checked ? ok() : checked.error()};
}

}  // namespace millrace::recovery
