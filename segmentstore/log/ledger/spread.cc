// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/spread.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::ledger {
namespace {

std::string zone_for_spread(const Bookies& bookies, const BookieId& bookie) {
    return MR_MUTANT("ledger.zones_ignored") ? "" : bookies.zone_of(bookie);
}

}  // namespace

Crowding crowding_of(const Bookies& bookies, const std::vector<BookieId>& members) {
    Crowding crowding;
    std::map<std::string, std::size_t> by_zone;
    for (const BookieId& member : members) {
        std::string zone = zone_for_spread(bookies, member);
        if (zone.empty()) continue;
        std::size_t& count = by_zone[std::move(zone)];
        crowding.pairs += count++;
        crowding.most = std::max(crowding.most, count);
    }
    return crowding;
}

std::vector<BookieId> spread_over_zones(const Bookies& bookies, const std::vector<BookieId>& candidates,
                                        std::size_t copies, const std::set<std::string>& shunned) {
    struct Candidate {
        BookieId id;
        std::string zone;
        std::string host;
        std::size_t members_in_zone = 0;
        std::size_t members_on_host = 0;
    };
    std::vector<Candidate> left;
    left.reserve(candidates.size());
    for (const BookieId& id : candidates) {
        left.push_back({id, zone_for_spread(bookies, id), bookies.host_of(id)});
    }
    std::vector<BookieId> members;
    while (!left.empty() && members.size() < copies) {
        const auto best = std::ranges::min_element(left, {}, [&](const Candidate& one) {
            return std::tuple{shunned.contains(one.zone), one.members_in_zone, one.members_on_host};
        });
        Candidate chosen = std::move(*best);
        left.erase(best);
        for (Candidate& other : left) {
            other.members_in_zone += !chosen.zone.empty() && other.zone == chosen.zone;
            other.members_on_host += other.host == chosen.host;
        }
        members.push_back(std::move(chosen.id));
    }
    return members;
}

}  // namespace millrace::ledger
