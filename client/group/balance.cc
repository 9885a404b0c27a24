// SPDX-License-Identifier: Apache-2.0
#include "client/group/balance.h"

#include <algorithm>
#include <tuple>

namespace millrace::client::group {

namespace {

// Stalled readers keep what they hold, and get no share.
std::map<std::string, std::size_t> shares_of(const State& state, const std::set<std::string>& stalled) {
    const std::set<std::string> leased = leased_readers(state);
    // C++ readers win ties, because a Java reader would release the odd segment again.
    std::vector<std::tuple<std::size_t, bool, std::string>> ranking;
    std::size_t segments = state.unassigned.size();
    for (const auto& [reader, held] : state.assigned) {
        if (stalled.contains(reader)) continue;
        ranking.emplace_back(held.size(), leased.contains(reader), reader);
        segments += held.size();
    }
    std::sort(ranking.rbegin(), ranking.rend());
    std::map<std::string, std::size_t> shares;
    for (std::size_t rank = 0; rank < ranking.size(); ++rank) {
        shares[std::get<std::string>(ranking[rank])] =
            segments / ranking.size() + (rank < segments % ranking.size() ? 1 : 0);
    }
    return shares;
}

}  // namespace

bool java_reader_needs_checkpoint(const State& state) {
    const std::set<std::string> leased = leased_readers(state);
    const auto finished = [&](const auto& held) {
        return state.last_read.contains(held.first) && state.last_read.at(held.first) < 0;
    };
    return std::ranges::any_of(shares_of(state, {}), [&](const auto& share) {
        const Offsets& held = state.assigned.at(share.first);
        return !leased.contains(share.first) && (held.size() > share.second || std::ranges::any_of(held, finished));
    });
}

std::size_t Balancer::target(const State& state, const std::string& reader, Millis now) {
    const auto distance = [&](const std::string& other) {
        return state.distances.contains(other) ? state.distances.at(other) : 0;
    };
    // A Java reader polls the state, and then waits up to a second for each reader before it acquires a segment.
    const Millis max_wait = std::min(Millis{state.config.refresh_interval_ms}, kTakeoverMax) +
                            std::chrono::seconds{state.assigned.size() + 10};
    std::erase_if(offers_, [&](const auto& entry) {
        const auto& [other, seen] = entry;
        if (!state.assigned.contains(other) || state.assigned.at(other).size() != seen.held ||
            distance(other) != seen.distance)
            return true;
        // A Java reader that has read nothing shows no sign of life, so offer it segments again from time to time.
        return seen.stalled ? now - seen.since > 20 * max_wait : state.unassigned.empty();
    });
    if (!state.unassigned.empty()) {
        const std::set<std::string> leased = leased_readers(state);
        for (const auto& [other, held] : state.assigned) {
            if (!leased.contains(other) && other != reader)
                offers_.emplace(other, Offer{held.size(), distance(other), now});
        }
    }
    std::set<std::string> stalled;
    for (auto& [other, seen] : offers_) {
        seen.stalled = now - seen.since >= max_wait;
        if (seen.stalled) stalled.insert(other);
    }
    return shares_of(state, stalled).at(reader);
}

}  // namespace millrace::client::group
