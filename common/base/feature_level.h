// SPDX-License-Identifier: Apache-2.0
//
// The feature levels, and what each one allows. A cluster uses only the features of its level, so that nodes of two
// versions can serve together. A new cluster and a standalone server have the newest level; `millrace cluster
// finish-upgrade` raises that of an older cluster. docs/operate/upgrade.md describes the features for operators.
#pragma once

#include <cstdint>
#include <functional>

namespace millrace {

inline constexpr std::uint32_t kFirstLevel = 1;
// Built-in bookies, drained nodes and pinned containers.
inline constexpr std::uint32_t kSecondLevel = 2;
// Compaction of long-term storage (snapshot 3), and metadata that does not grow with a stream's age.
inline constexpr std::uint32_t kThirdLevel = 3;
// Checks of long-term storage on request, and the removal of unknown objects.
inline constexpr std::uint32_t kFourthLevel = 4;
inline constexpr std::uint32_t kNewestLevel = kFourthLevel;

// Returns the level in force, which may rise at any time.
using FeatureLevel = std::function<std::uint32_t()>;

}  // namespace millrace
