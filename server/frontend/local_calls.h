// SPDX-License-Identifier: Apache-2.0
//
// Lets the REST API call the controller of its own process. It calls the same handlers as the gRPC port, so the same
// guard checks the caller's credentials, permissions and limits.
// Thread rule: the controller's executor. Lifetime: outlives the Rpc that attach() returns.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/rpc/rpc.h"
#include "common/runtime/gate.h"

namespace millrace::server::rest {

class LocalCalls {
public:
    // Returns `inner`, changed so that its server also answers call(). Closing that server waits for such calls.
    std::unique_ptr<rpc::Rpc> attach(std::unique_ptr<rpc::Rpc> inner);

    // Adds a call to the servers that start later. The guard does not see it, so the handler must check its caller.
    void add(std::string method, rpc::Handler handler) { added_[std::move(method)] = std::move(handler); }

    // kClosed while no controller runs in this process.
    Task<Result<std::string>> call(rpc::Request request);

private:
    struct Served {
        std::map<std::string, rpc::Handler> handlers;
        Gate gate;
    };
    class AttachedRpc;
    class AttachedServer;

    // A node replaces its controller when its session with ZooKeeper ends.
    std::weak_ptr<Served> served_;
    std::map<std::string, rpc::Handler> added_;
};

}  // namespace millrace::server::rest
