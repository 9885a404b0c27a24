// SPDX-License-Identifier: Apache-2.0
//
// Decides which rounds of a node also survey all containers for its status and its gauges. With hundreds of containers,
// a survey in every round would be a quarter of an idle node's work.
// Thread rule: one executor.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

namespace millrace::server {

class SurveyPace {
public:
    // While nothing changes, one round in `every` surveys; 0 counts as 1.
    explicit SurveyPace(std::uint32_t every) : every_{every} {}

    // Call this once in each round, with View::wakes(). The first round after a change always surveys.
    bool is_due(std::uint64_t wakes) {
        const bool has_changed = std::exchange(wakes_, wakes) != wakes;
        if (!has_changed && ++quiet_rounds_ < every_) return false;
        quiet_rounds_ = 0;
        return true;
    }

private:
    const std::uint32_t every_;
    std::optional<std::uint64_t> wakes_;
    std::uint32_t quiet_rounds_ = 0;  // since the last survey
};

}  // namespace millrace::server
