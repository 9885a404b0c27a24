// SPDX-License-Identifier: Apache-2.0
//
// Resolves a channel's server name through the runtime's network, and gives gRPC numeric addresses. gRPC's own resolver
// uses only DNS, and waits for minutes after a failure.
// Thread rule: executor-confined. Lifetime: close() ends all waiting calls.
#pragma once

#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/support/channel_arguments.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"

namespace millrace::rpc {

struct Relay;

// A gRPC connection to one of the resolved addresses. It connects when a call needs it.
struct Route {
    std::vector<std::string> addresses;
    std::unique_ptr<grpc::GenericStub> stub;
    MonotonicTime heard = MonotonicTime::min();  // when the server last answered a call
    std::shared_ptr<const Relay> relay;          // only with TLS, where the route is one connection
};
using RoutePtr = std::shared_ptr<Route>;

// "ipv6:[::1]:9090,[::ffff:127.0.0.1]:9090", in the library's notation.
std::string target_of(const std::vector<std::string>& addresses, std::uint16_t port);

grpc::ChannelArguments arguments_of(const Endpoint& server, const ChannelOptions& options);

class RouteFinder {
public:
    virtual ~RouteFinder() = default;

    // Returns the current route. kUnavailable: the name has no address. With TLS, also any error of connecting.
    virtual Task<Result<RoutePtr>> find(Deadline deadline) = 0;
    // Resolves the name again after `failed` proved unreachable. Returns whether find() now has a different route.
    virtual Task<bool> replace(RoutePtr failed, Deadline deadline) = 0;
    // Reports that a route stayed silent for a whole call. Later calls get a new connection.
    virtual void distrust(const RoutePtr& silent) = 0;
    // Aborts any waiting find() or replace().
    virtual void close() = 0;
    // After close() and the last call: completes when all background work has ended.
    virtual Task<void> drain() { co_return; }
};

class Routes final : public RouteFinder {
public:
    Routes(Runtime runtime, Endpoint server, ChannelOptions options);

    Task<Result<RoutePtr>> find(Deadline deadline) override;
    Task<bool> replace(RoutePtr failed, Deadline deadline) override;
    void distrust(const RoutePtr& silent) override;
    void close() override;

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
