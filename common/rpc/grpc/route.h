// SPDX-License-Identifier: Apache-2.0
//
// Resolves a channel's server name through the runtime's network, and gives gRPC numeric addresses. gRPC's own resolver
// uses only DNS, and waits for minutes after a failure.
// Thread rule: executor-confined. Lifetime: close() ends all waiting calls.
#pragma once

#include <grpcpp/generic/generic_stub.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"

namespace millrace::rpc {

// A gRPC connection to one of the resolved addresses. It connects when a call needs it.
struct Route {
    std::vector<std::string> addresses;
    std::unique_ptr<grpc::GenericStub> stub;
    MonotonicTime heard = MonotonicTime::min();  // when the server last answered a call
};
using RoutePtr = std::shared_ptr<Route>;

// "ipv6:[::1]:9090,[::ffff:127.0.0.1]:9090", in the library's notation.
std::string target_of(const std::vector<std::string>& addresses, std::uint16_t port);

class Routes {
public:
    Routes(Runtime runtime, Endpoint server, ChannelOptions options);

    // Returns the current route. kUnavailable: the name has no address.
    Task<Result<RoutePtr>> find(Deadline deadline);
    // Resolves the name again after `failed` proved unreachable. Returns whether find() now has a different route.
    Task<bool> replace(RoutePtr failed, Deadline deadline);
    // Reports that a route stayed silent for a whole call. Later calls get a new connection.
    void distrust(const RoutePtr& silent);
    // Aborts any waiting find() or replace().
    void close();

private:
    using Addresses = std::vector<std::string>;
    // A lookup can be slow and cannot be cancelled, so all callers share one, and it may outlive them.
    struct LookUp {
        std::optional<Result<Addresses>> answer;
        Signal ended;
    };

    Task<Result<Addresses>> look_up(Deadline deadline);
    RoutePtr make(Addresses addresses) const;
    Error closed_here() const;

    Runtime runtime_;
    const Endpoint server_;
    const ChannelOptions options_;
    RoutePtr route_;
    std::shared_ptr<LookUp> looking_;
    bool closed_ = false;
};

}  // namespace millrace::rpc
