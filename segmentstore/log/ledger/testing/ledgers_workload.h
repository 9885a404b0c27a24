// SPDX-License-Identifier: Apache-2.0
//
// A test workload in which successive processes take over one log on bookies. The previous owner may be dead, closed,
// paused or running, unaware that it was replaced. Meanwhile bookies crash, vanish, return empty or fill up;
// connections break or go silent; ZooKeeper loses answers or is unreachable. The workload checks that:
// - every later owner finds each committed entry, with the same index and bytes;
// - an entry that a replaced owner sends after the takeover never commits;
// - a replaced owner neither proves ownership nor deletes anything;
// - the bookies hold as many copies as the rules promise;
// - the log makes progress once the faults stop.
// Thread rule: the world's thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/log_record.h"
#include "segmentstore/log/ledger/testing/fake_bookie.h"
#include "segmentstore/log/ledger/testing/fake_bookie_server.h"
#include "segmentstore/log/ledger/testing/log_process.h"

namespace millrace::ledger {

class LedgersWorkload {
public:
    explicit LedgersWorkload(std::uint64_t seed, testing::Wire wire = testing::Wire::kCalls);
    ~LedgersWorkload();

    // The first violation, or nothing.
    std::string run();

    struct Counts {
        std::uint64_t owners = 0;   // processes that finished a takeover
        std::uint64_t zombies = 0;  // owners that kept running after they were replaced
        std::uint64_t appends = 0;
        std::uint64_t survived_unanswered = 0;
        std::uint64_t late_answers = 0;  // entries acknowledged after their owner was replaced
        std::uint64_t proofs = 0;
        std::uint64_t truncations = 0;
        std::uint64_t ledgers = 0;
    };
    const Counts& counts() const { return counts_; }
    std::uint64_t digest() const { return world_.digest(); }

private:
    class Process;
    using ProcessPtr = std::shared_ptr<Process>;

    void violation(const Process& process, const std::string& what);
    std::chrono::microseconds some_time(std::uint64_t microseconds_max);

    void serve_bookies();
    Task<void> register_bookies(ProcessPtr process);
    void set_reachable(Process& process, const BookieId& bookie, bool reachable);
    void cut(Process& process, const BookieId& bookie);

    ProcessPtr start_process();
    Task<void> open(ProcessPtr process);
    void taken_over(Process& process);
    Task<void> check_entries(ProcessPtr process, log::Index end);
    bool may_be_replaced(const Process& process) const;
    void begin(ProcessPtr process, Task<void> (LedgersWorkload::*what)(ProcessPtr));
    Task<void> work(ProcessPtr process);
    Task<void> append(ProcessPtr process);
    Task<void> prove(ProcessPtr process);
    Task<void> truncate(ProcessPtr process);
    void crash(Process& process);
    void end(const ProcessPtr& process);

    void trouble();
    void trouble_at_a_switch(Process& owner);
    void trouble_at_a_takeover(ProcessPtr process);
    void trouble_with_bookies();
    void lose_disk(const BookieId& bookie);
    void collect_garbage(testing::FakeBookie& bookie, bool fenced_as_well);
    std::optional<LogRecord> record() const;
    void check_ledgers();
    void heal();
    void finish();
    ProcessPtr newest() const;

    // An entry that some owner has observed. It must never change.
    struct Seen {
        std::uint64_t value = 0;
        bool counted = false;  // it was acknowledged to its owner
    };

    sim::World world_;
    const testing::Wire wire_;
    metadata::SimulatedEnsemble ensemble_;
    std::vector<std::shared_ptr<testing::FakeBookie>> bookies_;
    std::vector<std::unique_ptr<testing::FakeBookieServer>> servers_;  // with Wire::kFrames
    LedgerLogsOptions options_;
    std::vector<ProcessPtr> processes_;  // processes that have not been ended
    std::map<log::Index, Seen> history_;
    std::map<std::uint64_t, std::size_t> sizes_;  // the body size for each value
    std::uint64_t next_value_ = 1;
    std::uint64_t next_anchor_ = 1;
    std::uint64_t anchor_ = 0;        // the newest that was confirmed
    log::Index first_{1};             // the first needed index stored with anchor_
    std::uint64_t newest_epoch_ = 0;  // the highest epoch of a finished takeover
    std::uint64_t opened_ = 0;        // takeovers that began
    std::uint64_t pace_max_ = 0;
    BookieId disk_lost_;           // the bookie that lost its disk, if any
    LedgerId headers_checked_{0};  // the newest ledger checked so far
    LedgerId entries_checked_{0};
    bool quiet_ = false;
    std::string violation_;
    Counts counts_;
};

}  // namespace millrace::ledger
