// SPDX-License-Identifier: Apache-2.0
//
// The number of containers. Controllers and segment stores must agree on it, and it is fixed once data exists.
#pragma once

#include "common/base/tunable.h"

namespace millrace {

inline constexpr TunableNumber kContainerCount{.initial = 16, .min = 1, .max = 1024};

}  // namespace millrace
