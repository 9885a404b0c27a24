// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/log_writer.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/crc32c_pieces.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/data_cache.h"

namespace millrace::container {

LogWriter::LogWriter(Executor executor, Clock& clock, log::DurableLog& log, Events events)
    : executor_{std::move(executor)}, clock_{clock}, log_{log}, events_{std::move(events)}, next_index_{log.next()} {}

LogWriter::~LogWriter() { MR_CHECK(gate_.inside() == 0); }

void LogWriter::start() {
    for (std::size_t i = 0; i < kMaxInFlight; ++i) {
        gate_.spawn(executor_, [this] { return send_loop(); });
    }
}

Task<void> LogWriter::close() {
    resume_reports();
    stop_holding();
    while (!entries_.empty() && !failed_ && !full_) {
        wake();
        co_await progress_.wait();
    }
    // Operations that are still queued on a full disk were never acknowledged, so drop them.
    failed_ = true;
    if (retry_timer_) clock_.cancel(*retry_timer_);
    retry_timer_.reset();
    work_.notify_all();
    co_await gate_.close();
}

std::size_t LogWriter::add(Lsn lsn, const Operation& operation, std::span<const Bytes> data,
                           std::vector<OperationPart>& parts, Fifo<AppendedPiece>& held) {
    MR_CHECK(!failed_ && parts.empty());
    // Force a boundary between operations. The open entry, if any, holds the rest of the last split operation.
    if (cut_entries_ >= kMaxCutEntries && !joining_ && entries_.back().state == State::kOpen)
        close_entry(entries_.back());
    const auto* const append = std::get_if<Append>(&operation.what);
    joining_ = append != nullptr && append->joined;
    std::size_t data_bytes = 0;
    for (const Bytes& piece : data) data_bytes += piece.size();
    head_.clear();
    const std::uint32_t of_head = encode_operation_head(operation, data_bytes, head_);
    const bool combines = data_bytes >= kCombinedFrom;
    set_operation_checksum(head_, combines ? cut_and_checksum(data, of_head) : crc32c_of_pieces(data, of_head));

    std::size_t left = head_.size() + data_bytes;
    std::size_t next_slice = 0;
    // `shared` is empty when the bytes must be copied. `sliced` says that slices_ has their checksums.
    const auto put = [&](const Bytes& shared, ByteView bytes, Fifo<AppendedPiece>* copies_held, bool sliced) {
        while (!bytes.empty()) {
            Entry& entry = open_entry(parts.empty() ? 0 : std::min(left, kMaxEntryBytes - kEntryHeaderBytes));
            const auto position = static_cast<std::uint32_t>(entry.bytes);
            const std::size_t take = std::min(bytes.size(), kMaxEntryBytes - entry.bytes);
            if (sliced) {
                // A slice that was cut elsewhere would give the entry a wrong checksum, and recovery would reject it.
                MR_CHECK(next_slice < slices_.size() && slices_[next_slice].bytes == take);
                const Slice& slice = slices_[next_slice++];
                entry.crc = crc32c_combine(entry.crc, slice.crc, slice.bytes);
            } else {
                entry.crc = crc32c(bytes.first(take), entry.crc);
            }
            if (shared.empty()) {
                copy_in(entry, bytes.first(take), copies_held);
            } else {
                close_run(entry);
                entry.pieces.push_back(shared.slice(shared.size() - bytes.size(), take));
                entry.bytes += take;
            }
            if (!parts.empty() && parts.back().entry == entry.index) {
                parts.back().length += static_cast<std::uint32_t>(take);
            } else {
                parts.push_back({entry.index, position, static_cast<std::uint32_t>(take)});
            }
            bytes = bytes.subspan(take);
            left -= take;
            if ((left == 0 && !joining_) || MR_MUTANT("container.show_before_last_entry")) entry.last_lsn = lsn;
            if (entry.bytes == kMaxEntryBytes) {
                entry.cut = left > 0 || joining_;
                close_entry(entry);
            }
        }
    };
    put(Bytes{}, head_.view(), nullptr, false);
    if (combines) {
        for (AppendedPiece& piece : pieces_) {
            put(piece.block ? piece.bytes : Bytes{}, piece.bytes.view(), &held, true);
            if (piece.block) held.push_back(std::move(piece));
        }
        pieces_.clear();
    } else {
        for (const Bytes& piece : data) put(Bytes{}, piece.view(), &held, false);
    }
    ++entries_.back().urgent;
    wake();
    return head_.size() + data_bytes;
}

void LogWriter::hold_back() {
    if (--entries_.back().urgent > 0 || hold_timer_) return;
    hold_timer_ = clock_.schedule(clock_.now() + kHoldBack, executor_, [this] {
        hold_timer_.reset();
        wake();
    });
}

void LogWriter::stop_holding() {
    if (hold_timer_) clock_.cancel(*hold_timer_);
    hold_timer_.reset();
}

// The operation, its entries and later its extents each have a checksum that covers the data. Reading the data once is
// enough, because all of them can be combined from the checksums of the slices.
std::uint32_t LogWriter::cut_and_checksum(std::span<const Bytes> data, std::uint32_t crc) {
    constexpr std::size_t kRoom = kMaxEntryBytes - kEntryHeaderBytes;
    const bool is_open = !entries_.empty() && entries_.back().state == State::kOpen;
    std::size_t used = (is_open ? entries_.back().bytes - kEntryHeaderBytes : 0) + head_.size();
    slices_.clear();
    const auto add_piece = [&](ByteView bytes, bool own_block) {
        AppendedPiece& piece = pieces_.emplace_back(Bytes{nullptr, bytes});
        for (ByteView rest = bytes; !rest.empty();) {
            const ByteView part = rest.first(std::min(rest.size(), kRoom - used % kRoom));
            const Slice slice{static_cast<std::uint32_t>(part.size()), crc32c(part)};
            slices_.push_back(slice);
            piece.crc = crc32c_combine(piece.crc, slice.crc, slice.bytes);
            used += part.size();
            rest = rest.subspan(part.size());
        }
        crc = crc32c_combine(crc, piece.crc, static_cast<std::uint32_t>(bytes.size()));
        if (!own_block) return;
        // The checksum has just brought these bytes into the processor's cache.
        piece.block.reset(new std::byte[bytes.size()]);
        std::memcpy(piece.block.get(), bytes.data(), bytes.size());
        piece.bytes = Bytes{piece.block, ByteView{piece.block.get(), bytes.size()}};
    };
    for (const Bytes& whole : data) {
        // The blocks have equal sizes, so that the last one is not tiny.
        ByteView rest = whole.view();
        for (std::size_t left = (rest.size() + SegmentCache::kMaxBlock - 1) / SegmentCache::kMaxBlock; left > 0;
             --left) {
            const std::size_t size = rest.size() / left;
            add_piece(rest.first(size), whole.size() >= kOwnBlocksFrom);
            rest = rest.subspan(size);
        }
    }
    return crc;
}

LogWriter::Entry& LogWriter::open_entry(std::size_t continuing_bytes) {
    if (!entries_.empty() && entries_.back().state == State::kOpen) return entries_.back();
    Entry& entry = entries_.emplace_back();
    entry.index = next_index_;
    next_index_ = next(next_index_);
    run_begin_ = run_end_ = chunk_used_;
    ByteBuffer header;
    encode_entry_header({first_of_epoch_, static_cast<std::uint32_t>(continuing_bytes)}, header);
    first_of_epoch_ = false;
    entry.crc = crc32c(header.view());
    copy_in(entry, header.view(), nullptr);
    return entry;
}

void LogWriter::copy_in(Entry& entry, ByteView bytes, Fifo<AppendedPiece>* held) {
    while (!bytes.empty()) {
        if (chunk_used_ == kChunkBytes) {
            close_run(entry);
            chunk_ = std::shared_ptr<std::byte[]>(new std::byte[kChunkBytes]);
            chunk_used_ = run_begin_ = run_end_ = 0;
        }
        const std::size_t take = std::min(bytes.size(), kChunkBytes - chunk_used_);
        std::memcpy(chunk_.get() + chunk_used_, bytes.data(), take);
        if (held != nullptr) held->emplace_back(Bytes{chunk_, ByteView{chunk_.get() + chunk_used_, take}});
        chunk_used_ += take;
        run_end_ = chunk_used_;
        entry.bytes += take;
        bytes = bytes.subspan(take);
    }
}

void LogWriter::close_run(Entry& entry) {
    if (run_end_ > run_begin_) {
        entry.pieces.emplace_back(chunk_, ByteView{chunk_.get() + run_begin_, run_end_ - run_begin_});
    }
    run_begin_ = run_end_ = chunk_used_;
}

void LogWriter::close_entry(Entry& entry) {
    close_run(entry);
    entry.state = State::kReady;
    cut_entries_ = entry.cut ? cut_entries_ + 1 : 0;
}

LogWriter::Entry* LogWriter::next_to_send() {
    if (failed_ || entries_.empty()) return nullptr;
    if (full_) {
        // Send one entry at a time, oldest first, so that a refusal cannot reorder them.
        if (sending_ > 0 || !retry_due_) return nullptr;
        retry_due_ = false;
        MR_CHECK(entries_.front().state == State::kReady);
        return &entries_.front();
    }
    if (sending_ >= kMaxInFlight || sending_ >= entries_.size()) return nullptr;
    if (sending_ > 0 && events_.refusing && events_.refusing()) return nullptr;
    Entry& entry = entries_[sending_];  // the first `sending_` entries are in flight
    if (entry.state == State::kOpen) {
        if (sending_ >= kMaxSmallInFlight || (entry.urgent == 0 && hold_timer_)) return nullptr;
        stop_holding();
        close_entry(entry);
    }
    return entry.state == State::kReady ? &entry : nullptr;
}

void LogWriter::wake() {
    if (woken_) return;
    woken_ = true;
    work_.notify_one();
}

Task<void> LogWriter::send_loop() {
    for (;;) {
        if (failed_) co_return;
        Entry* const entry = next_to_send();
        if (entry == nullptr) {
            // Clear the flag before and after the wait, so that new work always wakes a loop, whether this one waits or
            // runs.
            woken_ = false;
            co_await work_.wait();
            woken_ = false;
            continue;
        }
        entry->state = State::kSending;
        ++sending_;
        if (entries_.size() > sending_) wake();  // there may be work for another loop
        // Entries must reach the log in order, so the loop compresses them itself.
        std::vector<Bytes> packed;
        if (Bytes whole = events_.compresses ? compress_entry(entry->pieces) : Bytes{}; !whole.empty())
            packed.push_back(std::move(whole));
        Result<log::Index> result = co_await (packed.empty() ? log_.append_checksummed(entry->pieces, entry->crc)
                                                             : log_.append(std::move(packed)));
        completed(*entry, std::move(result));
    }
}

void LogWriter::completed(Entry& entry, Result<log::Index> result) {
    --sending_;
    if (failed_) return;
    if (!result && result.error().is(ErrorCode::kNoSpace)) {
        entry.state = State::kReady;
        enter_full();
        return;
    }
    if (!result) return fail(std::move(result).error());
    if (result.value() != entry.index) {
        return fail({ErrorCode::kInternal,
                     "the log put an entry at " + to_string(result.value()) + " instead of " + to_string(entry.index)});
    }
    entry.state = State::kDone;
    while (!entries_.empty() && entries_.front().state == State::kDone) {
        const Entry& done = entries_.front();
        last_committed_ = std::max(last_committed_, done.last_lsn);
        if (!done.cut) boundary_ = LogPosition{next(done.index), last_committed_};
        entries_.pop_front();
    }
    if (full_) {
        full_ = false;
        events_.full(false);
    }
    if (!defers_reports()) report();
    progress_.notify_all();
}

void LogWriter::report() {
    const std::optional<LogPosition> boundary = std::exchange(boundary_, std::nullopt);
    if (std::exchange(last_reported_, last_committed_) != last_committed_) events_.committed(last_committed_, boundary);
}

log::Index LogWriter::defer_reports(std::chrono::nanoseconds at_most) {
    MR_CHECK(!defers_reports());
    report_timer_ = clock_.schedule(clock_.now() + at_most, executor_, [this] {
        report_timer_.reset();
        report();
    });
    return entries_.empty() ? next_index_ : entries_.front().index;
}

void LogWriter::resume_reports() {
    if (!report_timer_) return;
    clock_.cancel(*std::exchange(report_timer_, std::nullopt));
    report();
}

void LogWriter::enter_full() {
    if (!full_) {
        full_ = true;
        events_.full(true);
    }
    progress_.notify_all();
    if (retry_timer_ || sending_ > 0) return;
    retry_timer_ = clock_.schedule(clock_.now() + kFullRetry, executor_, [this] {
        retry_timer_.reset();
        retry_due_ = true;
        work_.notify_all();
    });
}

void LogWriter::fail(Error error) {
    resume_reports();
    failed_ = true;
    work_.notify_all();
    progress_.notify_all();
    events_.failed(std::move(error));
}

}  // namespace millrace::container
