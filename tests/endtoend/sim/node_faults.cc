// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/node_faults.h"

#include <algorithm>

#include "common/runtime/rare.h"
#include "common/sim/sim_disk_image.h"

namespace millrace::testing {

using namespace std::chrono_literals;

NodeFaults::NodeFaults(sim::World& world, SimNodes& nodes) : world_{world}, nodes_{nodes}, random_{world.fork_seed()} {}

void NodeFaults::start() {
    active_ = std::make_shared<bool>();
    if (random_.one_in(4)) now_and_then(20s, &NodeFaults::wipe);
    rolls_back_ = random_.one_in(3);
    if (rolls_back_) now_and_then(6s, &NodeFaults::roll_back);
    if (random_.one_in(3)) now_and_then(20s, &NodeFaults::cut_off);
    if (random_.one_in(3)) now_and_then(10s, &NodeFaults::disturb_storage);
    if (!nodes_.zone_of(1).empty() && random_.one_in(2)) now_and_then(30s, &NodeFaults::crash_zone);
    if (random_.one_in(3)) now_and_then(8s, &NodeFaults::disturb_bookie);
    if (random_.one_in(3)) now_and_then(8s, &NodeFaults::set_clock);
    if (random_.one_in(2)) now_and_then(8s, &NodeFaults::run_command);
    if (random_.one_in(4)) now_and_then(20s, &NodeFaults::give_up_node);
    widen_limits();
}

// The models' defaults are milder than the real systems.
void NodeFaults::widen_limits() {
    // A silent connection outlasts the timeouts of nodes and bookies. Real sockets wait two minutes, but a client waits
    // one for a store that keeps its containers, which is longer than the workload allows.
    if (random_.one_in(3)) world_.network().options().give_up_max = 20s;
    // ZooKeeper drops a follower only after its sync limit, which is seconds.
    if (random_.one_in(4)) {
        metadata::SimulatedOptions& zookeeper = nodes_.ensemble().options();
        zookeeper.lag_max = a_while(100ms, 5s);
        zookeeper.delay_max = a_while(100ms, 3s);
        zookeeper.expire_one_in = static_cast<std::uint32_t>(random_.between(300, 3000));
        zookeeper.unaware_max = a_while(200ms, 3s);
    }
    // A disk promises only that a sector is written whole.
    if (random_.one_in(4))
        for (std::uint32_t node = 1; node <= nodes_.size(); ++node)
            nodes_.machine(node).disk().options().tear_bytes = 512;
}

void NodeFaults::heal() {
    active_.reset();
    nodes_.storage().set_faults({});
    for (std::uint32_t number = 1; number <= SimNodes::kBookies; ++number) nodes_.bookie(number).trouble() = {};
    while (!off_.empty()) set_power(*off_.begin(), true);
    if (!random_.one_in(nodes_.zone_of(1).empty() ? 4 : 2)) return;
    const Group group = any_group();
    // A write needs two bookies.
    if (group.size() + 2 > nodes_.size() || !lose_copies(group)) return;
    // Probes count only while the world runs.
    world_.after(0s, [is_zone = group.size() > 1] {
        MR_PROBE("endtoend.node_stays_dead");
        if (is_zone) MR_PROBE("endtoend.zone_stays_dead");
    });
    for (const std::uint32_t node : group) set_power(node, false);
}

void NodeFaults::replace_dead() {
    while (!off_.empty()) {
        nodes_.replace_disk(*off_.begin(), {}, SimNodes::Copy::kOfFiles);
        set_power(*off_.begin(), true);
    }
}

void NodeFaults::now_and_then(std::chrono::milliseconds pause_max, void (NodeFaults::*strike)()) {
    then(a_while(1ms, pause_max), [this, pause_max, strike] {
        (this->*strike)();
        now_and_then(pause_max, strike);
    });
}

void NodeFaults::then(std::chrono::milliseconds delay, UniqueFunction<void()> work) {
    world_.after(delay, [active = std::weak_ptr{active_}, work = std::move(work)]() mutable {
        if (!active.expired()) work();
    });
}

std::chrono::milliseconds NodeFaults::a_while(std::chrono::milliseconds least, std::chrono::milliseconds most) {
    return least + std::chrono::milliseconds{random_.between(0, static_cast<std::uint64_t>((most - least).count()))};
}

std::uint32_t NodeFaults::any_node() { return static_cast<std::uint32_t>(random_.between(1, nodes_.size() + 1)); }

NodeFaults::Group NodeFaults::any_group() {
    const std::uint32_t chosen = any_node();
    const std::string zone = nodes_.zone_of(chosen);
    if (zone.empty() || random_.one_in(4)) return {chosen};
    Group group;
    for (std::uint32_t node = 1; node <= nodes_.size(); ++node) {
        if (nodes_.zone_of(node) == zone) group.push_back(node);
    }
    return group;
}

bool NodeFaults::lose_copies(const Group& group) {
    std::set<ledger::LedgerId> hit;
    std::vector<ledger::LedgerRun> runs = nodes_.ledgers();
    // A prepared ledger has its headers already, and may become current without the one that is lost now.
    for (std::uint32_t log = 0; log < nodes_.state().containers(); ++log) {
        const auto record = nodes_.log_record(ContainerId{log});
        if (record && record->prepared) runs.push_back(*record->prepared);
    }
    for (const ledger::LedgerRun& run : runs) {
        for (const std::uint32_t node : group) {
            if (std::ranges::count(run.members, server::built_in_bookie(node)) == 0) continue;
            if (weakened_.contains(run.id) || !hit.insert(run.id).second) return false;
        }
    }
    weakened_.merge(hit);
    return true;
}

void NodeFaults::wipe() {
    const Group group = any_group();
    if (!lose_copies(group)) return;
    MR_PROBE("endtoend.disk_wiped");
    if (group.size() > 1) MR_PROBE("endtoend.zone_wiped");
    for (const std::uint32_t node : group) nodes_.replace_disk(node, {}, SimNodes::Copy::kOfFiles);
}

// Takes a backup of one disk, and restores it at a later strike.
void NodeFaults::roll_back() {
    if (!backup_) {
        const std::uint32_t node = any_node();
        backup_ = {node, nodes_.machine(node).disk().image(), nodes_.disk_record(node).sequence()};
        return;
    }
    const auto [node, image, sequence] = *backup_;
    if (random_.one_in(2) || !lose_copies({node})) return;
    backup_.reset();
    // The node can only notice a snapshot that is older than its record. Of the record's next updates, one may have
    // been on its way, and two may count writes that the snapshot has.
    const bool is_snapshot = nodes_.disk_record(node).sequence() > sequence + 3 && !random_.one_in(4);
    if (is_snapshot)
        MR_PROBE("endtoend.disk_rolled_back_to_snapshot");
    else
        MR_PROBE("endtoend.disk_restored_from_files");
    nodes_.replace_disk(node, *image, is_snapshot ? SimNodes::Copy::kOfBlocks : SimNodes::Copy::kOfFiles);
}

// The group lives on, and often keeps its sessions and its clients, so its peers suspect it wrongly.
void NodeFaults::cut_off() {
    const Group group = any_group();
    MR_PROBE("endtoend.node_cut_off");
    if (group.size() > 1) MR_PROBE("endtoend.zone_cut_off");
    const std::chrono::milliseconds duration = a_while(1s, random_.one_in(4) ? 15s : 6s);
    const bool loses_all = random_.one_in(3);
    std::vector<std::string> others;
    if (loses_all) others.emplace_back("client");
    for (std::uint32_t node = 1; node <= nodes_.size(); ++node) {
        if (std::ranges::count(group, node) == 0) others.push_back(nodes_.machine(node).name());
    }
    for (const std::uint32_t node : group) {
        if (loses_all) nodes_.cut_from_zookeeper(node, duration);
        const std::string host = nodes_.machine(node).name();
        for (const std::string& other : others) {
            world_.network().partition(host, other);
            then(duration, [this, host, other] { world_.network().heal(host, other); });
        }
    }
}

void NodeFaults::crash_zone() {
    const Group group = any_group();
    if (group.size() > 1) MR_PROBE("endtoend.zone_crashed");
    for (const std::uint32_t node : group) {
        set_power(node, false);
        then(a_while(2s, 15s), [this, node] { set_power(node, true); });
    }
}

void NodeFaults::disturb_storage() {
    storage::SharedStorageFaults faults;
    if (random_.one_in(3)) faults.delay_max = a_while(10ms, 3s);
    // 1 is an outage.
    if (!random_.one_in(4)) faults.unavailable_in = random_.one_in(3) ? 1 : random_.between(2, 20);
    if (random_.one_in(2)) faults.finish_unknown_in = random_.between(1, 6);
    if (random_.one_in(2)) faults.late_in = random_.between(1, 6);
    faults.late_max = 20s;
    nodes_.storage().allow_late_effects(world_.executor(), world_.clock());
    nodes_.storage().set_faults(faults);
}

void NodeFaults::disturb_bookie() {
    const auto number = static_cast<std::uint32_t>(random_.between(1, SimNodes::kBookies + 1));
    nodes_.bookie(number).trouble() = ledger::testing::BookieTrouble::draw(random_);
}

// The error outlasts the faults, because the cluster must work with wrong clocks.
void NodeFaults::set_clock() {
    const std::uint64_t days_max = random_.one_in(2) ? 30 : 30 * 365;
    std::chrono::days error{random_.one_in(4) ? 0 : random_.between(1, days_max + 1)};
    if (random_.one_in(2)) error = -error;
    if (error < -std::chrono::years{1}) MR_PROBE("endtoend.clock_years_behind");
    if (error > std::chrono::years{1}) MR_PROBE("endtoend.clock_years_ahead");
    // One time server can mislead all machines.
    const std::uint32_t only = random_.one_in(3) ? 0 : any_node();
    for (std::uint32_t node = 1; node <= nodes_.size(); ++node) {
        if (only == 0 || node == only)
            nodes_.machine(node).jump_wall_clock(error - std::exchange(clock_errors_[node], error));
    }
}

void NodeFaults::run_command() {
    if (!rolls_back_ && random_.one_in(2)) return operator_.trust_disks();
    random_.one_in(2) ? operator_.flush() : operator_.erase();
}

// The operator takes a node that is merely down for lost, and removes it or replaces its disk. The old disk returns.
void NodeFaults::give_up_node() {
    const std::uint32_t node = any_node();
    if (off_.contains(node) || !lose_copies({node})) return;
    const std::chrono::milliseconds absence = a_while(5s, 15s);
    set_power(node, false);
    if (!rolls_back_ || random_.one_in(2)) {
        operator_.remove(node, world_.now() + absence, !rolls_back_);
        return then(absence, [this, node] { set_power(node, true); });
    }
    const auto old_disk = nodes_.machine(node).disk().image();
    nodes_.replace_disk(node, {}, SimNodes::Copy::kOfFiles);
    set_power(node, true);
    then(absence, [this, node, old_disk] {
        if (!lose_copies({node})) return;
        MR_PROBE("endtoend.replaced_disk_returned");
        nodes_.replace_disk(node, *old_disk, SimNodes::Copy::kOfFiles);
    });
}

void NodeFaults::set_power(std::uint32_t node, bool on) {
    world_.network().set_down(nodes_.machine(node).name(), !on);
    if (on) {
        off_.erase(node);
        nodes_.start(node);
    } else {
        off_.insert(node);
        nodes_.kill(node, sim::Death::kPowerCut);
    }
}

}  // namespace millrace::testing
