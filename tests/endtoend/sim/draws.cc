// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/draws.h"

namespace millrace::testing {

std::chrono::milliseconds random_ms(Random& random, std::uint64_t low, std::uint64_t high) {
    return std::chrono::milliseconds{random.between(low, high + 1)};
}

sim::FaultPlan draw_plan(Random& random, const std::optional<sim::FaultPlan>& given, int stretch) {
    sim::FaultPlan plan = given ? *given : sim::FaultPlan::draw(random);
    plan.pause_max = std::chrono::milliseconds{random.between(100, 2000)};
    plan.lasts_max *= stretch * stretch;
    return plan;
}

bool plan_fails_disks(const sim::FaultPlan& plan) {
    return plan.has(sim::Fault::kDiskErrors) || plan.has(sim::Fault::kDiskFull);
}

SimNodes::Options draw_nodes(Random& random, std::uint64_t seed, bool only_built_in_bookies) {
    SimNodes::Options options;
    options.machines.resize(random.one_in(2) ? 3 : random.between(4, 6));
    if (random.one_in(3)) {
        options.zones = random.one_in(3) ? 2 : 3;
        options.machines.resize(random.between(3, 7));
    }
    options.containers = static_cast<std::uint32_t>(random.between(1, 7));
    options.rebalance_after = std::chrono::seconds{random.between(1, 20)};
    options.tiering_window_bytes = 64u * 1024 << random.between(0, 6);
    options.ledger_bytes_max = 16u * 1024 << random.between(0, 8);
    options.checks_promises = true;
    options.guards_storage = true;
    if (seed % 2 == 0) options.bookie.store.gather_max = bookie::BookieOptions::kGatherMax.initial;
    options.log = cluster::LogKind::kBuiltIn;
    if (!only_built_in_bookies && random.one_in(2)) {
        options.log = static_cast<cluster::LogKind>(random.between(0, 3));
        options.changes_log = random.one_in(2);
    }
    return options;
}

void draw_faults(Random& random, sim::RpcFaults& faults) {
    const auto chance = [&random]() -> std::uint32_t {
        return random.one_in(2) ? static_cast<std::uint32_t>(random.between(3, 30)) : 0;
    };
    faults.lose_request_one_in = chance();
    faults.lose_reply_one_in = chance();
    faults.late_request_one_in = chance();
    faults.late_reply_one_in = chance();
    faults.run_twice_one_in = chance();
    faults.double_reply_one_in = chance();
}

void draw_faults(Random& random, ReplyFaults& faults) {
    const auto chance = [&random](std::uint64_t least, std::uint64_t most) -> std::uint32_t {
        return random.one_in(2) ? static_cast<std::uint32_t>(random.between(least, most)) : 0;
    };
    faults.lose_one_in = chance(10, 300);
    faults.late_one_in = chance(10, 300);
    faults.late_max = random_ms(random, 10, 3000);
    faults.double_one_in = chance(5, 100);
}

}  // namespace millrace::testing
