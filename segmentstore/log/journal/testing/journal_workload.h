// SPDX-License-Identifier: Apache-2.0
//
// Runs a journal in the simulator and checks it against a model. The workload has random appends to several logs,
// truncations, crashes and kills at any moment (including during recovery), and a random subset of faults.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/sim/world.h"
#include "segmentstore/log/journal/journal.h"

namespace millrace::log {

// Returns a deterministic body that differs for each `number`.
ByteBuffer workload_body(std::uint64_t number, std::size_t size);

class JournalWorkload {
public:
    explicit JournalWorkload(std::uint64_t seed);
    ~JournalWorkload();

    // Runs several rounds of crash and recovery, then one without faults. Returns the violation, or an empty string.
    std::string run();

    std::uint64_t digest() const { return world_.digest(); }
    std::uint64_t entries_acknowledged() const { return acknowledged_; }
    std::uint64_t entries_recovered_unacknowledged() const { return recovered_unacknowledged_; }
    std::uint64_t files_seen() const { return files_seen_; }
    std::uint64_t files_recycled() const { return files_recycled_; }
    std::uint64_t retirements() const { return retirements_; }

private:
    struct SentEntry {
        std::uint64_t number = 0;
        std::size_t size = 0;
    };
    struct LogModel {
        ContainerId id;
        std::uint64_t epoch = 0;         // the highest epoch that a takeover returned
        std::vector<SentEntry> durable;  // the entries that the last recovery found
        std::vector<SentEntry> sent;     // the entries sent since then, in order, except refused ones
        std::size_t acknowledged = 0;    // the length of the acknowledged prefix of `sent`
        std::uint64_t first = 1;         // the first needed index, as last recovered or acknowledged
        std::map<std::uint64_t, std::string> anchors{{1, ""}};  // the anchor of every requested truncation
        bool truncating = false;
    };
    // One run of the process, from its start to its crash or shutdown.
    struct Life {
        std::unique_ptr<Journal> journal;
        std::map<ContainerId, std::unique_ptr<DurableLog>> logs;
        bool dead = false;
        std::size_t running = 0;
    };
    using LifePtr = std::shared_ptr<Life>;

    void violation(std::string what);
    std::size_t random_size();
    JournalOptions options() const;
    void draw_faults();
    // Returns null if the process crashed during startup or violated a guarantee.
    LifePtr start(bool may_crash);
    Task<void> bring_up(LifePtr life, std::shared_ptr<bool> done);
    Task<void> take_over(LifePtr life, LogModel& log);
    void begin_append(LifePtr life, LogModel& log);
    Task<void> append(LifePtr life, LogModel& log, SentEntry entry);
    void begin_truncate(LifePtr life, LogModel& log);
    Task<void> truncate(LifePtr life, LogModel& log, std::uint64_t first);
    void check_recovered(LifePtr life);
    Task<void> check_log(LifePtr life, LogModel& log);
    void check_space_returns(LifePtr life);
    void check_erasure(LifePtr life);
    void work(LifePtr life, std::chrono::nanoseconds duration);
    void die();
    void bury(LifePtr life);

    sim::World world_;
    sim::Node* node_ = nullptr;
    std::map<ContainerId, LogModel> logs_;
    std::uint64_t total_bytes_max_ = 0;
    std::uint64_t reserve_bytes_ = 0;
    std::uint64_t eio_one_in_ = 0;
    bool tight_disk_ = false;
    bool quiet_ = false;  // set once faults are switched off
    std::uint64_t next_number_ = 1;
    std::uint64_t acknowledged_ = 0;
    std::uint64_t recovered_unacknowledged_ = 0;
    std::uint64_t files_seen_ = 0;
    std::uint64_t files_recycled_ = 0;
    std::uint64_t retirements_ = 0;
    bool truncates_ = false;
    bool erases_ = false;
    std::string violation_;
};

}  // namespace millrace::log
