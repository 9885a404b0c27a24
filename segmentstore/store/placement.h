// SPDX-License-Identifier: Apache-2.0
//
// Chooses the event loop for each container, and for each new connection of a port. Both stay on that loop.
// Thread rule: the main loop, which has the number 0.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "common/telemetry/metrics.h"

namespace millrace::loops {

class Placement {
public:
    // The main loop takes every new connection while it has fewer than `main_connections`.
    Placement(std::size_t loops, std::size_t main_connections);

    std::size_t choose() const;
    void add(std::size_t loop);
    void remove(std::size_t loop);
    // The connections of all loops.
    std::size_t total() const { return total_; }

private:
    const std::size_t main_connections_;
    std::vector<std::size_t> connections_;
    std::vector<telemetry::Gauge*> gauges_;  // empty with only one loop
    std::size_t total_ = 0;
};

// Returns the loop of each container, and gives all loops the same number of them, or one more. If the store runs only
// some containers, their numbers often form a block or have a fixed distance. Such a set spreads over the loops too.
std::vector<std::size_t> place_containers(std::uint32_t containers, std::size_t loops, bool runs_all);

// Registers this room's metrics before their first use.
void describe_metrics();

}  // namespace millrace::loops
