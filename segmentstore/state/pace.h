// SPDX-License-Identifier: Apache-2.0
//
// Paces tiering for all containers that share a cache. "Untiered" bytes are committed but not yet in long-term storage.
// They should move before the cache evicts them, or tiering must reread them from the log. They move in bursts, with
// pauses that leave the disk to other work. Thread rule: one executor. Lifetime: outlives its moves.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/offload.h"
#include "segmentstore/state/gather_memory.h"

namespace millrace::tiering {

class Pace {
public:
    // A container with fewer untiered bytes than this does not move them until its window is full.
    static constexpr std::uint64_t kMinMoved = 2 * 1024 * 1024;
    // Throttling ends when the storage has made no progress for this long.
    static constexpr std::chrono::seconds kProgressWithin{2};
    // All untiered bytes should move within this time, unless they are urgent.
    static constexpr std::chrono::milliseconds kEvenlyWithin{250};
    static constexpr std::chrono::milliseconds kPauseMax{100};
    // The size of a write that is not urgent. It is small because the journal waits for the same disk.
    static constexpr std::size_t kEvenWriteBytes = 256 * 1024;
    // Without a backlog, the event loop rests from tiering this many times as long as a turn takes.
    static constexpr int kRestsPerTurn = 3;

    explicit Pace(std::size_t cache_bytes) : cache_bytes_{cache_bytes} {}
    Pace(const Pace&) = delete;
    Pace& operator=(const Pace&) = delete;

    void set_cache_bytes(std::size_t bytes) { cache_bytes_ = bytes; }
    // Updates one container's share of the untiered total.
    void change_untiered(std::uint64_t before, std::uint64_t now);
    std::uint64_t untiered_bytes() const { return untiered_bytes_; }

    // Whether a container with this many untiered bytes should move them now: the total fills a quarter of the cache,
    // and the container's share is at least average. The same amount may be appended during the move.
    bool should_move(std::uint64_t bytes) const {
        return bytes >= kMinMoved && untiered_bytes_ >= cache_bytes_ / 4 &&
               bytes >= untiered_bytes_ / untiered_containers_;
    }

    // Whether tiering has a backlog. Turns true when half of the cache is untiered, and false again below an eighth.
    bool is_urgent() const { return urgent_; }

    // Whether the cache is too small for the bytes that have yet to move.
    bool overflows() const { return untiered_bytes_ > cache_bytes_ + moved_bytes_; }
    // Bytes that have left the cache are gathered in parts of this size. The containers gather two parts at a time.
    std::size_t uncached_window_bytes() const { return std::max<std::size_t>(cache_bytes_ / 8, 4 * 1024 * 1024); }
    std::size_t gather_bytes_max() const { return 2 * uncached_window_bytes(); }
    GatherMemory& gather_memory() { return gather_memory_; }

    // Extents are compressed and expanded beside the loop. Each has its own queue, so readers do not wait for windows.
    void use_threads(BlockingPool& pool) {
        compression_.use(pool);
        expansion_.use(pool);
    }
    Offload& compression() { return compression_; }
    Offload& expansion() { return expansion_; }

    // Returns when a container that has just had a turn may begin its next one (see turns.h). The containers take turns
    // one after another. The rests shrink as the bytes still to move grow from a quarter to half of the cache.
    MonotonicTime book_turn(MonotonicTime now, std::chrono::nanoseconds turn);

    // Returns when a container may go on after compaction has done this much work. The containers share one rate, and
    // get a quarter of it while tiering has a backlog.
    MonotonicTime book_compaction(MonotonicTime now, std::chrono::nanoseconds work) {
        return compaction_booked_until_ = std::max(now, compaction_booked_until_) + (urgent_ ? 4 * work : work);
    }

    // Replays that fill the loop would delay each step of an append. So while commits go on, loaded bytes reach their
    // readers at intervals. Returns when these may. `checked_in` is the time that their checksums took.
    MonotonicTime book_replay(MonotonicTime now, std::size_t bytes, std::chrono::nanoseconds checked_in);
    void note_commit(MonotonicTime now, std::uint64_t bytes);

    // A place in the queue of large compaction jobs. They run one at a time, because each holds buffers, and on S3 one
    // of the few uploads that tiering needs too.
    class CompactionPlace {
    public:
        explicit CompactionPlace(Pace& pace) : queue_{pace.compactions_} { queue_.push_back(this); }
        CompactionPlace(const CompactionPlace&) = delete;
        CompactionPlace& operator=(const CompactionPlace&) = delete;
        ~CompactionPlace() { std::erase(queue_, this); }
        bool is_first() const { return queue_.front() == this; }

    private:
        std::vector<const CompactionPlace*>& queue_;
    };

    // Exists while a container moves a window.
    class Move {
    public:
        Move(Pace& pace, MonotonicTime now) : pace_{pace} {
            ++pace_.moves_;
            pace_.progress_at_ = now;
        }
        Move(const Move&) = delete;
        Move& operator=(const Move&) = delete;
        ~Move() {
            --pace_.moves_;
            pace_.moved_bytes_ -= bytes_;
        }
        // Records that `bytes` more were written to storage. They count as untiered until the whole window is stored.
        void moved(std::size_t bytes, MonotonicTime now) {
            bytes_ += bytes;
            pace_.moved_bytes_ += bytes;
            pace_.progress_at_ = now;
        }
        // Whether to skip pauses.
        bool is_urgent() const { return pace_.urgent_; }
        // How long to pause after writing `bytes`, if the move is not urgent.
        std::chrono::nanoseconds pause(std::size_t bytes) const;

    private:
        Pace& pace_;
        std::uint64_t bytes_ = 0;
    };

    // Whether writers should be throttled: untiered bytes, with `coming` bytes in flight, exceed three quarters of the
    // cache, and tiering makes progress.
    bool backlogged(MonotonicTime now, std::uint64_t coming) const {
        return moves_ > 0 && untiered_bytes_ + coming > cache_bytes_ / 4 * 3 + moved_bytes_ &&
               now < progress_at_ + kProgressWithin;
    }

private:
    std::size_t cache_bytes_;
    std::uint64_t untiered_bytes_ = 0;
    std::uint64_t untiered_containers_ = 0;  // the number of containers that have untiered bytes
    bool urgent_ = false;
    std::size_t moves_ = 0;
    std::uint64_t moved_bytes_ = 0;  // the bytes written so far by the moves in progress
    MonotonicTime progress_at_;
    MonotonicTime turns_booked_until_;
    MonotonicTime compaction_booked_until_;
    MonotonicTime replays_booked_until_;
    MonotonicTime replays_yield_until_;
    std::uint64_t replay_credit_ = 0;  // bytes that pass without an interval
    std::vector<const CompactionPlace*> compactions_;
    GatherMemory gather_memory_;
    Offload compression_;
    Offload expansion_;
};

}  // namespace millrace::tiering
