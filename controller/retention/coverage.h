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
    // A store without load may report only every five seconds. A slower pace allows a longer silence.
    static constexpr std::chrono::seconds kSilence{10};

    explicit Coverage(std::uint32_t containers) : latest_(containers) {}

    void note(const cluster::LoadReport& report, MonotonicTime now) {
        for (const ContainerId container : report.containers) {
            if (container.number() >= latest_.size()) continue;
            const Latest before = std::exchange(latest_[container.number()],
                                                {report.sequence, report.groups, now + report.pace * kSilence});
            const bool follows = report.sequence == before.sequence + 1 || MR_MUTANT("retention.ignore_lost_reports");
            covered_ &= follows ? before.groups : cluster::NameGroups{};
        }
    }

    // Returns a bit for each group of names that every container's reports have covered since the last call.
    cluster::NameGroups take(MonotonicTime now) {
        cluster::NameGroups covered =
            latest_.empty() ? cluster::NameGroups{} : std::exchange(covered_, ~cluster::NameGroups{});
        for (const Latest& one : latest_) covered &= now <= one.good_until ? one.groups : cluster::NameGroups{};
        return covered;
    }

private:
    struct Latest {
        std::uint64_t sequence = 0;
        cluster::NameGroups groups{};
        MonotonicTime good_until{};
    };

    std::vector<Latest> latest_;  // by container
    cluster::NameGroups covered_;
};

}  // namespace millrace::controller::retention
