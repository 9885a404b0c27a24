// SPDX-License-Identifier: Apache-2.0
//
// Carries frames over a ByteStream, for both clients and servers. It receives frames in runs: all complete frames from
// one read. It sends from a bounded queue with gathered writes. ConnectionOptions limits the memory and time that any
// peer can cost. Every connection ends with an EndReason, which the metrics count.
// Thread rule: the stream's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/gate.h"
#include "common/runtime/memory_budget.h"
#include "common/runtime/network.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/transport/compressed_blocks.h"
#include "common/transport/connection_options.h"
#include "common/transport/frame_run.h"
#include "common/transport/receive_buffer.h"
#include "common/transport/send_queue.h"
#include "common/wire/frame.h"

namespace millrace::transport {

class Connection {
public:
    Connection(Runtime runtime, std::unique_ptr<ByteStream> stream, ConnectionOptions options = {});
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;
    ~Connection();

    // Returns at least one complete frame, in order. Only one receive may run at a time. The frames share memory that
    // counts against the receive budget, so copy any data that you keep for long.
    // Every error ends the connection:
    // - kClosed: this side closed it.
    // - kUnavailable: the peer is silent or disconnected; the detail says "between frames" or "inside a frame".
    // - kBadRequest: a frame's length is negative or too large.
    // - kTimedOut, kTooLarge: a limit in the options was exceeded.
    Task<Result<std::vector<wire::Frame>>> receive();
    // Like receive(), but returns the frames in place, which is cheaper for many small frames. Release the run before
    // the next receive, so that the connection can reuse its memory.
    Task<Result<FrameRun>> receive_run();

    // Queues bytes to send: whole frames, or consecutive parts of one frame. Never waits. Silently drops the bytes once
    // the connection has ended or close_after_drain() has half-closed it.
    void send(ByteBuffer frames);
    void send(Bytes part);
    // Lets encode(ByteBuffer&) append directly to the send queue. Use it for small frames.
    template <class Encode>
    void send_encoded(Encode&& encode) {
        if (!may_send()) return;
        const std::size_t before = queue_.bytes();
        std::forward<Encode>(encode)(queue_.begin_append());
        queue_.end_append();
        sent(before);
    }

    // Waits until at most `at_most` bytes are queued or being written. Fails if the connection ends. Also waits while
    // the shard's connections together exceed ConnectionResources::queued_bytes_max; in that state, slow peers are
    // disconnected within seconds.
    Task<Result<void>> drained(std::size_t at_most);
    // Waits until the shard's queued and reserved bytes (SendReservation) are within
    // ConnectionResources::queued_bytes_max. Fails if the connection ends.
    Task<Result<void>> room_to_prepare();
    // Whether drained() would not wait.
    bool has_drained(std::size_t at_most) const { return queue_.bytes() <= at_most && !over_send_limit(); }
    std::size_t queued_bytes() const { return queue_.bytes(); }

    // Declares that the peer must complete `what` (such as "an append block") within frame_limit. Other frames do not
    // extend the limit, but a single frame that delivers frame_bytes_min in that time does. Pass null when the item is
    // complete, even if another begins at once.
    void expect_more(const char* what);

    // Until trust(), the peer gets no memory from the receive budget, except for a frame that `may_receive` accepts.
    // That function sees the first kBaseReceiveBytes of each larger frame. If it returns false, the connection skips
    // the frame. A call after trust() withdraws the trust, but a frame that has its memory already keeps it.
    void distrust(UniqueFunction<bool(const FrameView& head)> may_receive) {
        may_receive_ = std::move(may_receive);
        in_.keep_small(true);
    }
    void trust() { in_.keep_small(false); }

    // All bytes behind those that are queued, and all that arrive from now on, travel in compressed blocks.
    // REQUIRES: may_compress().
    void compress();
    bool may_compress() const { return !blocks_ && !writing_ && !receiving_; }
    // Call this after sending a secret. The size of a compressed block would tell how much its other bytes resemble it.
    void keep_queue_plain() {
        if (blocks_) blocks_->keep_plain_until(written_bytes_ - compressed_from_ + queue_.bytes());
    }

    // Calls `ended` once, inside the call that ends the connection. Use it if the owner is waiting on something else.
    void on_end(UniqueFunction<void()> ended) { on_end_ = std::move(ended); }

    // receiving(): receive() is waiting for the peer. inside_frame(): part of a frame has arrived.
    bool receiving() const { return receiving_ && !waiting_for_budget_; }
    bool inside_frame() const { return in_.inside_frame(); }
    std::uint64_t received_bytes() const { return received_bytes_; }
    std::size_t receive_buffer_bytes() const { return in_.capacity(); }

    // Closes both directions immediately; queued bytes may be lost. Waits for the background writer, receive() and
    // drained() to end.
    Task<void> close();
    // Closes gracefully: writes the queue, half-closes, and discards input until the peer closes too. Closing with
    // unread bytes would reset the connection and lose the last reply. Gives up at `deadline`, or one second after
    // writing the queue. Meanwhile receive() returns no more frames.
    Task<void> close_after_drain(Deadline deadline);
    // Fails receive(), drained() and the writer with `reason`, and returns immediately. Only the first reason is kept.
    void shut(Error reason);

    bool over() const { return over_.has_value(); }
    // Valid once over() is true.
    EndReason end_reason() const { return end_reason_; }
    const std::string& peer() const { return peer_; }
    const ByteStream& stream() const { return *stream_; }
    Clock& clock() const { return runtime_.clock; }
    const Executor& executor() const { return runtime_.executor; }

private:
    // The progress recorded by the last timeout check.
    struct Watch {
        std::optional<Clock::TimerId> timer;
        bool short_interval = false;
        MonotonicTime frame_since;
        std::uint64_t frame_bytes_seen = 0;
        std::uint64_t frames_seen = 0;
        MonotonicTime write_since;
        std::uint64_t written_seen = 0;
        std::optional<MonotonicTime> over_limit_since;
        std::uint64_t written_at_limit = 0;
        MonotonicTime heard_at;
        std::uint64_t heard_bytes_seen = 0;
        MonotonicTime keep_alive_at;
    };

    Task<bool> ensure_room();
    void count_frames(std::size_t frames);

    bool may_send() const { return !over_ && !writes_ended_; }
    void sent(std::size_t queued_before);
    void count_queued(std::size_t before);
    bool over_send_limit() const { return options_.resources != nullptr && options_.resources->over_send_limit(); }
    void flush();
    void flush_soon();
    void wrote(std::size_t bytes);
    void drop_queue();
    Task<void> write_loop();

    void end(EndReason why, Error reason);
    Error reason_it_is_over() const;

    // Defined in connection_watch.cc.
    void watch_soon();
    void watch_later();
    void set_watch(std::chrono::nanoseconds after);
    void look();
    bool check_receiving(MonotonicTime now);
    bool check_memory(MonotonicTime now);
    bool check_sending(MonotonicTime now);
    bool check_silence(MonotonicTime now);
    std::chrono::nanoseconds idle_interval() const;

    Runtime runtime_;
    std::unique_ptr<ByteStream> stream_;
    std::unique_ptr<CompressedBlocks> blocks_;  // if set, all reads and writes pass through it
    std::uint64_t compressed_from_ = 0;         // written_bytes_ when it was set
    const ConnectionOptions options_;
    const std::string peer_;
    const MonotonicTime opened_at_;
    std::optional<Error> over_;
    EndReason end_reason_ = EndReason::kClosedHere;
    UniqueFunction<void()> on_end_;

    ReceiveBuffer in_;
    UniqueFunction<bool(const FrameView&)> may_receive_;
    MemoryBudget::Wait budget_wait_;
    bool waiting_for_budget_ = false;
    MonotonicTime large_since_;  // when the current large frame began
    std::uint64_t large_bytes_seen_ = 0;
    std::uint64_t received_bytes_ = 0;   // total since the connection opened
    std::uint64_t received_frames_ = 0;  // total since the connection opened
    bool receiving_ = false;
    const char* more_expected_ = nullptr;
    MonotonicTime more_expected_since_;
    std::uint64_t more_bytes_seen_ = 0;  // the current frame's progress at more_expected_since_
    std::uint64_t more_frames_seen_ = 0;

    SendQueue queue_;
    std::uint64_t written_bytes_ = 0;  // total since the connection opened
    bool writing_ = false;             // write_loop() is running
    bool flush_posted_ = false;
    bool draining_ = false;
    bool writes_ended_ = false;
    Signal drained_;

    Watch watch_;
    Gate gate_;
};

}  // namespace millrace::transport
