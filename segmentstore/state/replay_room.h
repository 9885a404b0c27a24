// SPDX-License-Identifier: Apache-2.0
//
// The memory and the requests that all replays of a server share, however many event loops it has. The memory is
// borrowed from the loops' caches. Thread rule: any thread, once the plain members are set. Two loops may pass a limit
// at the same moment, by one request each.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>

#include "common/runtime/clock.h"

namespace millrace::container {

struct ReplayRoom {
    std::size_t cache_bytes = 0;  // of all loops
    // Set if several caches share the room. It must make each of them call DataCache::fit().
    std::function<void()> on_lent_more;

    std::size_t bytes_max() const { return cache_bytes / 2; }
    // Only a stream that would otherwise stand still may go beyond bytes_max(), up to this.
    std::size_t bytes_with_reserve() const { return cache_bytes / 4 * 3; }

    std::atomic<std::size_t> bytes{0};     // unread, or on their way
    std::atomic<std::size_t> lent{0};      // what the caches leave free for them
    std::atomic<std::size_t> requests{0};  // under way
    std::atomic<std::size_t> tracks{0};    // the places at which readers are active
    // Until this time, readers that have stopped must give up their bytes.
    std::atomic<MonotonicTime> short_until{MonotonicTime::min()};
};

}  // namespace millrace::container
