// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a commit writes and syncs on the event loop's own thread ("here") or on a disk thread. Handing a
// small commit to another thread and back takes about as much CPU time as the commit itself. But a commit here blocks
// the loop, so it needs a small batch, a fast disk, and a loop that has nothing else to do.
// Thread rule: the journal's executor.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>

#include "common/runtime/clock.h"
#include "common/runtime/executor.h"

namespace millrace::log {

class CommitPlace {
public:
    static constexpr std::size_t kBytesMax = 64 * 1024;
    // A disk is fast if its median small commit takes less than this.
    static constexpr std::chrono::microseconds kFastCommit{400};
    // A commit on a disk thread may take this much longer, because it includes two thread switches.
    static constexpr std::chrono::microseconds kHandOver{250};
    // After a commit that took this long, the disk counts as slow at once.
    static constexpr std::chrono::milliseconds kStall{20};
    // A turn of the loop that takes less than this has done no real work.
    static constexpr std::chrono::microseconds kEmptyTurn{10};
    // The loop counts as busy if it does not run out of work in this time. The next kBusyCommits then go to a disk
    // thread without waiting.
    static constexpr std::chrono::microseconds kWaitMax{100};
    static constexpr int kBusyCommits = 8;
    // After this many commits in a row that each had one record and found the journal idle, the writer counts as lone.
    static constexpr int kLoneCommits = 8;

    explicit CommitPlace(Clock& clock) : clock_{clock} {}

    // Whether a commit of the queued records may block the loop. May first let the loop run its other work, which can
    // queue more records. `was_idle`: the journal had nothing to write when the first of them arrived.
    Task<bool> may_commit_here(std::size_t records, std::size_t bytes, bool was_idle) {
        lone_commits_ = records == 1 && was_idle ? std::min(lone_commits_ + 1, kLoneCommits) : 0;
        if (bytes > kBytesMax || typical_commit_ >= kFastCommit) co_return false;
        if (lone_commits_ == kLoneCommits) co_return true;
        if (busy_commits_left_ > 0) {
            --busy_commits_left_;
            co_return false;
        }
        // An acknowledgement takes two short turns to leave, so one empty turn proves nothing.
        const MonotonicTime began = clock_.now();
        MonotonicTime turn_began = began;
        for (int empty_turns = 0; empty_turns < 2;) {
            if (turn_began - began >= kWaitMax) {
                busy_commits_left_ = kBusyCommits;
                co_return false;
            }
            co_await yield();
            const MonotonicTime now = clock_.now();
            empty_turns = now - turn_began < kEmptyTurn ? empty_turns + 1 : 0;
            turn_began = now;
        }
        co_return true;
    }

    // Call this after each commit, wherever it ran. A slow disk thus has to prove itself on a disk thread.
    void committed(std::size_t bytes, std::chrono::nanoseconds took, bool here) {
        if (bytes > kBytesMax) return;
        if (!here) took -= kHandOver;
        const std::chrono::nanoseconds moved = typical_commit_ + (took > typical_commit_ ? kStep : -kStep);
        typical_commit_ = took >= kStall ? kSlowest : std::clamp(moved, std::chrono::nanoseconds{0}, kSlowest);
    }

private:
    static constexpr std::chrono::nanoseconds kStep = std::chrono::microseconds{20};
    // The estimate goes no higher, so that a few fast commits bring it back.
    static constexpr std::chrono::nanoseconds kSlowest = kFastCommit + 8 * kStep;

    Clock& clock_;
    // Roughly the median time of a small commit. Each commit moves it by one step, so a rare delay does not distort it.
    std::chrono::nanoseconds typical_commit_ = kSlowest;
    int lone_commits_ = 0;
    int busy_commits_left_ = 0;
};

}  // namespace millrace::log
