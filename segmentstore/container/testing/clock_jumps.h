// SPDX-License-Identifier: Apache-2.0
//
// For workloads: a machine's wall clock jumps by days or years, in either direction.
#pragma once

#include <chrono>

#include "common/sim/world.h"

namespace millrace::container {

inline void jump_far(sim::Node& node, Random& random) {
    const std::chrono::days by{static_cast<std::int64_t>(random.between(1, random.one_in(2) ? 7 : 3650))};
    // Linux refuses a time before 1970.
    const bool goes_back = random.one_in(2) && node.runtime().clock.wall_now().time_since_epoch() > 2 * by;
    node.jump_wall_clock(goes_back ? -by : by);
}

}  // namespace millrace::container
