// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/route.h"

#include <grpcpp/channel.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <algorithm>
#include <limits>

namespace millrace::rpc {

namespace {

// Somewhat longer than the system resolver's default timeout.
constexpr std::chrono::seconds kLookUpMax{60};

int to_ms(std::chrono::milliseconds duration) {
    return static_cast<int>(std::clamp<std::int64_t>(duration.count(), 1, std::numeric_limits<int>::max()));
}

// The name that a server may compare with its own. Omits the IPv6 zone, which has only local meaning.
std::string authority_of(const Endpoint& server) {
    return Endpoint{server.host.substr(0, server.host.find('%')), server.port}.to_string();
}

}  // namespace

grpc::ChannelArguments arguments_of(const Endpoint& server, const ChannelOptions& options) {
    grpc::ChannelArguments arguments;
    arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, authority_of(server));
    arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
    arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
    arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 2000);  // also the connect timeout
    arguments.SetInt(GRPC_ARG_CLIENT_IDLE_TIMEOUT_MS, to_ms(options.idle_max));
    // The keep-alive timeout also sets TCP_USER_TIMEOUT, but only if pings are enabled.
    arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, to_ms(options.ping_after));
    arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, to_ms(options.unanswered_max));
    arguments.SetInt(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 0);
    // Each channel has its own connections and back-off, and uses neither a proxy nor a service config.
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
    arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
    arguments.SetMaxReceiveMessageSize(static_cast<int>(kMaxMessageBytes));
    arguments.SetMaxSendMessageSize(static_cast<int>(kMaxMessageBytes));
    return arguments;
}

// A gRPC target has one address family, so write IPv4 addresses as IPv4-mapped IPv6. gRPC still connects to them over
// IPv4, even on a machine without IPv6.
std::string target_of(const std::vector<std::string>& addresses, std::uint16_t port) {
    std::string target = "ipv6:";
    for (const std::string& address : addresses) {
        if (!target.ends_with(':')) target += ',';
        std::string host = address.find(':') == std::string::npos ? "::ffff:" + address : address;
        if (const std::size_t zone = host.find('%'); zone != std::string::npos) host.replace(zone, 1, "%25");
        target += "[" + host + "]:" + std::to_string(port);
    }
    return target;
}

Routes::Routes(Runtime runtime, Endpoint server, ChannelOptions options)
    : runtime_{runtime}, server_{std::move(server)}, options_{options} {}

Task<Result<RoutePtr>> Routes::find(Deadline deadline) {
    if (closed_) co_return closed_here();
    if (route_) co_return route_;
    MR_CO_TRY(Addresses addresses, co_await look_up(deadline));
    if (!route_) route_ = make(std::move(addresses));
    co_return route_;
}

Task<bool> Routes::replace(RoutePtr failed, Deadline deadline) {
    if (route_ != failed) co_return true;
    Result<Addresses> addresses = co_await look_up(deadline);
    if (route_ != failed) co_return true;
    // Name servers give the same addresses in a new order each time.
    if (!addresses ||
        std::is_permutation(addresses->begin(), addresses->end(), failed->addresses.begin(), failed->addresses.end())) {
        co_return false;
    }
    route_ = make(std::move(*addresses));
    co_return true;
}

void Routes::distrust(const RoutePtr& silent) {
    if (route_ == silent) route_.reset();
}

void Routes::close() {
    closed_ = true;
    if (looking_) looking_->ended.notify_all();
}

Task<Result<Routes::Addresses>> Routes::look_up(Deadline deadline) {
    if (!looking_ || looking_->answer) {  // do not reuse a finished lookup: it may be stale
        looking_ = std::make_shared<LookUp>();
        spawn(runtime_.executor, [runtime = runtime_, host = server_.host, mine = looking_]() -> Task<void> {
            mine->answer = co_await runtime.network.resolve(host, Deadline::after(runtime.clock, kLookUpMax));
            mine->ended.notify_all();
        });
    }
    const std::shared_ptr<LookUp> shared = looking_;
    while (!shared->answer && !closed_ && !deadline.passed(runtime_.clock)) {
        (void)co_await shared->ended.wait_until(runtime_.clock, deadline.when());
    }
    if (!shared->answer) {
        if (closed_) co_return closed_here();
        co_return Error{ErrorCode::kUnavailable, "host '" + server_.host + "' was not resolved in time"};
    }
    co_return *shared->answer;
}

Error Routes::closed_here() const {
    return Error{ErrorCode::kCancelled, "the channel to " + server_.to_string() + " was closed"};
}

RoutePtr Routes::make(Addresses addresses) const {
    auto route = std::make_shared<Route>();
    route->stub = std::make_unique<grpc::GenericStub>(grpc::CreateCustomChannel(
        target_of(addresses, server_.port), grpc::InsecureChannelCredentials(), arguments_of(server_, options_)));
    route->addresses = std::move(addresses);
    return route;
}

}  // namespace millrace::rpc
