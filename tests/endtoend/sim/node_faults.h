// SPDX-License-Identifier: Apache-2.0
//
// The faults that only a cluster can meet: lost and rolled-back disks, nodes and zones that are
// cut off or dead, failing long-term storage and bookies, clocks that are years off, and a careless operator. The seed
// chooses which kinds occur. No fault takes a second copy from a ledger, because three copies promise nothing then.
// Thread rule: the world's thread. Lifetime: the world and the nodes outlive it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "tests/endtoend/sim/sim_nodes.h"
#include "tests/endtoend/sim/sim_operator.h"

namespace millrace::testing {

class NodeFaults {
public:
    NodeFaults(sim::World& world, SimNodes& nodes);

    void start();
    // Ends the faults. In some seeds a node or a zone then dies, and the others must make progress without it.
    void heal();
    // Starts the nodes that heal() has killed, with empty disks.
    void replace_dead();

private:
    using Group = std::vector<std::uint32_t>;
    struct Backup {
        std::uint32_t node = 0;
        std::shared_ptr<const sim::SimDisk::Image> image;
        std::uint64_t sequence = 0;  // of the disk's record in ZooKeeper
    };

    void now_and_then(std::chrono::milliseconds pause_max, void (NodeFaults::*strike)());
    // Runs `work` later, unless heal() comes first.
    void then(std::chrono::milliseconds delay, UniqueFunction<void()> work);
    std::chrono::milliseconds a_while(std::chrono::milliseconds least, std::chrono::milliseconds most);
    std::uint32_t any_node();
    // One node, or in a cluster with zones often a whole zone.
    Group any_group();
    // Returns false if a ledger would lose a second copy. Otherwise notes the ledgers that lose one.
    bool lose_copies(const Group& group);

    void wipe();
    void roll_back();
    void cut_off();
    void crash_zone();
    void disturb_storage();
    void disturb_bookie();
    void set_clock();
    void run_command();
    void give_up_node();
    void widen_limits();
    void set_power(std::uint32_t node, bool on);

    sim::World& world_;
    SimNodes& nodes_;
    SeededRandom random_;
    std::shared_ptr<bool> active_;  // timers hold it weakly
    std::set<ledger::LedgerId> weakened_;
    std::optional<Backup> backup_;
    std::set<std::uint32_t> off_;
    std::map<std::uint32_t, std::chrono::days> clock_errors_;
    // The operator never trusts a rolled-back disk: that may cost events at a later fault (docs/operate/repair.md).
    bool rolls_back_ = false;
    SimOperator operator_{world_, nodes_};
};

}  // namespace millrace::testing
