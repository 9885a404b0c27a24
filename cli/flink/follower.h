// SPDX-License-Identifier: Apache-2.0
//
// Decides when a Flink job gets another parallelism, and explains each decision. It stores nothing, so a restart of the
// command delays a change, and looks for pinned vertices again. One thread; the caller supplies the time.
#pragma once

#include <chrono>
#include <cstddef>
#include <set>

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
    bool ignore_backlog = false;         // and the busy time, which a backlog always raises
    std::vector<std::string> pins = {};  // a vertex's id, or a part of its name
    bool dry_run = false;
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
    // Returns the job without its pinned vertices.
    Result<Job> unpinned(const Job& job);
    void pin(const Vertex& vertex, const std::string& reason);
    Result<void> measure(Time now, const Job& job, const Job& movable);
    int target_for(const Job& movable, std::size_t segments, std::string& facts) const;
    std::string reason_to_stay() const;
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

    bool has_found_pins_ = false;
    std::set<std::string> pinned_;

    // The measurements since the job's last restart.
    struct Load {
        Time measured_at;
        Time sampled_at;
        std::optional<std::uint64_t> backlog = {};
        std::optional<std::uint64_t> sample = {};
        int rises = 0;                 // of the backlog, from sample to sample and in a row
        std::optional<int> need = {};  // the subtasks for the busiest vertex
        bool saturated = false;
    };
    std::optional<Load> load_;
};

}  // namespace millrace::cli::flink
