// SPDX-License-Identifier: Apache-2.0
//
// The choices that a seed makes for a workload: the cluster and its faults. A change in the order of the draws changes
// the history of every seed.
#pragma once

#include <chrono>
#include <optional>

#include "tests/endtoend/sim/sim_nodes.h"

namespace millrace::testing {

// Both bounds are included.
std::chrono::milliseconds random_ms(Random& random, std::uint64_t low, std::uint64_t high);
// Faults last the square of `stretch` times as long as usual.
sim::FaultPlan draw_plan(Random& random, const std::optional<sim::FaultPlan>& given, int stretch);
bool plan_fails_disks(const sim::FaultPlan& plan);
SimNodes::Options draw_nodes(Random& random, std::uint64_t seed, bool only_built_in_bookies);
void draw_faults(Random& random, sim::RpcFaults& faults);
void draw_faults(Random& random, ReplyFaults& faults);

}  // namespace millrace::testing
