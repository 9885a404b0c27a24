// SPDX-License-Identifier: Apache-2.0
//
// A zone is a group of nodes that may fail together (docs/operate/zones.md). This file checks the names of zones, and
// tells operators how safe a cluster is against the loss of one. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/cluster/status.h"

namespace millrace::cluster {

// Accepts every value of a Kubernetes label, also the empty one, which means no zone. kInvalidArgument.
Result<void> check_zone(std::string_view name);

struct Zone {
    std::string name;
    std::uint32_t nodes = 0;  // those that run
    std::uint32_t containers = 0;
    bool operator==(const Zone&) const = default;
};
// In the order of their names. The list includes a zone whose nodes are all gone.
std::vector<Zone> zones_of(const Status& status);

// Explains why the loss of a zone could do harm. A cluster without zones has no warnings.
std::vector<std::string> zone_warnings(const Status& status);

}  // namespace millrace::cluster
