// SPDX-License-Identifier: Apache-2.0
//
// The memory limits, timeouts, end reasons and counters of connections.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/buffer_pool.h"
#include "common/runtime/memory_budget.h"
#include "common/runtime/signal.h"
#include "common/transport/framing.h"
#include "common/wire/frame.h"

namespace millrace::transport {

inline constexpr std::size_t kMaxQueuedFrameBytes = wire::kFrameHeaderBytes + wire::kMaxSentPayload;
// Each connection gets this much receive buffer outside the budget: 160 MB for 10,000 connections.
inline constexpr std::size_t kBaseReceiveBytes = 16 * 1024;

// Why a connection ended. Only the first reason is kept.
enum class EndReason : std::uint8_t {
    kClosedHere,        // close(), or drained and closed
    kByOwner,           // the owner called shut(), for example because of a frame's content
    kPeerEnded,         // the peer closed cleanly between frames
    kPeerEndedInFrame,  //
    kBroken,            // a network failure or a reset by the peer
    kBadLength,         // a header announced a negative or oversized length
    kNothingCame,       // no frame header arrived within first_frame_limit
    kFrameStalled,      // the rest of a frame, or of an expect_more() item, arrived too slowly
    kWriteStalled,      // the peer stopped reading
    kSendQueueFull,     // the send queue overflowed
    kSilent,            // nothing arrived within silence_limit
    kNoMemory,          // a frame waited too long for memory from the receive budget
    kTooSlowForMemory,  // a frame arrived too slowly while it held budget that others were waiting for
};
inline constexpr std::size_t kEndReasons = 13;
// "peer_ended", for metrics.
std::string_view to_string(EndReason reason);

// Totals for one shard's connections. Thread rule: the shard's executor.
struct ConnectionCounters {
    std::uint64_t opened = 0;
    std::size_t open = 0;
    std::array<std::uint64_t, kEndReasons> ended{};
    std::uint64_t received_frames = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    std::uint64_t budget_waits = 0;
    std::size_t queued_bytes = 0;       // currently unsent
    std::size_t most_queued_bytes = 0;  // the peak of queued_bytes
};

// Resources shared by a shard's connections. They must outlive the connections.
struct ConnectionResources {
    // The process-wide budget for receive buffers above kBaseReceiveBytes. A buffer keeps its grant until its last
    // slice is released. Ordinary buffers may grow while less than half of the budget is taken. The other half is for
    // larger frames. Each of those gets one grant for its whole size, so it never waits for memory while holding some.
    std::shared_ptr<MemoryBudget> received;
    BufferPool pool;
    ConnectionCounters counters;
    // drained() waits while the unsent bytes of all connections exceed this. 0: no limit.
    std::size_t queued_bytes_max = 0;
    std::size_t reserved_bytes = 0;     // the total of all SendReservations
    Signal queued_less{};               // notified when over_send_limit() or full() becomes false
    bool asks_for_compression = false;  // a client's new connections do

    bool over_send_limit() const { return queued_bytes_max != 0 && counters.queued_bytes > queued_bytes_max; }
    // Like over_send_limit(), but includes reserved bytes. It does not block replies that are ready, because a
    // reservation can last as long as the storage hangs.
    bool full() const { return queued_bytes_max != 0 && counters.queued_bytes + reserved_bytes > queued_bytes_max; }
    // Changes queued_bytes or reserved_bytes.
    template <class Change>
    void change_unsent(Change&& change) {
        const bool was_over_limit = over_send_limit();
        const bool was_full = full();
        std::forward<Change>(change)();
        if ((was_over_limit && !over_send_limit()) || (was_full && !full())) queued_less.notify_all();
    }
};

// A limit of zero means no limit.
struct ConnectionOptions {
    // A frame that announces a larger payload ends the connection with kBadRequest.
    std::size_t max_payload_bytes = wire::kMaxReceivedPayload;
    // Maximum size of a read, except for the rest of a larger frame. The buffer starts smaller and grows with the
    // traffic, so a quiet connection uses little memory.
    std::size_t receive_buffer_bytes = 256 * 1024;
    // Callers wait with drained(send_queue_bytes) before they send another frame, so the queue never exceeds this size
    // plus one maximal frame (kMaxQueuedFrameBytes). If send() finds a larger queue, it closes the connection with
    // kTooLarge, because the peer is not reading and the caller did not wait.
    std::size_t send_queue_bytes = 4 * 1024 * 1024;

    // Timeout for the first frame's header. Set it on the accepting side: clients send Hello at once.
    std::chrono::nanoseconds first_frame_limit{0};
    // Within this time, a partial frame must complete or grow by frame_bytes_min, and an expect_more() item must
    // complete. Clients normally need milliseconds for either.
    std::chrono::nanoseconds frame_limit = std::chrono::seconds{60};
    std::size_t frame_bytes_min = 64 * 1024;
    // The peer must accept each write, of at most 256 KiB, within this time.
    std::chrono::nanoseconds write_limit = std::chrono::seconds{60};
    // The connection sends a KeepAlive after receiving nothing for this long. Set it only on the connecting side: some
    // clients mistake any unsolicited frame for a reply.
    std::chrono::nanoseconds keep_alive_every{0};
    // The connection ends after receiving nothing for this long.
    std::chrono::nanoseconds silence_limit{0};
    // How long a frame may wait for memory.
    std::chrono::nanoseconds budget_limit = std::chrono::seconds{30};

    // If null, connections have no shared memory limit and no counters.
    ConnectionResources* resources = nullptr;
    // keep_alive_every needs kTyped.
    Framing framing = Framing::kTyped;
    // Sees the result of the first read, which may be of another protocol.
    void (*on_first_bytes)(ByteView bytes, const std::string& peer) = nullptr;
};

// While other connections wait for budget, a frame that holds some must arrive at this rate after the grace period.
inline constexpr std::chrono::seconds kPressureGrace{5};
inline constexpr std::size_t kPressureBytesPerSecond = 256 * 1024;
// While the shard has too many unsent bytes, a peer with a larger backlog than this must read at that rate too.
inline constexpr std::size_t kPressureQueuedBytes = 256 * 1024;

}  // namespace millrace::transport
