// SPDX-License-Identifier: Apache-2.0
//
// A cluster uses only the features of its level, so that nodes of two versions can serve together. Declare each
// Feature beside the code that tests it. Much of the build includes this header, so the numbers of the levels are in
// common/cluster/levels.h.
#pragma once

#include <cstdint>
#include <functional>

namespace millrace {

// A record, frame or rule that the nodes of an older version would not understand.
struct Feature {
    std::uint32_t level = 0;  // the first level that allows it
};

constexpr bool allows(std::uint32_t level, Feature feature) { return level >= feature.level; }

// Returns the level in force, which may rise at any time.
using FeatureLevel = std::function<std::uint32_t()>;

// The FeatureLevel of a server that has no other nodes beside it.
constexpr std::uint32_t all_features() { return UINT32_MAX; }

}  // namespace millrace
