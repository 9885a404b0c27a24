// SPDX-License-Identifier: Apache-2.0
//
// Keeps this node's registration in ZooKeeper, and registers again when a session has ended. The registration ends with
// the last session. A node that was evicted although it lives registers again too, and reports the mistake.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; the view outlives it.
#pragma once

#include <string>
#include <vector>

#include "common/cluster/view.h"

namespace millrace::cluster {

class Membership {
public:
    Membership(Runtime runtime, View& view, Registration mine);

    // Other nodes see the change a moment later.
    void update(Registration mine);
    // Removes the registration in the background, for good.
    void withdraw();
    bool is_published() const;
    // Describes the conflict if another process holds this node's id; otherwise empty.
    std::string conflict() const;
    // Counts all evictions that this process has survived.
    std::uint64_t evictions() const { return evictions_; }

    Task<void> close();

private:
    Task<void> keep();
    void count_evictions();
    // The change that makes ZooKeeper agree with `mine_`; empty when there is nothing to do now.
    std::vector<metadata::Operation> next_change() const;

    const Runtime runtime_;
    View& view_;
    Registration mine_;
    bool was_registered_ = false;
    metadata::SessionId registered_in_;  // 0 once that registration has ended
    std::uint64_t evictions_ = 0;
    MonotonicTime forgive_at_;
    bool withdrawn_ = false;
    Gate gate_;
};

}  // namespace millrace::cluster
