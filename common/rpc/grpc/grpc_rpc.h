// SPDX-License-Identifier: Apache-2.0
//
// Implements Rpc over gRPC. One generic server and one generic stub carry every call as bytes. gRPC's threads only post
// to our executor.
#pragma once

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>

#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"
#include "common/tls/options.h"

namespace millrace::rpc {

// Timeouts that detect a silently dead connection, as when the server loses power or a firewall drops its state. Calls
// on that connection fail with kUnavailable, and the next call reconnects. The channel also reconnects after a call
// times out on a silent connection.
struct ChannelOptions {
    // The channel closes an idle connection after one to two times this period, before most firewalls would drop it.
    std::chrono::milliseconds idle_max = std::chrono::minutes{1};
    // How long sent data may stay unacknowledged. This is half of the callers' default timeout.
    std::chrono::milliseconds unanswered_max = std::chrono::seconds{5};
    // The channel pings the server after this much silence while calls wait. By default, gRPC servers disconnect a
    // client that pings more than once in five minutes, or without a call in progress.
    std::chrono::milliseconds ping_after = std::chrono::minutes{6};
};

class Callers;

struct GrpcOptions {
    ChannelOptions channels{};
    // A server budgets memory for this many connections, in addition to kMaxRunningBytes for calls.
    std::size_t connections = 10'000;
    // If set, servers and channels speak only TLS; give make_grpc_rpc() the plain network all the same. A call fails
    // with kUnauthenticated if a certificate is refused, or if only one side speaks TLS.
    std::optional<tls::Options> tls{};
    // If set, servers limit what connections can hold before they log in (callers.h). Handlers must report each login.
    std::shared_ptr<Callers> callers{};
};

// The Rpc's servers and channels belong to the runtime's executor. Await their close() before destroying them. They may
// outlive the Rpc itself.
std::unique_ptr<Rpc> make_grpc_rpc(Runtime runtime, GrpcOptions options = {});

}  // namespace millrace::rpc
