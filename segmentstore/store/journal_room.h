// SPDX-License-Identifier: Apache-2.0
//
// A copy of how much room the journal has, which the containers of all loops can read. The journal's loop refreshes it
// before it completes any append, so a loop never sees its credits return while the room seems unchanged.
#pragma once

#include <atomic>
#include <cstdint>

#include "segmentstore/log/journal/journal.h"

namespace millrace::segmentstore {

struct JournalRoom {
    // Call this on the journal's loop.
    void refresh(const log::Journal& journal) {
        to_limit.store(journal.room(), std::memory_order_relaxed);
        in_hand.store(journal.room_in_hand(), std::memory_order_relaxed);
        reserve.store(journal.reserve_in_hand(), std::memory_order_relaxed);
        has_failed.store(journal.stats().failed, std::memory_order_relaxed);
    }

    // See the methods of log::Journal that refresh() calls.
    std::atomic<std::uint64_t> to_limit{0};
    std::atomic<std::uint64_t> in_hand{0};
    std::atomic<std::uint64_t> reserve{0};
    std::atomic<bool> has_failed{false};
};

}  // namespace millrace::segmentstore
