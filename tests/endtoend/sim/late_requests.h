// SPDX-License-Identifier: Apache-2.0
//
// A cluster with a client whose changing requests can be held back, lose their reply, or arrive twice. It keeps a copy
// of each such request, which a test can deliver much later.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/streams/stream_admin.h"
#include "tests/endtoend/sim/sim_nodes.h"

namespace millrace::testing {

class LateRequests {
public:
    // What happens to the next changing request. The client always sees a broken connection, and repeats it.
    enum class Fault : std::uint8_t { kNone, kHeld, kReplyLost, kRacesItsRepeat };
    struct Copy {
        std::string kind;  // the call's name, or for kafkaGroups its action
        std::string method;
        std::string body;
    };
    // All that a change could touch, by path.
    using State = std::map<std::string, std::string>;

    explicit LateRequests(std::uint64_t seed);
    ~LateRequests();

    sim::World& world() { return world_; }
    SimNodes& nodes() { return nodes_; }
    client::ClientCore& client() { return *client_; }
    client::StreamAdmin& admin() { return *admin_; }

    void arm(Fault fault) { fault_ = fault; }
    // Returns the changing requests since the last call.
    std::vector<Copy> take_copies() { return std::exchange(copies_, {}); }
    // Sends the copy to any controller, and waits for what it may have begun.
    void deliver(const Copy& copy);
    // Waits for all requests and workflows.
    void settle();
    // Includes the Kafka group "q" of these scopes.
    State state(const std::vector<std::string>& scopes);
    // Names a part of `after` that a request has changed, or returns "".
    static std::string difference(const State& before, const State& after);
    // The values of Copy::kind that need a ticket.
    static std::set<std::string> all_kinds();

private:
    class Line;
    class Lines;

    Task<void> send(Copy copy);

    sim::World world_;
    SimNodes nodes_;
    sim::Node& host_ = world_.add_node("client");
    sim::SimRpc rpc_{world_, host_};
    std::unique_ptr<rpc::Rpc> lines_;
    std::optional<client::ClientCore> client_;
    std::optional<client::StreamAdmin> admin_;
    Fault fault_ = Fault::kNone;
    std::vector<Copy> copies_;
    int racing_ = 0;
};

// Makes random changes through LateRequests, while it deletes objects and creates them again under the same names.
// The checker demands that a call succeeds if it has taken effect, and that no copy of it has an effect afterwards.
struct LateOutcome {
    std::vector<std::string> violations;
    std::set<std::string> delivered;  // the kinds of the late copies
    std::set<std::string> harmful;    // those that had an effect
};
LateOutcome run_late_workload(std::uint64_t seed);

}  // namespace millrace::testing
