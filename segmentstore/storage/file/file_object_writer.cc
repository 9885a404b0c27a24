// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/file/file_object_writer.h"

#include <algorithm>
#include <cstring>
#include <optional>

namespace millrace::storage {

Task<Result<void>> FileObjectWriter::append(std::vector<Bytes> pieces) {
    std::uint64_t added = 0;
    for (const Bytes& piece : pieces) added += piece.size();
    if (added > ObjectStorage::kMaxObjectBytes - size()) {
        co_return Error{ErrorCode::kTooLarge, "object " + name_.to_string() + " would have more than " +
                                                  std::to_string(ObjectStorage::kMaxObjectBytes) + " bytes"};
    }
    for (Bytes& piece : pieces) waiting_.push_back(std::move(piece));
    waiting_bytes_ += added;
    while (waiting_bytes_ >= kWriteBytes) MR_CO_TRY_VOID(co_await flush_or_discard(kWriteBytes));
    co_return ok();
}

Task<Result<void>> FileObjectWriter::hand_over() {
    const std::size_t blocks = align_down(waiting_bytes_);
    if (blocks == 0) co_return ok();
    co_return co_await flush_or_discard(blocks);
}

Task<Result<void>> FileObjectWriter::flush_or_discard(std::size_t bytes) {
    Result<void> flushed = co_await flush(bytes);
    if (!flushed) co_await discard();
    co_return flushed;
}

ByteView FileObjectWriter::gather(std::size_t bytes, TransferBuffer& buffer) {
    buffer.ensure(align_up(bytes));
    for (std::size_t at = 0; at < bytes;) {
        Bytes& piece = waiting_.front();
        const std::size_t take = std::min(piece.size(), bytes - at);
        if (take > 0) std::memcpy(buffer.data() + at, piece.data(), take);
        at += take;
        if (take == piece.size())
            waiting_.pop_front();
        else
            piece = piece.slice(take);
    }
    waiting_bytes_ -= bytes;
    std::memset(buffer.data() + bytes, 0, align_up(bytes) - bytes);
    return buffer.view().first(align_up(bytes));
}

Task<Result<void>> FileObjectWriter::flush(std::size_t bytes) {
    std::optional<WriteBuffers::Lease> lease;
    // Paced writes use a huge page too. They then leave the disk sooner to the journal and to readers.
    constexpr std::size_t kLeasedFrom = 128 * 1024;
    if (bytes >= kLeasedFrom) {
        Permits::Permit permit = co_await storage_.write_buffers_.wait();
        lease.emplace(storage_.write_buffers_, std::move(permit));
        lease->buffer().ensure(kWriteBytes);
    }
    // The lease limits how many writes count on the same free space.
    MR_CO_TRY_VOID(co_await storage_.admit(claim_, bytes));
    const ByteView blocks = gather(bytes, lease ? lease->buffer() : small_buffer_);
    Result<void> wrote = co_await file_->write_at(written_, blocks);
    while (!wrote) {
        if (!co_await storage_.make_space(wrote.error().code(), claim_, blocks.size())) break;
        wrote = co_await file_->write_at(written_, blocks);
    }
    // Whatever the fate of this write, the object has not appeared.
    if (!wrote) co_return co_await storage_.explain({wrote.error().code(), wrote.error().detail()});
    written_ += bytes;
    co_return ok();
}

Task<void> FileObjectWriter::discard() {
    file_.reset();
    const Result<void> removed = co_await storage_.runtime_.remote_disk.remove(unfinished(storage_.path_of(name_)));
    if (!removed && !removed.error().is(ErrorCode::kNotFound)) storage_.spoilt_.insert(name_);
    if (removed) storage_.reserve_.note_freed(written_);
    co_await storage_.fill_reserve();
}

Task<Result<void>> FileObjectWriter::finish() {
    const Result<void> published = co_await publish();
    if (!published) {
        co_await discard();
        co_return published;
    }
    // The object is now visible, so any later error has an unknown fate.
    Result<void> synced = co_await storage_.runtime_.remote_disk.sync_directory(storage_.directory_of(name_));
    if (!synced) co_return std::move(synced).error().with_unknown_fate();
    co_return ok();
}

Task<Result<void>> FileObjectWriter::publish() {
    if (waiting_bytes_ > 0) MR_CO_TRY_VOID(co_await flush(waiting_bytes_));
    // The last write was rounded up.
    if (written_ % kDirectAlignment != 0) MR_CO_TRY_VOID(co_await file_->truncate(written_));
    MR_CO_TRY_VOID(co_await file_->sync());
    file_.reset();
    MR_CO_TRY_VOID(co_await storage_.check_mark());
    const std::string path = storage_.path_of(name_);
    // Names are never reused. This check catches a bug or a copied directory, but not a concurrent writer.
    const auto taken = co_await storage_.runtime_.remote_disk.open(path, OpenOptions{});
    if (taken && !replaces_) co_return Error{ErrorCode::kAlreadyExists, path + " exists already"};
    if (!taken && !taken.error().is(ErrorCode::kNotFound)) co_return taken.error();
    Result<void> renamed = co_await storage_.runtime_.remote_disk.rename(unfinished(path), path);
    // On a network file system, the rename may have succeeded although its reply was lost.
    if (!renamed) co_return std::move(renamed).error().with_unknown_fate();
    co_return ok();
}

}  // namespace millrace::storage
