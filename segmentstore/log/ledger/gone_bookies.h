// SPDX-License-Identifier: Apache-2.0
//
// Bounds a process's maps of bookies, which would otherwise keep every name that the cluster has ever used. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <optional>

#include "common/runtime/clock.h"

namespace millrace::ledger {

inline constexpr std::size_t kGoneBookiesMax = 256;

// Keeps the kGoneBookiesMax entries that went last. `gone_since` returns nothing for a value that is still in use.
template <class Map, class GoneSince>
void forget_oldest_gone(Map& bookies, GoneSince gone_since) {
    if (bookies.size() <= kGoneBookiesMax) return;
    std::multimap<MonotonicTime, typename Map::iterator> gone;
    for (auto one = bookies.begin(); one != bookies.end(); ++one) {
        if (const std::optional<MonotonicTime> since = gone_since(one->second)) gone.emplace(*since, one);
    }
    for (auto oldest = gone.begin(); gone.size() > kGoneBookiesMax; oldest = gone.erase(oldest)) {
        bookies.erase(oldest->second);
    }
}

}  // namespace millrace::ledger
