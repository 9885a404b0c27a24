// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/server_addresses.h"

#include <netdb.h>

#include <algorithm>
#include <set>
#include <utility>

namespace millrace::metadata {

namespace {

// Longer than the system's resolver needs to give up on three dead name servers.
constexpr std::chrono::seconds kLookUpLimit{60};

// ZooKeeper's client drops the addresses of a family that the machine lacks, with this same call. It never blocks.
bool client_accepts(const std::string& address) {
    addrinfo hints{};
    hints.ai_flags = AI_ADDRCONFIG | AI_NUMERICHOST;
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    if (::getaddrinfo(address.c_str(), nullptr, &hints, &found) != 0) return false;
    ::freeaddrinfo(found);
    return true;
}

}  // namespace

struct ServerAddresses::State {
    struct Name {
        bool followed = false;
        bool answered = false;
        std::string error;
    };

    Runtime runtime;
    const std::vector<Endpoint> servers;
    const std::shared_ptr<KnownAddresses> known;
    const std::function<void()> answered;
    std::map<std::string, Name> names{};
    bool running = false;
};

ServerAddresses::ServerAddresses(Runtime runtime, std::vector<Endpoint> servers, std::shared_ptr<KnownAddresses> known,
                                 std::function<void()> answered)
    : state_{std::make_shared<State>(State{runtime, std::move(servers), std::move(known), std::move(answered)})} {
    for (const Endpoint& server : state_->servers) state_->names.try_emplace(server.host);
}

void ServerAddresses::start() {
    state_->running = true;
    for (auto& [host, name] : state_->names) {
        if (std::exchange(name.followed, true)) continue;
        spawn(state_->runtime.executor, [state = state_, host = host] { return follow(state, host); });
    }
}

void ServerAddresses::stop() { state_->running = false; }

Task<void> ServerAddresses::follow(std::shared_ptr<State> state, std::string host) {
    State::Name& name = state->names.at(host);
    Clock& clock = state->runtime.clock;
    while (state->running) {
        auto found = co_await state->runtime.network.resolve(host, Deadline::after(clock, kLookUpLimit));
        name.answered = true;
        name.error = found ? "" : found.error().detail();
        if (found) {
            std::erase_if(*found, std::not_fn(client_accepts));
            if (found->empty()) name.error = "this machine has no address of the same family as '" + host + "'";
        }
        if (name.error.empty()) (*state->known)[host] = std::move(*found);
        if (!state->running) break;
        state->answered();
        co_await sleep_for(clock, kPause);
    }
    name.followed = false;
}

bool ServerAddresses::is_complete() const {
    return std::ranges::all_of(state_->names, [](const auto& one) { return one.second.answered; });
}

std::string ServerAddresses::list() const {
    std::set<std::string> entries;
    for (const Endpoint& server : state_->servers) {
        const auto known = state_->known->find(server.host);
        if (known == state_->known->end()) continue;
        // The client splits at the last colon and does not accept brackets.
        for (const std::string& address : known->second) entries.insert(address + ":" + std::to_string(server.port));
    }
    std::string list;
    for (const std::string& entry : entries) list += (list.empty() ? "" : ",") + entry;
    // The client advances by two entries after each failure (ZOOKEEPER-2466), so it visits half of an even number.
    if (!entries.empty() && entries.size() % 2 == 0) list += "," + *entries.begin();
    return list;
}

std::string ServerAddresses::trouble() const {
    for (const auto& [host, name] : state_->names) {
        if (!name.answered) return "the look-up of '" + host + "' has no answer yet";
        if (!name.error.empty()) return name.error;
    }
    return "";
}

}  // namespace millrace::metadata
