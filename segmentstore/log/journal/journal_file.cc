// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/journal/journal_file.h"

#include <algorithm>
#include <cstring>

#include "common/runtime/transfer_buffer.h"
#include "segmentstore/log/journal/journal_variant.h"

namespace millrace::log {

namespace {

constexpr std::size_t kWindowBytes = 1024 * 1024;
// A sync of the journal waits for the zeros that the disk is writing. A background fill therefore takes few, large
// steps, and takes each one only when the writers' progress calls for it. It then delays few commits.
constexpr std::size_t kFillStepBytes = 1024 * 1024;
constexpr std::size_t kFillStepsMin = 8;
// The fill aims to end when this share of the active file is used.
constexpr double kFilledAtShare = 0.75;
// Pauses are limited, singly and in total, because retired files wait for the end of a fill before they are recycled.
constexpr std::chrono::milliseconds kFillPauseMax{100};
constexpr std::chrono::milliseconds kFillPausesMax{6400};
// The pause while the journal writes nothing.
constexpr std::chrono::milliseconds kFillPauseIdle{2};

Task<Result<void>> fill_with_zeros(Runtime runtime, File& file, std::uint64_t length, FillPace& pace) {
    if (pace.urgent) co_return co_await file.zero_fill(length);
    if (pace.claimed) {
        MR_CO_TRY_VOID(co_await file.allocate(length));
        pace.claimed(length);
    }
    const std::size_t step = std::min<std::uint64_t>(kFillStepBytes, align_up(length / kFillStepsMin));
    TransferBuffer zeros;
    zeros.ensure(step);
    std::memset(zeros.data(), 0, step);
    const double used_before = pace.active_used;
    const auto steps = static_cast<std::int64_t>((length + step - 1) / step);
    const std::chrono::milliseconds pause_max = std::min(kFillPauseMax, kFillPausesMax / steps);
    bool is_idle = false;
    for (std::uint64_t at = 0; at < length;) {
        const double used = pace.active_used;
        const std::size_t piece = std::min<std::uint64_t>(step, length - at);
        MR_CO_TRY_VOID(co_await file.write_at(at, zeros.view().first(piece)));
        at += piece;
        const double filled = static_cast<double>(at) / static_cast<double>(length);
        pace.next_step_at = used_before + filled * (kFilledAtShare - used_before);
        if (at < length && !pace.urgent && !pace.cancelled && pace.active_used < pace.next_step_at) {
            const auto pause = is_idle ? kFillPauseIdle : pause_max;
            co_await pace.changed.wait_until(runtime.clock, runtime.clock.now() + pause);
        }
        if (pace.cancelled) co_return Error{ErrorCode::kClosed, "the journal is closing"};
        is_idle = pace.active_used == used;
    }
    co_return ok();
}

Task<Result<void>> write_contents(Runtime runtime, std::string path, FileHeader header, std::uint32_t version,
                                  FillPace& pace) {
    MR_CO_TRY(auto file, co_await runtime.disk.open(path, OpenOptions{.mode = OpenMode::kCreate, .direct = true}));
    MR_CO_TRY_VOID(co_await fill_with_zeros(runtime, *file, header.file_bytes, pace));
    AlignedBuffer block{kBlockBytes};
    encode_file_header(header, version, block.mutable_view());
    co_return co_await file->write_and_sync(0, block.view());
}

}  // namespace

Task<Result<std::unique_ptr<File>>> make_journal_file(Runtime runtime, std::string directory, FileHeader header,
                                                      std::uint32_t version, FillPace& pace, bool sync_directory) {
    const std::string path = directory + "/" + file_name(header.file_seq);
    const std::string unfinished = path + std::string{kUnfinishedSuffix};
    Result<void> written = co_await write_contents(runtime, unfinished, header, version, pace);
    if (!written) {
        // Free the file's space, which may be scarce. If this fails, the next start removes the file.
        (void)co_await runtime.disk.remove(unfinished);
        co_return std::move(written).error().while_doing("make " + path);
    }
    MR_CO_TRY_VOID(co_await runtime.disk.rename(unfinished, path));
    if (sync_directory) MR_CO_TRY_VOID(co_await runtime.disk.sync_directory(directory));
    co_return co_await runtime.disk.open(path, OpenOptions{.mode = OpenMode::kReadWrite, .direct = true});
}

Task<Result<ByteView>> FileWindow::view(std::uint64_t offset, std::size_t length) {
    MR_CHECK(offset % kBlockBytes == 0);
    length = offset < size_ ? static_cast<std::size_t>(std::min<std::uint64_t>(length, size_ - offset)) : 0;
    if (length == 0) co_return ByteView{};
    const bool inside = offset >= begin_ && offset + length <= begin_ + filled_;
    if (!inside) {
        const std::size_t wanted = std::max(align_up(length), kWindowBytes);
        if (buffer_.size() < wanted) buffer_ = AlignedBuffer{wanted};
        filled_ = 0;
        MR_CO_TRY(filled_, co_await file_.read_at(offset, buffer_.mutable_view().first(wanted)));
        begin_ = offset;
        length = std::min(length, filled_);
    }
    co_return buffer_.view().subspan(offset - begin_, length);
}

}  // namespace millrace::log
