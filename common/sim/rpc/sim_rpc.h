// SPDX-License-Identifier: Apache-2.0
//
// Implements Rpc over a world's message network. Requests and replies suffer that network's faults, plus RpcFaults.
//
//     sim::SimRpc rpc{world, node};               // of the process that lives now
//     auto server = co_await rpc.serve({"a", 9090}, handlers, otherwise);
//     auto channel = rpc.channel({"a", 9090});
//
// As with gRPC, a call ends with its reply, its deadline, the channel's close(), or a broken connection (the server
// died, or the request or reply was lost). Without a reply the fate is unknown, and the handler may still run. Only a
// request that reached no socket is kNotApplied. Codes, details and limits match rpc/grpc. Handlers run on the server's
// executor, and run to completion even if their call has ended.
// Not simulated: what depends on gRPC's connections (back-off, streams per connection, keep-alive pings of its own).
// Thread rule: the world's thread. Servers and channels are closed before they are destroyed; they may outlive the
// SimRpc.
#pragma once

#include <cstdint>
#include <memory>

#include "common/rpc/rpc.h"
#include "common/sim/world.h"

namespace millrace::sim {

// A *_one_in value of N means a probability of 1/N; 0 means never. Changes apply at once to all of a process's calls.
struct RpcFaults {
    std::uint32_t lose_request_one_in = 0;
    std::uint32_t lose_reply_one_in = 0;  // loses the reply after the handler has run
    // Delays a request or a reply by up to late_max, possibly past the deadline.
    std::uint32_t late_request_one_in = 0;
    std::uint32_t late_reply_one_in = 0;
    std::chrono::milliseconds late_max{3000};
    // Runs the handler a second time, up to late_max later, like a delayed first attempt of a retried call. Handlers of
    // retryable calls must tolerate this.
    std::uint32_t run_twice_one_in = 0;
    std::uint32_t double_reply_one_in = 0;

    // Turns all faults off.
    void heal() { *this = RpcFaults{}; }
};

class SimRpc final : public rpc::Rpc {
public:
    // Belongs to the node's current process. World and node must outlive its servers and channels. `faults` may be
    // shared.
    SimRpc(World& world, Node& node, std::shared_ptr<const RpcFaults> faults = {})
        : SimRpc{node.runtime(), node.name(), node.messages(), world.random(), std::move(faults)} {}
    // For a host outside a world. Each server and channel draws its seed from `seeds`.
    SimRpc(Runtime runtime, std::string host, MessageSession& messages, Random& seeds,
           std::shared_ptr<const RpcFaults> faults = {});

    // kInUse: the port is taken. kInvalidArgument: not an address of this node.
    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                     rpc::Handler otherwise) override;
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override;

private:
    Runtime runtime_;
    std::string host_;
    MessageSession& messages_;
    Random& seeds_;
    std::shared_ptr<const RpcFaults> faults_;
};

}  // namespace millrace::sim
