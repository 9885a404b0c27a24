// SPDX-License-Identifier: Apache-2.0
//
// Runs three echo nodes, a client that writes numbered records, and a peer that sends garbage, under a fault plan. Then
// all faults end. The workload checks that:
// - a record is durable on a quorum of disks at the moment it commits;
// - acknowledged records survive on a quorum, intact and in order, when all machines lose power at once;
// - the client makes progress once the faults end.
// Thread rule: one world at a time.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/echo/echo_node.h"
#include "tests/sim/fault_plan.h"
#include "tests/sim/world.h"

namespace millrace::sim::echo {

class EchoWorkload {
public:
    // If no plan is given, the seed determines one.
    explicit EchoWorkload(std::uint64_t seed, Bugs bugs = {}, std::optional<FaultPlan> plan = std::nullopt);
    ~EchoWorkload();

    // Returns the first violation, or an empty string if all guarantees held.
    std::string run();

    std::uint64_t digest() const { return world_.digest(); }
    std::uint64_t events() const { return world_.events(); }
    std::uint64_t strikes() const { return strikes_; }
    // When the client had its last answer, in virtual time since the start.
    std::chrono::nanoseconds finished() const { return finished_; }

private:
    // A machine and the program that runs on it, if any.
    struct Slot {
        Node* node = nullptr;
        std::unique_ptr<EchoNode> life;
        std::uint64_t lives = 0;
        bool stopping = false;      // shutting down cleanly; the kill follows
        bool start_wanted = false;  // restart after the shutdown
    };

    void start(std::size_t index);
    void stop(std::size_t index, Death death);
    void bury(Slot& slot);
    void failed(std::size_t index, std::uint64_t life);
    void check_committed(std::uint64_t number);
    void violation(std::string what);
    Record record(std::uint64_t number) const;
    bool all_acknowledged() const { return acknowledged_.size() == count_; }
    std::string states() const;

    Task<void> send_writes();
    Task<void> take_answers();
    Task<void> send_nonsense();
    std::string read_back();

    World world_;
    SeededRandom random_;
    Bugs bugs_;
    FaultPlan plan_;
    std::vector<Slot> slots_;
    Node* client_node_ = nullptr;
    Node* vandal_node_ = nullptr;
    std::vector<EchoNode*> burials_;  // dead processes that are still closing
    std::uint64_t count_ = 0;
    std::size_t window_ = 1;
    std::uint64_t think_ms_max_ = 0;  // the client's longest pause between writes
    std::set<std::uint64_t> acknowledged_;
    Signal answered_;
    std::unique_ptr<MessageSocket> socket_;
    bool over_ = false;
    std::uint64_t checked_ = 0;
    std::uint64_t strikes_ = 0;
    std::chrono::nanoseconds finished_{0};
    std::string violation_;
};

}  // namespace millrace::sim::echo
