// SPDX-License-Identifier: Apache-2.0
//
// The buffer between the application's threads and the client's executor. It holds the routing table, each segment's
// unsent blocks, and the count of outstanding events.
// Thread rule: any thread, unless a method says otherwise. The lock is held for one event or block at a time, and while
// a sealed segment's events move to its successors.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "client/bridge/ready.h"
#include "client/control/controller_client.h"
#include "client/writer/block.h"
#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/runtime/random.h"

namespace millrace::client {

using BlockPtr = std::shared_ptr<Block>;
// Not a deque, which takes 600 bytes even when it is empty. These lists are short, and each segment has two.
using Blocks = std::vector<BlockPtr>;

Error unacknowledged_after(std::chrono::milliseconds timeout);

class Staging {
public:
    Staging(std::size_t memory_bytes, std::uint64_t seed, const std::vector<SegmentRange>& segments,
            std::chrono::milliseconds wait_timeout = {});

    // ---- The application's side ----

    struct Written {
        SegmentId segment;  // the segment that the event was staged for
        bool wake = false;  // the caller must wake the executor
        bool taken = true;
    };
    // How write() behaves at the memory limit.
    enum class WhenFull : std::uint8_t {
        kWait,
        kTakeAnyway,  // for acknowledgement callbacks, which would deadlock if they waited
        kLeave,       // the event is not accepted
    };
    // Stages an event. Without a position, it picks a random key. Returns the error given to fail(), or else to
    // refuse(). With `record_head`, the payload is the value of that record.
    Result<Written> write(std::optional<double> position, std::string_view payload, Block::Acknowledged acknowledged,
                          WhenFull when_full, ByteView record_head = {}, std::optional<std::string_view> key = {});

    // Starts a flush and returns its number for flushed() and wait_flushed().
    std::uint64_t begin_flush();
    // Waits until all events staged before begin_flush() are settled. Returns the error given to fail(), if any;
    // refuse() does not fail a flush. Without a timeout, that of the constructor applies.
    Result<void> wait_flushed(std::uint64_t flush, std::optional<std::chrono::milliseconds> timeout = {});
    // Calls `ready`, under the lock, when write() would not wait.
    void when_ready(Ready ready);
    std::optional<std::chrono::milliseconds> wait_timeout() const { return wait_timeout_; }
    bool flushed(std::uint64_t flush);
    std::optional<Error> failure();

    struct Totals {
        std::uint64_t acknowledged_events = 0;
        std::uint64_t outstanding_bytes = 0;
        std::uint64_t failed_events = 0;
        std::uint64_t segments = 0;
        std::uint64_t event_bytes = 0;  // the values of all events, plus 8 for each
    };
    Totals totals();

    // ---- The executor's side ----

    // The segments for which write() has requested a wake-up since the last call.
    std::vector<SegmentId> take_woken();

    // Describes a segment's blocks in flight, which determine when to send the next block. With few in flight, any
    // block is sent; otherwise only a full one, so blocks grow when the store is busy. They also determine when write()
    // wakes the executor.
    struct OnTheWay {
        std::size_t blocks = 0;
        std::size_t bytes = 0;
        std::size_t writer_blocks = 0;  // of all segments
    };
    BlockPtr take(SegmentId segment, OnTheWay on_the_way);
    // Notes that the segment has no usable connection. With `wake`, write() still wakes the executor for it. Returns
    // true if events are already staged.
    bool not_ready(SegmentId segment, bool wake);

    // Marks the blocks' events as stored or failed. Their callbacks have already been called.
    void settle(Blocks blocks, bool acknowledged);

    // From now on, keyed events become records with this time, and the routing's segments get the keys that it gives
    // them. Null says that the stream is no topic yet.
    void follow_topic(TopicKeys keys, WallTime now);
    // Whether new segments may need a call of follow_topic().
    bool may_change_routing();

    // Atomically replaces a sealed segment with its successors. Reroutes `unacknowledged` and then the staged events,
    // in order and ahead of any new event. Returns the successors that took any of its keys.
    // REQUIRES: the successors cover its keys.
    std::vector<SegmentRange> replace(SegmentId sealed, Blocks unacknowledged,
                                      const std::vector<SegmentRange>& successors);

    // Makes write() fail from now on. Staged events are still sent. The first error wins.
    void refuse(Error error);
    // Makes write() and every flush fail from now on. The first error wins.
    void fail(Error error);
    // Removes and returns the segment's staged blocks. The caller must fail them.
    Blocks surrender(SegmentId segment);
    // The segments that may have staged blocks.
    std::vector<SegmentId> used_segments();

private:
    struct Slot {
        Blocks staged;
        Block* newest = nullptr;      // the last staged block; this shortcut spares each event a cache miss
        std::size_t taken_bytes = 0;  // the size of the block that left last
        std::size_t staged_bytes = 0;
        std::size_t wake_at = 0;  // write() wakes the executor once this many bytes are staged
        bool woken = false;
    };
    struct Entry {
        double high;
        SegmentId segment;
        Slot* slot;  // null until the first event, because a transaction may use few of many segments
    };

    // The threads that can go on.
    struct Waiters {
        bool for_space;
        bool for_flush;
    };

    Waiters settle_locking(Blocks& blocks, bool acknowledged);
    Slot& slot_of(SegmentId segment) MR_REQUIRES(mutex_);
    Entry& route(double position) MR_REQUIRES(mutex_);
    double position_of(std::string_view key, double given) MR_REQUIRES(mutex_);
    Entry& add(double position, std::optional<std::string_view> key, ByteView head, std::string_view payload,
               Block::Acknowledged&& acknowledged, std::uint64_t generation) MR_REQUIRES(mutex_);
    Block& room_for(Slot& slot, std::size_t framed, std::uint64_t generation) MR_REQUIRES(mutex_);
    bool flushed_locked(std::uint64_t flush) MR_REQUIRES(mutex_);

    bool is_full() const MR_REQUIRES(mutex_) { return outstanding_bytes_ >= memory_bytes_ && !failure_ && !refusal_; }

    const std::size_t memory_bytes_;
    const std::optional<std::chrono::milliseconds> wait_timeout_;

    Mutex mutex_;
    ConditionVariable space_;
    ConditionVariable settled_;
    ReadyList ready_ MR_GUARDED_BY(mutex_);
    std::size_t waiting_for_space_ MR_GUARDED_BY(mutex_) = 0;
    std::size_t waiting_for_flush_ MR_GUARDED_BY(mutex_) = 0;
    // The routing table, sorted by the upper bound of each key range. A key belongs to the first entry whose bound is
    // not below it.
    std::vector<Entry> table_ MR_GUARDED_BY(mutex_);
    std::vector<TopicKeys> routings_ MR_GUARDED_BY(mutex_);  // oldest first; empty unless the stream is a topic
    WallTime converted_at_ MR_GUARDED_BY(mutex_);
    bool was_plain_ MR_GUARDED_BY(mutex_) = false;  // the writer began before its stream was a topic
    ByteBuffer made_head_ MR_GUARDED_BY(mutex_);
    std::unordered_map<SegmentId, Slot> slots_ MR_GUARDED_BY(mutex_);
    std::vector<SegmentId> woken_ MR_GUARDED_BY(mutex_);
    bool wake_posted_ MR_GUARDED_BY(mutex_) = false;
    SeededRandom random_ MR_GUARDED_BY(mutex_);

    std::uint64_t outstanding_bytes_ MR_GUARDED_BY(mutex_) = 0;
    std::uint64_t acknowledged_events_ MR_GUARDED_BY(mutex_) = 0;
    std::uint64_t failed_events_ MR_GUARDED_BY(mutex_) = 0;
    std::uint64_t event_bytes_ MR_GUARDED_BY(mutex_) = 0;
    // The number of unsettled events in each generation. A flush starts a new generation.
    std::map<std::uint64_t, std::uint64_t> unsettled_ MR_GUARDED_BY(mutex_);
    std::uint64_t generation_ MR_GUARDED_BY(mutex_) = 1;
    std::uint64_t* current_ MR_GUARDED_BY(mutex_) = nullptr;  // points into unsettled_
    std::optional<Error> refusal_ MR_GUARDED_BY(mutex_);      // rejects new writes without failing the writer
    std::optional<Error> failure_ MR_GUARDED_BY(mutex_);
    // Empty blocks, kept to reuse their memory.
    Blocks spare_ MR_GUARDED_BY(mutex_);
    std::size_t spare_bytes_ MR_GUARDED_BY(mutex_) = 0;
};

}  // namespace millrace::client
