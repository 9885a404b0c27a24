// SPDX-License-Identifier: Apache-2.0
//
// Buffers received bytes and splits them into frames without copying. Frames share the buffer's memory, which is reused
// only after the last slice is released.
// Thread rule: the connection's executor; slices on any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "common/base/result.h"
#include "common/transport/connection_options.h"
#include "common/transport/frame_run.h"
#include "common/wire/frame.h"

namespace millrace::transport {

class ReceiveBuffer {
public:
    // Bounds memory: an empty frame takes five times as much space in a vector as on the wire.
    static constexpr std::size_t kFramesPerRun = 1024;

    explicit ReceiveBuffer(const ConnectionOptions& options);

    // Extracts up to kFramesPerRun complete frames, and notes the size of an incomplete one that follows.
    // kBadRequest: a length is negative or too large. The detail does not name the peer.
    Result<void> cut_frames(FrameRun& run);

    // Makes room() non-empty and returns 0, or returns the size of the grant that the caller must pass to give_room().
    std::size_t make_room();
    void give_room(MemoryBudget::Grant grant);
    // A large frame's buffer takes only that frame, because later frames would keep the buffer alive.
    MutableByteView room() {
        const std::size_t end = memory_->large ? begin_ + frame_bytes_ : memory_->capacity;
        return {memory_->data + end_, end - end_};
    }
    // Records that `count` bytes arrived in a room() of size `offered`.
    void received(std::size_t offered, std::size_t count);
    // Drops the buffered bytes.
    void discard();

    // While this is set, the ordinary buffer stays at its first size, which lies outside the budget.
    void keep_small(bool small) { keeps_small_ = small; }
    // Whether the buffer is kept small, and the incomplete frame has filled it.
    bool has_outgrown() const { return keeps_small_ && here() >= base_bytes_ && !has_large_frame(); }
    // The type of the incomplete frame, and the part of its payload that has arrived. REQUIRES: has_outgrown().
    FrameView head() const;
    // Drops the incomplete frame, including the part that has yet to arrive. REQUIRES: has_outgrown().
    void skip_frame();

    bool inside_frame() const { return begin_ != end_; }
    // The incomplete frame has a grant of its own.
    bool has_large_frame() const { return memory_ && memory_->large; }
    std::size_t frame_bytes() const { return frame_bytes_; }  // the incomplete frame's size, as far as it is known
    std::size_t capacity() const { return memory_ ? memory_->capacity : 0; }

private:
    // Bytes that belong to a frame in use are never overwritten.
    struct Memory {
        PooledBuffer pooled;
        std::unique_ptr<std::byte[]> plain;
        MemoryBudget::Grant grant;  // released with the last slice
        std::byte* data = nullptr;
        std::size_t capacity = 0;
        bool large = false;  // allocated for a single frame
    };

    std::size_t here() const { return end_ - begin_; }
    bool shared() const;
    // The size actually allocated for a request of `bytes`.
    std::size_t memory_bytes(std::size_t bytes) const;
    MemoryBudget::Grant grant_for_usual(std::size_t bytes) const;
    bool move_to_usual();
    void move_to_front();
    void move_to(std::size_t bytes, MemoryBudget::Grant grant, bool large);

    const Framing framing_;
    const std::size_t max_payload_bytes_;
    const std::size_t buffer_bytes_max_;
    const std::size_t base_bytes_;
    ConnectionResources* const resources_;

    std::shared_ptr<Memory> memory_;
    std::size_t begin_ = 0;        // first byte not yet handed out
    std::size_t end_ = 0;          // past the last byte received
    std::size_t buffer_bytes_;     // size of the next ordinary buffer
    std::size_t frame_bytes_ = 0;  // size of the incomplete frame at begin_, as far as it is known
    std::size_t skipping_ = 0;     // bytes of a skipped frame that have yet to arrive
    bool keeps_small_ = false;
};

}  // namespace millrace::transport
