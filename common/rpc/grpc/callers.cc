// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/callers.h"

#include <algorithm>
#include <string_view>
#include <tuple>
#include <unordered_map>

#include "common/telemetry/log.h"

namespace millrace::rpc {

CallerLimits CallerLimits::within(std::size_t descriptors) {
    CallerLimits limits;
    limits.connections = std::clamp<std::size_t>(descriptors / 3, 4, limits.connections);
    return limits;
}

void Callers::logged_in(const std::string& peer, std::string_view user) {
    const auto found = std::ranges::find_if(strangers_, [&](const auto& one) { return one.second.peer == peer; });
    if (found == strangers_.end()) return;
    Connection& connection = users_.insert(take_stranger(found)).position->second;
    connection.turn = ++turns_;
    connection.user = user;
}

void Callers::add(const std::string& name, std::string peer, MonotonicTime now, std::function<void()> end) {
    const bool full = strangers_.size() + users_.size() >= limits_.connections;
    // On a full server strangers keep a few places, because otherwise each newcomer would end the one before it.
    const std::size_t kept = std::min(limits_.strangers / 4, limits_.connections / 16);
    if (full && !users_.empty() && strangers_.size() <= kept) {
        evict_user();
    } else if (!strangers_.empty() && (full || strangers_.size() >= limits_.strangers)) {
        evict_stranger([](const Connection&) { return std::size_t{1}; });
    }
    std::string network = network_of_ ? network_of_(peer) : peer.substr(0, peer.rfind(':'));
    strangers_.emplace(name, Connection{std::move(peer), std::move(network), now, std::move(end), ++turns_});
}

void Callers::remove(const std::string& name) {
    if (const auto found = strangers_.find(name); found != strangers_.end()) take_stranger(found);
    users_.erase(name);
}

void Callers::count_call(const std::string& name) {
    if (const auto user = users_.find(name); user != users_.end()) user->second.turn = ++turns_;
    const auto found = strangers_.find(name);
    if (found == strangers_.end()) return;
    ++found->second.calls;
    if (++stranger_calls_ > limits_.stranger_calls) evict_stranger(&Connection::calls);
}

void Callers::count_bytes(const std::string& name, std::size_t bytes) {
    const auto found = strangers_.find(name);
    if (found == strangers_.end()) return;
    found->second.bytes += bytes;
    stranger_bytes_ += bytes;
    while (stranger_bytes_ > limits_.stranger_bytes) evict_stranger(&Connection::bytes);
}

void Callers::end_late_strangers(MonotonicTime now) {
    for (auto next = strangers_.begin(); next != strangers_.end();) {
        const auto one = next++;
        if (now >= one->second.opened + limits_.login_time) take_stranger(one).mapped().end();
    }
}

Callers::Connections::node_type Callers::take_stranger(Connections::iterator stranger) {
    stranger_calls_ -= stranger->second.calls;
    stranger_bytes_ -= stranger->second.bytes;
    return strangers_.extract(stranger);
}

// Ends the heaviest connection of the heaviest network, and among equals the oldest.
void Callers::evict_stranger(const std::function<std::size_t(const Connection&)>& weight) {
    std::unordered_map<std::string_view, std::size_t> totals;
    for (const auto& [name, one] : strangers_) totals[one.network] += weight(one);
    const auto heaviest = std::ranges::max_element(strangers_, {}, [&](const auto& entry) {
        const Connection& one = entry.second;
        return std::tuple{totals[one.network], weight(one), turns_ - one.turn};
    });
    MR_LOG_WARN("the controller is at a limit for callers that have not logged in, and closes a connection",
                {"peer", heaviest->second.peer});
    take_stranger(heaviest).mapped().end();
}

// Ends the quietest connection of the user that has the most. Nodes come last.
void Callers::evict_user() {
    std::unordered_map<std::string_view, std::size_t> totals;
    for (const auto& [name, one] : users_) totals[one.user] += one.user.empty() ? 0 : 1;
    const auto victim = std::ranges::max_element(users_, {}, [&](const auto& entry) {
        return std::tuple{totals[entry.second.user], turns_ - entry.second.turn};
    });
    MR_LOG_WARN("the controller has too many connections, and closes one; raise the limit on open files",
                {"user", victim->second.user}, {"peer", victim->second.peer}, {"limit", limits_.connections});
    users_.extract(victim).mapped().end();
}

}  // namespace millrace::rpc
