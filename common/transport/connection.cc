// SPDX-License-Identifier: Apache-2.0
//
// Receiving, sending and closing. The timeouts are in connection_watch.cc.
#include "common/transport/connection.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"

namespace millrace::transport {
namespace {

// Limit per gathered write: large enough to keep a socket busy, small enough to show a slow peer's progress.
constexpr std::size_t kBytesPerWrite = 256 * 1024;
// How long the peer has to close its end after we half-close. It allows for a round trip and a busy machine.
constexpr std::chrono::seconds kLingerLimit{1};

}  // namespace

Connection::Connection(Runtime runtime, std::unique_ptr<ByteStream> stream, ConnectionOptions options)
    : runtime_{std::move(runtime)},
      stream_{std::move(stream)},
      options_{options},
      peer_{stream_->peer()},
      opened_at_{runtime_.clock.now()},
      in_{options_} {
    if (options_.resources != nullptr) {
        ++options_.resources->counters.opened;
        ++options_.resources->counters.open;
    }
    stream_->allow_stall(options_.write_limit);
    watch_.heard_at = watch_.keep_alive_at = opened_at_;
    if (options_.first_frame_limit.count() > 0)
        watch_soon();
    else
        watch_later();
}

Connection::~Connection() {
    // The owner may skip close() only if it never used the connection.
    if (!over_) end(EndReason::kClosedHere, Error{ErrorCode::kClosed, "the connection is gone"});
}

Task<Result<std::vector<wire::Frame>>> Connection::receive() {
    MR_CO_TRY(const FrameRun run, co_await receive_run());
    std::vector<wire::Frame> frames;
    frames.reserve(run.size());
    for (const FrameView frame : run) frames.push_back(run.share(frame));
    co_return frames;
}

Task<Result<FrameRun>> Connection::receive_run() {
    const auto pass = gate_.enter();
    if (!pass) co_return reason_it_is_over();
    // close_after_drain() is already reading, so no more frames will arrive.
    while (draining_ && receiving_ && !over_) co_await drained_.wait();
    if (over_) co_return reason_it_is_over();
    MR_CHECK(!receiving_);
    receiving_ = true;
    struct Done {
        bool& receiving;
        ~Done() { receiving = false; }
    } const done{receiving_};

    for (;;) {
        FrameRun run;
        const auto cut = draining_ ? ok() : in_.cut_frames(run);
        // Frames before a damaged header are valid. The next receive() reports the damage.
        if (!run.empty()) {
            count_frames(run.size());
            co_return run;
        }
        if (!cut) {
            end(EndReason::kBadLength, Error{ErrorCode::kBadRequest, peer_ + " sent " + cut.error().detail()});
            co_return reason_it_is_over();
        }
        flush();
        if (draining_) in_.discard();
        if (in_.has_outgrown() && !may_receive_(in_.head())) in_.skip_frame();
        const bool room = co_await ensure_room();
        if (!room || over_) co_return reason_it_is_over();
        if (in_.inside_frame()) watch_soon();
        MutableByteView into = in_.room();
        if (MR_RARE("transport.short_read")) into = into.first(1);
        auto count = co_await (blocks_ ? blocks_->read_some(into) : stream_->read_some(into));
        if (over_) co_return reason_it_is_over();
        if (count && *count > 0) {
            if (received_bytes_ == 0 && options_.on_first_bytes != nullptr)
                options_.on_first_bytes(into.first(*count), peer_);
            in_.received(into.size(), *count);
            received_bytes_ += *count;
            if (options_.resources != nullptr && !blocks_) options_.resources->counters.received_bytes += *count;
            continue;
        }
        const bool inside = in_.inside_frame() && !draining_;
        const char* const where = inside ? "inside a frame" : "between frames";
        if (!count) {
            end(EndReason::kBroken, std::move(count).error().while_doing(std::string{"receiving, "} + where));
        } else if (draining_) {
            end(EndReason::kClosedHere, Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"});
        } else {
            end(inside ? EndReason::kPeerEndedInFrame : EndReason::kPeerEnded,
                Error{ErrorCode::kUnavailable, peer_ + " ended the connection " + where});
        }
        co_return reason_it_is_over();
    }
}

// Ensures that the buffer has room for a read. Returns false if the connection has ended.
Task<bool> Connection::ensure_room() {
    const bool had_large_frame = in_.has_large_frame();
    if (const std::size_t needed = in_.make_room(); needed > 0) {
        MR_PROBE("transport.budget_wait");
        ++options_.resources->counters.budget_waits;
        waiting_for_budget_ = true;
        auto grant = co_await options_.resources->received->take(
            needed, runtime_.clock,
            options_.budget_limit.count() > 0 ? Deadline::after(runtime_.clock, options_.budget_limit)
                                              : Deadline::never(),
            budget_wait_);
        waiting_for_budget_ = false;
        if (over_) co_return false;
        if (!grant) {
            MR_PROBE("transport.no_memory");
            end(EndReason::kNoMemory,
                Error{ErrorCode::kTimedOut, "no memory for a frame of " + std::to_string(in_.frame_bytes()) +
                                                " bytes from " + peer_ + ": " + grant.error().detail()});
            co_return false;
        }
        in_.give_room(std::move(grant).value());
    }
    if (!had_large_frame && in_.has_large_frame()) {
        large_since_ = runtime_.clock.now();
        large_bytes_seen_ = received_bytes_;
    }
    co_return true;
}

void Connection::count_frames(std::size_t frames) {
    received_frames_ += frames;
    if (options_.resources != nullptr) options_.resources->counters.received_frames += frames;
}

void Connection::send(ByteBuffer frames) {
    if (!may_send() || frames.empty()) return;
    const std::size_t before = queue_.bytes();
    queue_.add(std::move(frames));
    sent(before);
}

void Connection::send(Bytes part) {
    if (!may_send() || part.empty()) return;
    const std::size_t before = queue_.bytes();
    queue_.add(std::move(part));
    sent(before);
}

void Connection::sent(std::size_t queued_before) {
    count_queued(queued_before);
    if (queued_before > options_.send_queue_bytes + kMaxQueuedFrameBytes) [[unlikely]] {
        MR_PROBE("transport.send_queue_full");
        end(EndReason::kSendQueueFull,
            Error{ErrorCode::kTooLarge, peer_ + " does not read: " + std::to_string(queue_.bytes()) +
                                            " bytes wait to be sent; at most " +
                                            std::to_string(options_.send_queue_bytes) + " and one frame may"});
        return;
    }
    flush_soon();
}

// Defers the flush to the end of this event loop turn, or to the next read, to batch the sends.
void Connection::flush_soon() {
    if (writing_ || flush_posted_) return;
    auto pass = gate_.enter();
    if (!pass) return;
    flush_posted_ = true;
    post(runtime_.executor, [this, pass = std::move(pass).value()] {
        flush_posted_ = false;
        flush();
        if (writing_ || over_ || queue_.bytes() == 0) return;
        writing_ = true;
        watch_.write_since = runtime_.clock.now();
        gate_.spawn(runtime_.executor, [this]() -> Task<void> { return write_loop(); });
    });
}

// Writes as much as the stream accepts without waiting, which avoids starting a coroutine.
void Connection::flush() {
    if (writing_ || over_ || blocks_ || queue_.bytes() == 0) return;
    if (MR_RARE("transport.no_try_write")) return;
    wrote(stream_->try_write(queue_.take(kBytesPerWrite)));
}

// Completes the write that queue_.take() began.
void Connection::wrote(std::size_t bytes) {
    const std::size_t before = queue_.bytes();
    queue_.done(bytes);
    count_queued(before);
    written_bytes_ += bytes;
    if (options_.resources != nullptr && !blocks_) options_.resources->counters.sent_bytes += bytes;
    if (bytes > 0) drained_.notify_all();
}

// Updates the shard's counters. Call it after each change to the queue.
void Connection::count_queued(std::size_t before) {
    if (options_.resources == nullptr) return;
    ConnectionCounters& counters = options_.resources->counters;
    options_.resources->change_unsent([&] { counters.queued_bytes = counters.queued_bytes - before + queue_.bytes(); });
    counters.most_queued_bytes = std::max(counters.most_queued_bytes, counters.queued_bytes);
}

void Connection::drop_queue() {
    const std::size_t before = queue_.bytes();
    queue_.clear();
    count_queued(before);
}

Task<void> Connection::write_loop() {
    watch_.written_seen = written_bytes_;
    watch_soon();
    while (!over_ && queue_.bytes() > 0) {
        const std::size_t at_most = MR_RARE("transport.small_write") ? 1 : kBytesPerWrite;
        const std::span<const ByteView> pieces = queue_.take(at_most);
        auto written = co_await (blocks_ ? blocks_->write(pieces) : stream_->write(pieces));
        // The write used the pieces until now, so release them only here, even if the connection has ended.
        const bool good = written && !over_;
        wrote(good ? queue_.taken_bytes() : 0);
        if (good) continue;
        if (!written) end(EndReason::kBroken, std::move(written).error().while_doing("sending"));
        drop_queue();
        break;
    }
    writing_ = false;
}

Task<Result<void>> Connection::drained(std::size_t at_most) {
    const auto pass = gate_.enter();
    if (!pass) co_return reason_it_is_over();
    while (!over_ && !has_drained(at_most)) {
        if (over_send_limit())
            co_await options_.resources->queued_less.wait();
        else
            co_await drained_.wait();
    }
    if (over_) co_return reason_it_is_over();
    co_return ok();
}

Task<Result<void>> Connection::room_to_prepare() {
    const auto pass = gate_.enter();
    if (!pass) co_return reason_it_is_over();
    ConnectionResources* const shared = options_.resources;
    while (!over_ && shared != nullptr && shared->full()) co_await shared->queued_less.wait();
    if (over_) co_return reason_it_is_over();
    co_return ok();
}

void Connection::compress() {
    ConnectionCounters* const counters = options_.resources != nullptr ? &options_.resources->counters : nullptr;
    blocks_ = std::make_unique<CompressedBlocks>(*stream_, queue_.bytes(), counters);
    compressed_from_ = written_bytes_;
}

void Connection::expect_more(const char* what) {
    if (more_expected_ == nullptr && what != nullptr && !over_) {
        more_expected_since_ = runtime_.clock.now();
        more_bytes_seen_ = received_bytes_;
        more_frames_seen_ = received_frames_;
        watch_soon();
    }
    more_expected_ = what;
}

Task<void> Connection::close() {
    end(EndReason::kClosedHere, Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"});
    co_await gate_.close();
}

Task<void> Connection::close_after_drain(Deadline deadline) {
    while (!over_ && queue_.bytes() > 0) {
        if (!co_await drained_.wait_until(runtime_.clock, deadline.when())) break;
    }
    if (!over_ && queue_.bytes() == 0) {
        writes_ended_ = true;
        draining_ = true;
        stream_->end_writing();
        const MonotonicTime until = std::min(deadline.when(), runtime_.clock.now() + kLingerLimit);
        const Clock::TimerId timer = runtime_.clock.schedule(until, runtime_.executor, [this] {
            MR_PROBE("transport.linger_ended_by_time");
            end(EndReason::kClosedHere, Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"});
        });
        while (!over_ && !MR_MUTANT("transport.close_on_unread_bytes")) {
            if (receiving_)
                co_await drained_.wait();
            else
                (void)co_await receive_run();
        }
        runtime_.clock.cancel(timer);
    }
    co_await close();
}

void Connection::shut(Error reason) {
    const EndReason why = reason.is(ErrorCode::kClosed) ? EndReason::kClosedHere : EndReason::kByOwner;
    end(why, std::move(reason));
}

void Connection::end(EndReason why, Error reason) {
    if (over_) return;
    over_ = std::move(reason);
    end_reason_ = why;
    gate_.shut();
    stream_->close();
    drop_queue();
    if (watch_.timer) runtime_.clock.cancel(*watch_.timer);
    watch_.timer.reset();
    if (options_.resources != nullptr) {
        --options_.resources->counters.open;
        ++options_.resources->counters.ended[static_cast<std::size_t>(why)];
    }
    if (!MR_MUTANT("transport.keep_waiting_for_memory")) budget_wait_.cancel();
    drained_.notify_all();
    if (options_.resources != nullptr) options_.resources->queued_less.notify_all();
    if (on_end_) std::exchange(on_end_, nullptr)();
}

Error Connection::reason_it_is_over() const {
    MR_CHECK(over_.has_value());
    return *over_;
}

}  // namespace millrace::transport
