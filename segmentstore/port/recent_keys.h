// SPDX-License-Identifier: Apache-2.0
//
// Counts how often keys have occurred lately, in fixed memory. A key may displace another, whose count then restarts.
// Any thread.
#pragma once

#include <cstddef>
#include <functional>
#include <string_view>
#include <vector>

#include "common/base/mutex.h"

namespace millrace::segmentstore {

class RecentKeys {
public:
    // Returns the new count.
    std::size_t add(std::string_view key) {
        const MutexLock lock{mutex_};
        slots_.resize(kSlots);
        const std::size_t hash = std::hash<std::string_view>{}(key);
        Slot& slot = slots_[hash % kSlots];
        if (slot.hash != hash) slot = {hash, 0};
        return ++slot.count;
    }
    bool contains(std::string_view key) const {
        const std::size_t hash = std::hash<std::string_view>{}(key);
        const MutexLock lock{mutex_};
        return !slots_.empty() && slots_[hash % kSlots].hash == hash;
    }

private:
    static constexpr std::size_t kSlots = 16 * 1024;
    struct Slot {
        std::size_t hash = 0;
        std::size_t count = 0;
    };
    mutable Mutex mutex_;
    std::vector<Slot> slots_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::segmentstore
