// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/commit_priority.h"

#include <cstring>

#include "common/runtime/transfer_buffer.h"

namespace millrace {

void CommitPriority::note_commit(std::uint64_t device, std::size_t bytes, Time began, Time ended) {
    if (bytes > kPieceBytes) return;
    if (ended - began < kFastCommit) {
        device_ = device;
        fast_until_ = ended + kFastFor;
    }
    if (device == device_ && ended < fast_until_.load()) until_ = ended + kAfterCommit;
}

Result<std::size_t> CommitPriority::read(std::uint64_t device, Time now, std::uint64_t offset, MutableByteView into,
                                         const ReadAt& read_at) {
    if (into.size() <= kPieceBytes || device != device_ || now >= until_.load()) return read_at(offset, into);
    // Each thread has a buffer, so that the device serves the next reader during the copy.
    thread_local TransferBuffer buffer;
    buffer.ensure(TransferBuffer::kHugePageBytes);
    const auto read_piece = [&](std::uint64_t at, std::size_t bytes) {
        const MutexLock lock{one_piece_};
        return read_at(at, buffer.mutable_view().first(bytes));
    };
    std::size_t done = 0;
    while (done < into.size()) {
        // An unaligned extent has one block more than its size, which is not worth a transfer of its own.
        const std::size_t left = into.size() - done;
        const std::size_t wanted = left <= kPieceBytes + kDirectAlignment ? left : kPieceBytes;
        MR_TRY(const std::size_t got, read_piece(offset + done, wanted));
        std::memcpy(into.data() + done, buffer.data(), got);
        done += got;
        if (got < wanted) break;
    }
    return done;
}

}  // namespace millrace
