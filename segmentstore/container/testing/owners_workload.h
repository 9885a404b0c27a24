// SPDX-License-Identifier: Apache-2.0
//
// A test workload in which successive owners take over one container. They share its log and its long-term storage. The
// previous owner may be dead, alive, or paused at any point; when it resumes, it continues without knowing that it was
// replaced. The test checks that every answer of any owner stays true for all later owners; that a replaced owner sends
// nothing but committed bytes, and removes and overwrites nothing; and that the objects which dead owners left in
// long-term storage are removed in the end.
// Thread rule: the world's thread.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/sim/world.h"
#include "segmentstore/container/testing/container_client.h"
#include "segmentstore/container/testing/log_history.h"
#include "segmentstore/container/testing/tiering_gaps.h"
#include "segmentstore/log/testing/shared_log.h"
#include "segmentstore/storage/testing/shared_storage.h"

namespace millrace::container {

class OwnersWorkload {
public:
    // With `shelves`, there are more segments, and most of them are sealed and shelved.
    explicit OwnersWorkload(std::uint64_t seed, bool shelves = false);
    ~OwnersWorkload();

    // Returns the first violation, or an empty string.
    std::string run();

    struct Counts {
        std::uint64_t owners = 0;
        std::uint64_t operations = 0;
        std::uint64_t lost_unanswered = 0;
        std::uint64_t survived_unanswered = 0;
        std::uint64_t zombies = 0;  // owners that lived on after they had been replaced
        std::uint64_t windows = 0;
        std::uint64_t snapshots = 0;
        std::uint64_t compactions = 0;
        std::uint64_t shelf_lookups = 0;
        std::uint64_t shelved_at_takeovers = 0;
        std::uint64_t from_snapshots = 0;  // owners that recovered from a snapshot
        TieringGaps gaps;
    };
    const Counts& counts() const { return counts_; }
    std::uint64_t digest() const { return world_.digest(); }

private:
    class Owner;
    using OwnerPtr = std::shared_ptr<Owner>;

    static constexpr ContainerId kContainer{7};

    void violation(std::string what);
    std::chrono::microseconds some_time(std::uint64_t microseconds_max);

    // Attempts a takeover, and sets `recovered` if it succeeds.
    Task<void> open(OwnerPtr owner);
    void succeed(Owner& owner);
    // Returns null after a violation.
    OwnerPtr open_on(sim::Node& node, bool may_crash);
    Task<void> work(OwnerPtr owner);
    void crash(Owner& owner);
    void end(OwnerPtr owner);
    OwnerPtr hand_over(OwnerPtr owner);
    void must_notice(const OwnerPtr& zombie);
    void must_end_reads(const OwnerPtr& zombie);
    void must_erase(const OwnerPtr& owner);
    void finish(OwnerPtr owner);
    // Names an object in long-term storage that this owner does not need; empty if there is none.
    std::string garbage(const Owner& owner) const;
    sim::Node& other(const sim::Node& node) { return &node == nodes_[0] ? *nodes_[1] : *nodes_[0]; }

    sim::World world_;
    std::array<sim::Node*, 2> nodes_{};
    TieringOptions tiering_;
    ContainerClient::Options client_;
    std::uint64_t pause_one_in_ = 10;
    bool clocks_jump_ = false;
    std::optional<log::SharedLog> log_;
    LogHistory history_;
    std::optional<storage::SharedStorage> storage_;
    ContainerClient::Supply supply_;
    std::vector<OwnerPtr> owners_;  // the owners that have not ended yet
    OwnerPtr newest_;               // the last owner that recovered
    std::string violation_;
    Counts counts_;
};

}  // namespace millrace::container
