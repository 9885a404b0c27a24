// SPDX-License-Identifier: Apache-2.0
//
// The feature levels at which a cluster runs. A new cluster has the newest one, `millrace cluster finish-upgrade`
// raises an older cluster to it, and a starting node raises any level below the oldest (migrations.h). Every release
// changes these numbers, so include this header only in sources. docs/operate/upgrade.md lists the features.
#pragma once

#include <cstdint>

namespace millrace {

inline constexpr std::uint32_t kOldestLevel = 6;
inline constexpr std::uint32_t kNewestLevel = 7;

}  // namespace millrace
