// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/tls_routes.h"

#include <grpcpp/create_channel_posix.h>

#include <array>

#include "common/rpc/grpc/relay.h"
#include "common/rpc/grpc/socket_stream.h"
#include "common/tls/network.h"

namespace millrace::rpc {

namespace {

// After a failed attempt, calls fail with its error for this long before one tries again.
constexpr std::chrono::milliseconds kRetryAfter{100};
// While a failure is this recent, calls wait only kWaitAfterFailure for the next attempt. A caller with several
// servers then loses little time on a silent one.
constexpr std::chrono::seconds kFailureIsRecent{2};
constexpr std::chrono::milliseconds kWaitAfterFailure{250};
// A frozen server accepts connections and says nothing. Callers need time left to try another.
constexpr std::chrono::milliseconds kChannelHandshakeMax{4'000};
constexpr std::chrono::seconds kAttemptMax{60};
constexpr std::chrono::seconds kQuestionMax{2};

class TlsRoutes final : public RouteFinder {
public:
    TlsRoutes(Runtime runtime, Endpoint server, ChannelOptions options, tls::Options tls)
        : runtime_{runtime}, server_{std::move(server)}, options_{options}, tls_{std::move(tls)}, relays_{runtime} {
        tls_.protocol = "h2";
        tls_.handshake_limit = std::min(tls_.handshake_limit, kChannelHandshakeMax);
    }
    ~TlsRoutes() override { close(); }

    Task<Result<RoutePtr>> find(Deadline deadline) override {
        if (route_ && !usable()) route_.reset();
        if (route_) co_return route_;
        if (closed_) co_return closed_here();
        if (!attempt_) {
            const MonotonicTime now = runtime_.clock.now();
            if (failure_ && now < failed_at_ + kRetryAfter) co_return *failure_;
            if (failure_ && now > failed_at_ + kFailureIsRecent) failure_.reset();
            begin_attempt();
        }
        const std::shared_ptr<Attempt> attempt = attempt_;
        const MonotonicTime limit =
            failure_ ? std::min(deadline.when(), attempt->began + kWaitAfterFailure) : deadline.when();
        while (attempt->owner != nullptr && runtime_.clock.now() < limit) {
            (void)co_await attempt->ended.wait_until(runtime_.clock, limit);
        }
        if (closed_) co_return closed_here();
        if (attempt->route) co_return attempt->route;
        if (failure_) co_return *failure_;
        co_return Error{ErrorCode::kTimedOut, server_.to_string() + " did not answer in time"};
    }

    // Every attempt resolves the name anew, so no other route is left to try.
    Task<bool> replace(RoutePtr, Deadline) override { co_return false; }

    void distrust(const RoutePtr& silent) override {
        if (route_ == silent) route_.reset();
    }

    void close() override {
        closed_ = true;
        route_.reset();
        if (attempt_) end_attempt();
    }

    Task<void> drain() override { return relays_.close(Deadline{MonotonicTime::min()}); }

private:
    // An attempt cannot be cancelled, so all callers share one, and it may outlive this object.
    struct Attempt {
        TlsRoutes* owner = nullptr;  // null once the attempt has ended or nobody wants it
        MonotonicTime began;
        RoutePtr route;
        Signal ended;
    };

    bool usable() const {
        const bool idle = route_.use_count() == 1 &&
                          runtime_.clock.now() > std::max(route_->heard, connected_at_) + options_.idle_max;
        return !route_->relay->ending && !idle;
    }

    void begin_attempt() {
        attempt_ = std::make_shared<Attempt>();
        attempt_->owner = this;
        attempt_->began = runtime_.clock.now();
        spawn(runtime_.executor,
              [r = runtime_, server = server_, options = options_, tls = tls_, attempt = attempt_]() -> Task<void> {
                  if (attempt->owner == nullptr) co_return;
                  const std::unique_ptr<Network> plain = make_impatient_network(r, options.unanswered_max);
                  const std::unique_ptr<Network> network = tls::make_network(
                      Runtime{r.executor, r.clock, r.disk, *plain, r.random, r.blocking, r.remote_disk}, tls);
                  auto stream = co_await network->connect(server, Deadline::after(r.clock, kAttemptMax));
                  if (attempt->owner != nullptr) attempt->owner->connected(std::move(stream));
              });
    }

    void connected(Result<std::unique_ptr<ByteStream>> stream) {
        Result<Relays::Started> started = stream ? relays_.start(std::move(*stream)) : std::move(stream).error();
        if (started) {
            grpc::ChannelArguments arguments = arguments_of(server_, options_);
            arguments.SetString(GRPC_ARG_HTTP2_SCHEME, "https");
            route_ = attempt_->route = std::make_shared<Route>();
            route_->stub = std::make_unique<grpc::GenericStub>(
                grpc::CreateCustomInsecureChannelFromFd(server_.to_string(), started->fd, arguments));
            route_->relay = started->relay;
            connected_at_ = runtime_.clock.now();
            failure_.reset();
        } else {
            failure_ = std::move(started).error();
            failed_at_ = runtime_.clock.now();
        }
        end_attempt();
    }

    void end_attempt() {
        attempt_->owner = nullptr;
        attempt_->ended.notify_all();
        attempt_.reset();
    }

    Error closed_here() const {
        return Error{ErrorCode::kCancelled, "the channel to " + server_.to_string() + " was closed"};
    }

    const Runtime runtime_;
    const Endpoint server_;
    const ChannelOptions options_;
    tls::Options tls_;
    Relays relays_;
    RoutePtr route_;
    MonotonicTime connected_at_;
    std::shared_ptr<Attempt> attempt_;
    std::optional<Error> failure_;
    MonotonicTime failed_at_;
    bool closed_ = false;
};

}  // namespace

std::unique_ptr<RouteFinder> make_tls_routes(Runtime runtime, Endpoint server, ChannelOptions options,
                                             tls::Options tls) {
    return std::make_unique<TlsRoutes>(std::move(runtime), std::move(server), options, std::move(tls));
}

Task<bool> speaks_tls(Runtime runtime, Endpoint server, Deadline deadline) {
    const Deadline limit{std::min(deadline.when(), runtime.clock.now() + kQuestionMax)};
    auto connected = co_await runtime.network.connect(std::move(server), limit);
    if (!connected) co_return false;
    const std::shared_ptr<ByteStream> stream = std::move(*connected);
    const Clock::TimerId timer = runtime.clock.schedule(limit.when(), runtime.executor, [weak = std::weak_ptr{stream}] {
        if (const auto alive = weak.lock()) alive->close();
    });
    const ByteView preface = as_bytes("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    std::array<std::byte, 64> answer{};
    Result<std::size_t> count = std::size_t{0};
    if (co_await stream->write({&preface, 1})) count = co_await stream->read_some(answer);
    runtime.clock.cancel(timer);
    co_return count&& tls::looks_like_tls(std::span{answer}.first(*count));
}

}  // namespace millrace::rpc
