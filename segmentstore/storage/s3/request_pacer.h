// SPDX-License-Identifier: Apache-2.0
//
// Spaces all requests of a client while the server answers SlowDown. Each caller's own backoff is not enough, because
// over a hundred threads send at once. A refusal doubles the gap between two requests, and each other reply shortens it
// by a sixteenth, so about one request in twelve is refused at the server's limit.
// Thread rule: any thread but an executor's, because wait() blocks.
#pragma once

#include <algorithm>
#include <chrono>
#include <mutex>

#include "common/http/client/http_client.h"

namespace millrace::storage::s3 {

class RequestPacer {
public:
    explicit RequestPacer(web::Http& http) : http_{http} {}

    // Returns when a request may start. Errors: kUnavailable if that would be after `last_start`, and kClosed.
    Result<void> wait(MonotonicTime last_start) {
        // The first in line sleeps with this lock, so each waiting request gets the gap that is current at its turn.
        const std::lock_guard line{line_};
        const std::chrono::nanoseconds gap = current_gap();
        const MonotonicTime now = http_.clock().now();
        if (gap.count() > 0) {
            const MonotonicTime turn = std::max(now, started_at_ + gap);
            if (turn > last_start)
                return Error{ErrorCode::kUnavailable, "the server asks for fewer requests (SlowDown), and many wait"};
            MR_TRY_VOID(http_.pause(turn - now));
        }
        started_at_ = http_.clock().now();
        return ok();
    }

    // Notes the reply to a request that was sent at `sent_at`.
    void note(MonotonicTime sent_at, bool is_throttled) {
        const std::lock_guard lock{mutex_};
        // The replies to earlier requests say nothing about the current gap.
        if (sent_at < raised_at_) return;
        if (is_throttled) {
            gap_ = std::clamp<std::chrono::nanoseconds>(2 * gap_, kFirstGap, kGapMax);
            raised_at_ = http_.clock().now();
        } else {
            gap_ = gap_ < kGapMin ? std::chrono::nanoseconds{0} : gap_ - gap_ / 16;
        }
    }

private:
    // Amazon takes 5,500 reads a second for each prefix, so a shorter gap limits nothing.
    static constexpr std::chrono::microseconds kGapMin{100};
    static constexpr std::chrono::milliseconds kFirstGap{2};
    // All 120 threads of a storage get a turn within Options::max_wait.
    static constexpr std::chrono::milliseconds kGapMax{200};

    std::chrono::nanoseconds current_gap() {
        const std::lock_guard lock{mutex_};
        return gap_;
    }

    web::Http& http_;
    std::mutex line_;  // for started_at_
    MonotonicTime started_at_;
    std::mutex mutex_;  // for the members below
    std::chrono::nanoseconds gap_{0};
    MonotonicTime raised_at_;
};

}  // namespace millrace::storage::s3
