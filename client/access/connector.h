// SPDX-License-Identifier: Apache-2.0
//
// Turns a client's options into its ways to the servers: gRPC with TLS and credentials, and a network with TLS.
// Thread rule: executor-confined. Lifetime: it outlives its channels, and every user of runtime().
#pragma once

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

    const std::vector<Endpoint>& controllers() const { return controllers_; }
    rpc::Rpc& rpc() { return *rpc_; }
    // Its network reaches the segment stores.
    Runtime runtime() const;
    TokenPolicy token_policy() const { return token_policy_; }

private:
    explicit Connector(Runtime plain) : plain_{plain} {}

    Runtime plain_;
    std::vector<Endpoint> controllers_;
    std::unique_ptr<Network> tls_network_;  // null without TLS
    std::unique_ptr<rpc::Rpc> rpc_;
    TokenPolicy token_policy_;
};

// Whether the options turn TLS on.
bool uses_tls(const ClientOptions& options);
// Returns a given controller to which the options would send a secret in plain text without allowing it.
std::optional<Endpoint> exposed_to(const ClientOptions& options, const std::vector<Endpoint>& controllers);

}  // namespace millrace::client
