// SPDX-License-Identifier: Apache-2.0
//
// The main loop's copy of the status of the containers that run on other loops. The copy shows a request to serve or to
// close at once, and no report that the container's loop made before that request can undo it.
// Thread rule: see the methods. Lifetime: outlives the work that report() posts.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "common/model/ids.h"
#include "common/runtime/executor.h"
#include "segmentstore/store/container_status.h"

namespace millrace::segmentstore {

class FarStatuses {
public:
    // `changed` runs on the main loop, and may be empty.
    FarStatuses(Executor main, std::uint32_t containers, std::function<void()> changed)
        : main_{std::move(main)}, changed_{std::move(changed)}, copies_(containers), reported_(containers) {}

    // Call these on the main loop.
    const ContainerStatus& of(ContainerId id) const { return copies_[id.number()].status; }
    // Anticipates ContainerHost::serve().
    void request(ContainerId id, bool here) {
        auto& [status, requests] = copies_[id.number()];
        ++requests;
        if (std::exchange(status.wanted, here) != here) status.failing = false;
        status.halted = false;
    }

    // Call these on the container's loop. Each request gets one answer.
    void answer(ContainerId id, const ContainerStatus& status) {
        ++reported_[id.number()].requests;
        send(id, status);
    }
    void report(ContainerId id, const ContainerStatus& status) {
        if (status != reported_[id.number()].status) send(id, status);
    }

private:
    struct Known {
        ContainerStatus status;
        std::uint64_t requests = 0;
    };

    void send(ContainerId id, const ContainerStatus& status) {
        reported_[id.number()].status = status;
        post(main_, [this, id, reported = reported_[id.number()]] {
            Known& copy = copies_[id.number()];
            if (reported.requests != copy.requests) return;
            // A busy container reports a new time each second, which is no reason to wake anybody.
            copy.status.waiting_since = reported.status.waiting_since;
            if (std::exchange(copy.status, reported.status) != reported.status && changed_) changed_();
        });
    }

    const Executor main_;
    const std::function<void()> changed_;
    std::vector<Known> copies_;
    std::vector<Known> reported_;  // each element belongs to its container's loop
};

}  // namespace millrace::segmentstore
