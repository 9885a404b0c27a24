// SPDX-License-Identifier: Apache-2.0
#include "client/group/leases.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace millrace::client::group {

namespace {

// A reader's name cannot contain '#'.
constexpr std::string_view kLeaseInfix = "#lease.";
constexpr std::int64_t kHeartbeatValues = 1000;
// After an outage, a live reader may still be backing off.
constexpr Millis kReconnectGrace{2'000};

std::optional<Lease> parse_lease(const std::string& key) {
    const std::size_t infix = key.find(kLeaseInfix);
    if (infix == std::string::npos) return std::nullopt;
    const char* const end = key.data() + key.size();
    std::int64_t takeover = 0;
    std::uint64_t session = 0;
    const char* const dot = std::from_chars(key.data() + infix + kLeaseInfix.size(), end, takeover).ptr;
    if (dot != end) std::from_chars(dot + 1, end, session);
    Lease lease{key.substr(0, infix), Millis{takeover}, session};
    if (lease.key != key || lease.takeover < kTakeoverMin || lease.takeover > kTakeoverMax) return std::nullopt;
    return lease;
}

}  // namespace

Lease::Lease(std::string reader_in, Millis takeover_in, std::uint64_t session)
    : reader{std::move(reader_in)},
      takeover{takeover_in},
      key{reader + std::string{kLeaseInfix} + std::to_string(takeover.count()) + "." + std::to_string(session)} {}

bool Lease::holds(const State& state) const {
    return state.assigned.contains(reader) && state.distances.contains(key) && state.distances.contains(reader) &&
           state.distances.at(key) == state.distances.at(reader);
}

std::vector<Lease> all_leases(const State& state) {
    std::vector<Lease> leases;
    for (const auto& [key, value] : state.distances) {
        if (auto lease = parse_lease(key)) leases.push_back(std::move(*lease));
    }
    return leases;
}

std::set<std::string> leased_readers(const State& state) {
    std::set<std::string> readers;
    for (const Lease& lease : all_leases(state)) {
        if (lease.holds(state)) readers.insert(lease.reader);
    }
    return readers;
}

void add_heartbeat(const State& state, const Lease& lease, const Offsets& progress, Updates& updates) {
    // Java weighs a reader's segments by its distance. A value close to theirs makes Java readers balance by count.
    std::int64_t base = kDistanceMin;
    const std::set<std::string> leased = leased_readers(state);
    for (const auto& [reader, distance] : state.distances) {
        if (!state.assigned.contains(reader) || leased.contains(reader) || distance == kDistanceUnknown) continue;
        base = std::max(base, (std::max(distance, base) / kHeartbeatValues - 1) * kHeartbeatValues);
    }
    // The last three digits cycle from 1 to 999, so the value never equals that of an idle Java reader.
    const std::int64_t previous = state.distances.contains(lease.key) ? state.distances.at(lease.key) : 0;
    const std::int64_t value = base + previous % kHeartbeatValues % (kHeartbeatValues - 1) + 1;
    SetDistance own{lease.reader, value, progress};
    for (const auto& [segment, offset] : progress) own.ranges[segment] = state.range_of(segment);
    updates.emplace_back(std::move(own));
    updates.emplace_back(SetDistance{lease.key, value});
}

void add_removal(const State& state, const std::string& reader, Updates& updates) {
    updates.emplace_back(RemoveReader{reader});
    for (const Lease& lease : all_leases(state)) {
        if (lease.reader == reader) updates.emplace_back(RemoveReader{lease.key});
    }
}

void FailureDetector::observe(const State& state, Millis now) {
    std::erase_if(watched_, [&](const auto& entry) {
        return !entry.second.lease.holds(state) || state.distances.at(entry.first) != entry.second.value;
    });
    for (const Lease& lease : all_leases(state)) {
        if (lease.holds(state)) watched_.emplace(lease.key, Watched{lease, state.distances.at(lease.key), now});
    }
}

void FailureDetector::log_works(Millis now) {
    for (auto& [key, watched] : watched_) {
        const Millis gap = now - std::exchange(watched.counted_until, now);
        if (gap > watched.lease.takeover / 2) {
            watched.silence = -kReconnectGrace;
        } else {
            watched.silence += std::min(gap, 2 * watched.lease.heartbeat_interval());
        }
    }
}

Millis FailureDetector::interval() const {
    Millis shortest = kTakeoverMax;
    for (const auto& [key, watched] : watched_) shortest = std::min(shortest, watched.lease.heartbeat_interval());
    return shortest;
}

std::vector<std::string> FailureDetector::dead_readers() const {
    std::vector<std::string> dead;
    for (const auto& [key, watched] : watched_) {
        if (watched.silence >= watched.lease.evict_after()) dead.push_back(watched.lease.reader);
    }
    return dead;
}

}  // namespace millrace::client::group
