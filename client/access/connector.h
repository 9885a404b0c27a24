// SPDX-License-Identifier: Apache-2.0
//
// Turns a client's options into its ways to the servers: gRPC with TLS and credentials, and a network with TLS.
// Thread rule: executor-confined. Lifetime: it outlives its channels, and every user of runtime().
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "client/access/tokens.h"
#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"
#include "millrace/client.h"

namespace millrace::client {

class Connector {
public:
    // Reads the TLS files, but connects to nothing. kInvalidArgument names the option or the file that is wrong.
    static Task<Result<std::unique_ptr<Connector>>> open(Runtime plain, ClientOptions options);
    // `network` reaches the segment stores; if it is null, that of `plain` does.
    Connector(Runtime plain, std::vector<Endpoint> controllers, std::unique_ptr<Network> network,
              std::unique_ptr<rpc::Rpc> rpc, TokenPolicy token_policy = {})
        : plain_{std::move(plain)},
          controllers_{std::move(controllers)},
          network_{std::move(network)},
          rpc_{std::move(rpc)},
          token_policy_{token_policy} {}

    const std::vector<Endpoint>& controllers() const { return controllers_; }
    rpc::Rpc& rpc() { return *rpc_; }
    // Its network reaches the segment stores.
    Runtime runtime() const;
    TokenPolicy token_policy() const { return token_policy_; }

private:
    Runtime plain_;
    std::vector<Endpoint> controllers_;
    std::unique_ptr<Network> network_;
    std::unique_ptr<rpc::Rpc> rpc_;
    TokenPolicy token_policy_;
};

// Client::create(), with any connector. `open` runs on the new client's thread. Any thread.
using OpenConnector = std::function<Task<Result<std::unique_ptr<Connector>>>(Runtime plain)>;
Result<std::unique_ptr<Client>> make_client(const ClientOptions& options, const OpenConnector& open);

// Whether the options turn TLS on.
bool uses_tls(const ClientOptions& options);
// Returns a given controller to which the options would send a secret in plain text without allowing it.
std::optional<Endpoint> exposed_to(const ClientOptions& options, const std::vector<Endpoint>& controllers);

}  // namespace millrace::client
