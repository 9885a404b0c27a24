// SPDX-License-Identifier: Apache-2.0
//
// Records the logs of all containers of a simulated cluster, and replays each from its first entry (log_history.h).
// Thread rule: the world's thread. Lifetime: outlives the stores that it watches.
#pragma once

#include "segmentstore/container/testing/log_history.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::testing {

class WholeLogs {
public:
    void watch(segmentstore::SegmentStoreOptions& options) {
        options.watch_log = [this](ContainerId id, log::DurableLog& log) -> log::DurableLog& {
            return histories_[id].record(log);
        };
    }

    // `store_of` returns the container's store if that has one loop, or else null. The replay must then also arrive at
    // the state of a resting container.
    std::string problem(sim::World& world, const std::function<segmentstore::SegmentStore*(ContainerId)>& store_of) {
        for (const auto& [id, history] : histories_) {
            segmentstore::SegmentStore* const store = store_of(id);
            const container::Container* live = store != nullptr ? store->directory().find(id).get() : nullptr;
            if (live != nullptr && !live->committed(live->admitted())) live = nullptr;
            if (const std::string found = history.replay_problem(world, id, live); !found.empty())
                return "container " + to_string(id) + ": " + found;
        }
        return "";
    }

private:
    std::map<ContainerId, container::LogHistory> histories_;
};

}  // namespace millrace::testing
