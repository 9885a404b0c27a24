// SPDX-License-Identifier: Apache-2.0
#include "common/tls/network.h"

#include <algorithm>

#include "common/tls/context.h"
#include "common/tls/handshake.h"
#include "common/tls/listener.h"

namespace millrace::tls {

namespace {

// Takes everything by value, so that a slow connect may outlive the network.
Task<Result<std::unique_ptr<ByteStream>>> connect_securely(Runtime runtime, Options options, Endpoint endpoint,
                                                           Deadline deadline) {
    const std::string peer = endpoint.to_string();
    const std::string host = bare_host(options.host_name.empty() ? endpoint.host : options.host_name);
    // OpenSSL would take the first for "any host", and the second for "any host in this domain".
    if (host.empty() || host.starts_with('.')) {
        co_return Error{ErrorCode::kUnauthenticated, "cannot verify " + peer + ": '" + host + "' is not a host name"};
    }
    co_await options.credentials->reload_if_due(runtime);
    MR_CO_TRY(std::unique_ptr<ByteStream> inner, co_await runtime.network.connect(std::move(endpoint), deadline));

    const auto session = std::make_shared<Session>(runtime.executor, std::move(inner), peer);
    const auto late = std::make_shared<bool>(false);
    const MonotonicTime limit = std::min(deadline.when(), runtime.clock.now() + options.handshake_limit);
    const Clock::TimerId timer = runtime.clock.schedule(limit, runtime.executor, [weak = std::weak_ptr{session}, late] {
        *late = true;
        if (const auto alive = weak.lock()) alive->inner().close();
    });
    Outcome outcome = co_await shake_as_client(*session, options, runtime.clock, host);
    if (outcome.failure) (void)co_await session->flush();  // the alert, which tells the server's log why
    runtime.clock.cancel(timer);
    if (*late) {
        co_return Error{
            ErrorCode::kUnavailable,
            peer + " did not complete the TLS handshake in time; does that port speak TLS, or does it hang?"};
    }
    if (outcome.failure) co_return std::move(outcome.failure->error);
    co_return make_stream(session, std::move(outcome.peer_name));
}

class TlsNetwork final : public Network {
public:
    TlsNetwork(Runtime runtime, Options options) : runtime_{std::move(runtime)}, options_{std::move(options)} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        return runtime_.network.resolve(std::move(host), deadline);
    }

    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        return connect_securely(runtime_, options_, std::move(endpoint), deadline);
    }

    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        const std::shared_ptr<const Context> context = options_.credentials->context();
        const std::string what = "cannot listen with TLS on " + endpoint.to_string();
        if (!context->certificate) co_return Error{ErrorCode::kInvalidArgument, what + " without a certificate"};
        if (!options_.client_names.empty() && !context->authority) {
            co_return Error{ErrorCode::kInvalidArgument, what + " without a CA file that vouches for its clients"};
        }
        MR_CO_TRY(std::unique_ptr<Listener> inner, co_await runtime_.network.listen(std::move(endpoint)));
        co_return make_listener(runtime_, options_, std::move(inner));
    }

private:
    const Runtime runtime_;
    const Options options_;
};

}  // namespace

std::unique_ptr<Network> make_network(Runtime runtime, Options options) {
    MR_CHECK(options.credentials != nullptr && options.handshakes_max > 0);
    return std::make_unique<TlsNetwork>(std::move(runtime), std::move(options));
}

}  // namespace millrace::tls
