// SPDX-License-Identifier: Apache-2.0
//
// Several controllers in front of one FakeCluster, each in a state that the test sets. Each has its own host name.
// Thread rule: the runtime's executor. Lifetime: outlives its channels.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/testing/fake_cluster.h"

namespace millrace::client::testing {

class FakeControllers final : public rpc::Rpc {
public:
    enum class State : std::uint8_t {
        kServing,
        kDead,    // refuses connections
        kSilent,  // accepts calls and never answers
        kCutOff,  // answers discovery and getURI from memory, and everything else with kUnavailable after 10 s
    };

    FakeControllers(Clock& clock, FakeCluster& cluster) : clock_{clock}, cluster_{cluster} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint, std::map<std::string, rpc::Handler>,
                                                     rpc::Handler) override;
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override;

    std::map<std::string, State> states;  // by host; a host without an entry is serving
    std::vector<std::string> listed;      // the controllers that discovery returns
    std::chrono::nanoseconds discovery_takes{0};
    std::chrono::nanoseconds truncation_takes{0};

    std::map<std::string, std::size_t> calls;  // the number of calls per host
    std::size_t truncations = 0;               // truncation calls that reached a controller
    std::size_t locations_held = 0;            // getURI calls delayed so far

private:
    class Line;

    Clock& clock_;
    FakeCluster& cluster_;
    std::map<std::string, std::string> remembered_;  // replies to getURI by request
};

}  // namespace millrace::client::testing
