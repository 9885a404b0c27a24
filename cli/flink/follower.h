// SPDX-License-Identifier: Apache-2.0
//
// Decides when a Flink job gets another parallelism, and explains each decision. It remembers only how long it has
// waited, so a restart of the command merely delays a change. One thread; the caller supplies the time.
#pragma once

#include <chrono>
#include <cstddef>

#include "cli/flink/flink_rest.h"

namespace millrace::cli::flink {

struct FollowOptions {
    std::string job;  // empty: the only unfinished job
    int least = 1;
    int most = 128;
    int segments_per_task = 1;
    // Each rescale restarts the job, so the job must be calmer than its stream.
    int up_after_seconds = 10;
    int down_after_seconds = 120;
    int backlog_mib = 16;
    bool ignore_backlog = false;
    // The time for the first answers. Later, the follower outlasts any outage.
    std::chrono::nanoseconds timeout = std::chrono::seconds{10};
};

class Follower {
public:
    using Time = std::chrono::nanoseconds;  // monotonic

    Follower(FollowOptions options, Send send, std::function<void(const std::string&)> say, Time now);

    // Takes the number of the stream's current segments. Returns false when nothing is left to follow, and an error
    // when following cannot go on. Says nothing if it would repeat itself.
    Result<bool> step(Time now, const Result<std::size_t>& segments);

private:
    Result<bool> follow(Time now, std::size_t segments);
    Result<void> find_job();
    Result<void> rescale(Time now, const Job& job, std::size_t segments);
    Result<std::string> reason_to_stay(const Job& job);
    Result<void> explain_rest(Time now, const Job& job, const std::string& facts);
    void tell(const std::string& sentence);

    FollowOptions options_;
    FlinkRest flink_;
    std::function<void(const std::string&)> say_;
    std::string said_;
    Time answered_at_;
    bool has_seen_job_ = false;
    std::optional<Time> missing_since_;
    std::optional<Time> short_since_;

    struct Wish {
        int target;
        bool up;
        Time stable_since;
        Time since;  // of the direction
    };
    std::optional<Wish> wish_;
};

}  // namespace millrace::cli::flink
