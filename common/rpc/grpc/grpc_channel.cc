// SPDX-License-Identifier: Apache-2.0
//
// Calls fail fast while the server is unreachable, and the caller decides whether to retry. Meanwhile gRPC tries to
// reconnect every 100 ms to 1 s. With TLS, the next call reconnects (tls_routes.h).
#include "common/rpc/grpc/grpc_channel.h"

#include <grpcpp/client_context.h>
#include <grpcpp/generic/generic_stub.h>

#include <chrono>
#include <set>

#include "common/rpc/grpc/connect_failure.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/rpc/grpc/library.h"
#include "common/rpc/grpc/relay.h"
#include "common/rpc/grpc/route.h"
#include "common/rpc/grpc/tls_routes.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"

namespace millrace::rpc {

namespace {

constexpr std::string_view kDeadlinePassed = "Deadline Exceeded";
constexpr std::string_view kOtherProtocol = "Trying to connect an http1.x server";

// The state of one call. The completion tag shares it until gRPC has finished.
struct OutgoingCall {
    grpc::ClientContext context;
    grpc::ByteBuffer request;
    grpc::ByteBuffer reply;
    grpc::Status status;  // gRPC sets it before it completes the tag
    std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
    OneShot<bool> done;  // used only on the executor
};

Result<std::string> channel_body(const grpc::ByteBuffer& buffer) {
    std::vector<grpc::Slice> slices;
    if (!buffer.Dump(&slices).ok()) {
        return Error{ErrorCode::kInternal, "the library could not hand over a reply", Fate::kUnknown};
    }
    std::string body;
    body.reserve(buffer.Length());
    for (const grpc::Slice& slice : slices) body.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
    return body;
}

Metadata trailers_in(const OutgoingCall& call) {
    Metadata trailers;
    for (const auto& [key, value] : call.context.GetServerTrailingMetadata())
        trailers.emplace(std::string{key.begin(), key.end()}, std::string{value.begin(), value.end()});
    return trailers;
}

// gRPC uses this message for a call that never had a connection. A server may quote it from a call of its own.
bool certainly_never_left(const OutgoingCall& call) {
    return call.status.error_code() == grpc::StatusCode::UNAVAILABLE &&
           call.status.error_message().contains("failed to connect to all addresses") &&
           !call.context.GetServerTrailingMetadata().contains(kFateKey);
}

// Whether the status came from the server rather than from the local gRPC library.
bool from_the_server(const grpc::Status& status) {
    switch (status.error_code()) {
        case grpc::StatusCode::UNAVAILABLE:
        case grpc::StatusCode::DEADLINE_EXCEEDED:
        case grpc::StatusCode::CANCELLED:
            return false;
        default:
            return true;
    }
}

// gRPC itself also returns RESOURCE_EXHAUSTED, for an oversized reply or when a server runs short of memory during a
// call. Only our server's own refusal (kRefusedKey) proves that the call had no effect.
Fate fate_of_call(const OutgoingCall& call) {
    if (certainly_never_left(call)) return Fate::kNotApplied;
    const bool refused = call.context.GetServerTrailingMetadata().contains(kRefusedKey);
    if (call.status.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED && !refused) return Fate::kUnknown;
    return fate_of(static_cast<StatusCode>(call.status.error_code()));
}

class GrpcChannel final : public Channel {
public:
    GrpcChannel(Runtime runtime, std::shared_ptr<Poller> poller, Endpoint target, const GrpcOptions& options)
        : runtime_{runtime},
          poller_{std::move(poller)},
          name_{target.to_string()},
          target_{std::move(target)},
          routes_{options.tls ? make_tls_routes(runtime, target_, options.channels, *options.tls)
                              : std::make_unique<Routes>(runtime, target_, options.channels)} {
        redirect_library_log();
    }

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                   Metadata metadata) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        if (body.size() > kMaxMessageBytes) {
            co_return Error{ErrorCode::kTooLarge, "a request of " + std::to_string(body.size()) +
                                                      " bytes; the protocol allows " +
                                                      std::to_string(kMaxMessageBytes)};
        }
        MR_CO_TRY_VOID(check_metadata(metadata));
        if (deadline.passed(runtime_.clock)) {
            co_return Error{ErrorCode::kTimedOut, "no time left for a call to " + name_};
        }
        const MonotonicTime begun = runtime_.clock.now();
        const grpc::Slice request{body};
        for (bool moved = false;; moved = true) {
            MR_CO_TRY(const RoutePtr route, co_await routes_->find(deadline));
            if (gate_.closed()) co_return Error{ErrorCode::kCancelled, "the channel to " + name_ + " was closed"};
            const std::shared_ptr<OutgoingCall> done = co_await attempt(route, method, request, deadline, metadata);
            if (done->status.ok()) {
                route->heard = runtime_.clock.now();
                co_return channel_body(done->reply);
            }
            if (from_the_server(done->status)) route->heard = runtime_.clock.now();
            if (!moved && certainly_never_left(*done)) {
                if (co_await routes_->replace(route, deadline)) continue;
            }
            if (std::optional<Error> refusal = co_await refusal_by_tls(route, done, deadline)) co_return *refusal;
            Error error = with_trailers(to_error(*done), trailers_in(*done));
            if (error.is(ErrorCode::kTimedOut) && route->heard < begun) routes_->distrust(route);
            co_return error;
        }
    }

    Task<void> close() override {
        gate_.shut();
        routes_->close();
        for (const std::shared_ptr<OutgoingCall>& outgoing : running_) outgoing->context.TryCancel();
        co_await gate_.close();
        co_await routes_->drain();
    }

private:
    // gRPC reports every trouble with a connection as UNAVAILABLE. This finds the causes that a retry cannot mend.
    Task<std::optional<Error>> refusal_by_tls(RoutePtr route, std::shared_ptr<OutgoingCall> call, Deadline deadline) {
        if (call->status.error_code() != grpc::StatusCode::UNAVAILABLE) co_return std::nullopt;
        if (!route->relay) {
            if (!certainly_never_left(*call) || !is_not_grpc(call->status.error_message())) co_return std::nullopt;
            if (!co_await speaks_tls(runtime_, target_, deadline)) co_return std::nullopt;
            co_return Error{ErrorCode::kUnauthenticated, "the server at " + name_ +
                                                             " speaks TLS, and this client does not: use tls://" +
                                                             name_ + " and name the server's CA file (tls-ca)"};
        }
        // gRPC cannot reopen this connection, for example after the server's GOAWAY.
        if (!call->context.GetServerTrailingMetadata().contains(kAnsweredKey)) routes_->distrust(route);
        // In TLS 1.3 a server refuses our certificate after our side of the handshake, and before it reads any call.
        const std::optional<Error>& failure = route->relay->failure;
        const bool refused =
            failure && failure->is(ErrorCode::kUnauthenticated) && route->heard == MonotonicTime::min();
        co_return refused ? failure : std::nullopt;
    }

    Task<std::shared_ptr<OutgoingCall>> attempt(RoutePtr route, std::string method, grpc::Slice request,
                                                Deadline deadline, Metadata metadata) {
        auto outgoing = std::make_shared<OutgoingCall>();
        if (!deadline.is_never()) {
            using std::chrono::system_clock;
            const std::chrono::nanoseconds left =
                std::min<std::chrono::nanoseconds>(deadline.left(runtime_.clock), std::chrono::hours{24});
            outgoing->context.set_deadline(system_clock::now() +
                                           std::chrono::duration_cast<system_clock::duration>(left));
        }
        outgoing->context.set_wait_for_ready(false);
        for (const auto& [key, value] : metadata) outgoing->context.AddMetadata(key, value);
        outgoing->request = grpc::ByteBuffer{&request, 1};

        running_.insert(outgoing);
        const bool begun = poller_->begin([&] {
            outgoing->reader =
                route->stub->PrepareUnaryCall(&outgoing->context, method, outgoing->request, poller_->queue());
            outgoing->reader->StartCall();
            outgoing->reader->Finish(&outgoing->reply, &outgoing->status,
                                     Poller::tag([held = outgoing, executor = runtime_.executor](bool) mutable {
                                         post(executor, [held = std::move(held)] { held->done.set(true); });
                                     }));
        });
        MR_CHECK(begun);  // the poller outlives the channel
        co_await outgoing->done.wait();
        running_.erase(outgoing);
        co_return outgoing;
    }

    Error to_error(const OutgoingCall& call) const {
        const grpc::Status& status = call.status;
        if (gate_.closed() && status.error_code() == grpc::StatusCode::CANCELLED) {
            return Error{ErrorCode::kCancelled, "the channel to " + name_ + " was closed", Fate::kUnknown};
        }
        const ErrorCode code = from_status(static_cast<StatusCode>(status.error_code()));
        switch (code) {
            case ErrorCode::kUnavailable:
                return Error{code, connect_failure(name_, status.error_message()), fate_of_call(call)};
            case ErrorCode::kTimedOut:
                // Replace gRPC's generic text for our own deadline, but keep a server's explanation.
                if (status.error_message() != kDeadlinePassed) break;
                return Error{code, name_ + " did not answer in time", fate_of_call(call)};
            default:
                // Behind TLS the connection is open when the other protocol answers, so gRPC gives another code.
                if (status.error_message() != kOtherProtocol) break;
                return Error{code, connect_failure(name_, kOtherProtocol), fate_of_call(call)};
        }
        return Error{code, status.error_message(), fate_of_call(call)};
    }

    Runtime runtime_;
    std::shared_ptr<Poller> poller_;
    const std::string name_;
    const Endpoint target_;
    const std::unique_ptr<RouteFinder> routes_;
    std::set<std::shared_ptr<OutgoingCall>> running_;
    Gate gate_;
};

}  // namespace

std::unique_ptr<Channel> make_grpc_channel(Runtime runtime, std::shared_ptr<Poller> poller, Endpoint target,
                                           const GrpcOptions& options) {
    return std::make_unique<GrpcChannel>(runtime, std::move(poller), std::move(target), options);
}

}  // namespace millrace::rpc
