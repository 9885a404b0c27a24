// SPDX-License-Identifier: Apache-2.0
//
// Spreads the copies of a ledger over zones, and within a zone over hosts. Pure; the thread of `bookies`.
#pragma once

#include <compare>
#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger {

// Measures how unevenly members lie in zones; less is better.
struct Crowding {
    std::size_t most = 1;   // members in the fullest zone
    std::size_t pairs = 0;  // of members that share a zone
    auto operator<=>(const Crowding&) const = default;
};
Crowding crowding_of(const Bookies& bookies, const std::vector<BookieId>& members);

// Picks up to `copies` of the candidates with the least crowding. It prefers the earlier of two equal candidates, and
// takes one in a `shunned` zone only if no other is left.
std::vector<BookieId> spread_over_zones(const Bookies& bookies, const std::vector<BookieId>& candidates,
                                        std::size_t copies, const std::set<std::string>& shunned = {});

}  // namespace millrace::ledger
