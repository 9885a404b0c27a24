// SPDX-License-Identifier: Apache-2.0
//
// Decides for which streams the stores' load reports are complete. Such a stream has not grown unless a report named
// it. Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include "common/load/load_report.h"
#include "common/runtime/clock.h"
#include "common/runtime/mutant.h"

namespace millrace::controller::retention {

class Coverage {
public:
    // Stores report once a second.
    static constexpr std::chrono::seconds kSilence{5};

    explicit Coverage(std::uint32_t containers) : latest_(containers) {}

    void note(const cluster::LoadReport& report, MonotonicTime now) {
        for (const ContainerId container : report.containers) {
            if (container.number() >= latest_.size()) continue;
            const Latest before = std::exchange(latest_[container.number()], {report.sequence, report.groups, now});
            const bool follows = report.sequence == before.sequence + 1 || MR_MUTANT("retention.ignore_lost_reports");
            covered_ &= follows ? before.groups : 0;
        }
    }

    // Returns a bit for each group of names that every container's reports have covered since the last call.
    std::uint64_t take(MonotonicTime now) {
        std::uint64_t covered = latest_.empty() ? 0 : std::exchange(covered_, ~std::uint64_t{0});
        for (const Latest& one : latest_) covered &= now - one.at <= kSilence ? one.groups : 0;
        return covered;
    }

private:
    struct Latest {
        std::uint64_t sequence = 0;
        std::uint64_t groups = 0;
        MonotonicTime at{};
    };

    std::vector<Latest> latest_;  // by container
    std::uint64_t covered_ = 0;
};

}  // namespace millrace::controller::retention
