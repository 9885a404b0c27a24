// SPDX-License-Identifier: Apache-2.0
//
// Test coverage: counts the crashes and takeovers after each tiering step.
#pragma once

#include <array>
#include <cstdint>

#include "segmentstore/container/container.h"

namespace millrace::container {

struct TieringGaps {
    static constexpr std::size_t kSteps = 8;  // the number of TieringStep values

    // Indexed by the last completed step.
    std::array<std::uint64_t, kSteps> crashed{};
    std::array<std::uint64_t, kSteps> replaced{};

    // Also fires a probe, so call it within a step of a simulated world.
    void note_crash(TieringStep after);
    void note_replacement(TieringStep after);
    TieringGaps& operator+=(const TieringGaps& other);
};

}  // namespace millrace::container
