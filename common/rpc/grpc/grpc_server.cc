// SPDX-License-Identifier: Apache-2.0
//
// We accept connections ourselves and hand them to gRPC, because its own listener would treat 0.0.0.0 as including
// IPv6. With TLS or users, gRPC receives the plain end of a relay instead.
// For each call, the poller's thread reads the request and posts it to the executor. The handler runs there as a
// coroutine inside the server's gate, and its result goes back to gRPC. A cancelled call finishes at once, and the
// server drops the handler's late result.
#include "common/rpc/grpc/grpc_server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <chrono>

#include "common/rpc/grpc/grpc_rpc.h"
#include "common/rpc/grpc/library.h"
#include "common/rpc/grpc/poller.h"
#include "common/rpc/grpc/relay.h"
#include "common/rpc/grpc/socket_stream.h"
#include "common/runtime/gate.h"
#include "common/runtime/time_slices.h"
#include "common/telemetry/log.h"
#include "common/telemetry/stray_clients.h"
#include "common/tls/network.h"

namespace millrace::rpc {

namespace {

// gRPC's memory per idle connection: a 12 KiB read buffer plus its own state.
constexpr std::size_t kBytesPerConnection = 16 * 1024;
constexpr std::chrono::milliseconds kAcceptRetry{100};
// How long a closing server waits for relays to deliver replies that gRPC has already written.
constexpr std::chrono::seconds kLastRepliesMax{2};
constexpr std::chrono::milliseconds kSweepEvery{500};
// A stranger's request of up to this size needs no share of the bytes, so large requests cannot keep a login out.
constexpr std::size_t kSmallRequestBytes = 2 * 1024;

grpc::Status to_grpc(const Error& error) {
    return {static_cast<grpc::StatusCode>(status_of(error)), status_text(error)};
}

Result<std::string> server_body(const grpc::ByteBuffer& buffer) {
    std::vector<grpc::Slice> slices;
    if (!buffer.Dump(&slices).ok()) return Error{ErrorCode::kInternal, "the library could not hand over a request"};
    std::string body;
    body.reserve(buffer.Length());
    for (const grpc::Slice& slice : slices) body.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
    return body;
}

// A bounded counter that any thread may take from and return to.
class Allowance {
public:
    explicit Allowance(std::size_t most) : most_{most} {}

    bool take(std::size_t amount) {
        if (taken_.fetch_add(amount) + amount <= most_) return true;
        give_back(amount);
        return false;
    }
    void give_back(std::size_t amount) { taken_.fetch_sub(amount); }
    std::size_t most() const { return most_; }

private:
    const std::size_t most_;
    std::atomic<std::size_t> taken_{0};
};

// Limits on the number and size of running calls.
struct Budget {
    Allowance calls;
    Allowance bytes;
    std::size_t free_bytes = 0;  // a request of up to this size does not count towards `bytes`
};

class GrpcServer;

// Shared by the pending completion tags and the handler's coroutine.
class Call final : public std::enable_shared_from_this<Call> {
public:
    explicit Call(GrpcServer& server) : server_{server} {}
    ~Call();

    // Waits for a client to call. Any thread.
    void accept();
    // Only the first call has an effect. Any thread.
    void finish(Result<std::string> result);
    // Ends the call even if its client reads nothing. Any thread.
    void cancel() { context_.TryCancel(); }
    // Counts the call and its request towards `budget`, and returns the request. REQUIRES: it has arrived.
    Result<Request> admit(Budget& budget);

private:
    Result<void> take_slot(Budget& budget);
    void on_accepted(bool ok);
    void on_read(bool ok);

    GrpcServer& server_;
    grpc::GenericServerContext context_;
    grpc::GenericServerAsyncReaderWriter stream_{&context_};
    grpc::ByteBuffer request_;
    grpc::ByteBuffer reply_;
    void* ended_tag_ = nullptr;
    std::uint64_t number_ = 0;  // only on a server with users
    // The call's share of the server's allowances, held until both call and handler end.
    Budget* budget_ = nullptr;
    std::size_t counted_bytes_ = 0;
    std::atomic<bool> finished_{false};
};

class GrpcServer final : public Server {
public:
    GrpcServer(Runtime runtime, std::map<std::string, Handler> handlers, Handler otherwise)
        : runtime_{runtime}, handlers_{std::move(handlers)}, otherwise_{std::move(otherwise)} {}

    Task<Result<void>> start(Endpoint listen, GrpcOptions options) {
        redirect_library_log();
        std::unique_ptr<Network> secure;
        if (options.tls) {
            options.tls->protocol = "h2";
            if (options.tls->port.empty()) options.tls->port = "controller";
            secure = tls::make_network(runtime_, std::move(*options.tls));
        }
        callers_ = options.callers;
        if (secure || callers_) relays_.emplace(runtime_, callers_);
        MR_CO_TRY(listener_, co_await (secure ? *secure : runtime_.network).listen(std::move(listen)));
        grpc::ServerBuilder builder;
        // Allow clients to ping every few seconds, even when idle.
        builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 5'000);
        builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
        builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
        builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, 1000);
        // The usual 8 KiB of headers, and a bearer token of 16 KiB.
        builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE, 24 * 1024);
        builder.SetMaxReceiveMessageSize(static_cast<int>(kMaxMessageBytes));
        builder.SetMaxSendMessageSize(static_cast<int>(kMaxMessageBytes));
        grpc::ResourceQuota quota{"millrace_rpc"};
        quota.Resize(kMaxRunningBytes + options.connections * kBytesPerConnection);
        builder.SetResourceQuota(quota);
        builder.RegisterAsyncGenericService(&service_);
        using Builder = grpc::ServerBuilder::experimental_type;
        connections_ = builder.experimental().AddExternalConnectionAcceptor(Builder::ExternalConnectionType::FROM_FD,
                                                                            grpc::InsecureServerCredentials());
        poller_ = std::make_unique<Poller>(builder.AddCompletionQueue());
        server_ = builder.BuildAndStart();
        if (!server_) {
            poller_->close();
            co_return Error{ErrorCode::kInternal, "the gRPC library did not start a server; the log may say why"};
        }
        std::make_shared<Call>(*this)->accept();
        gate_.spawn(runtime_.executor, [this] { return accept_connections(); });
        if (callers_) gate_.spawn(runtime_.executor, [this] { return sweep(); });
        co_return ok();
    }

    Endpoint local() const override { return listener_->local(); }

    Task<void> close(Deadline deadline) override {
        if (!server_ || closing_) {
            co_await gate_.close();
            co_return;
        }
        closing_ = true;
        listener_->close();
        stopping_.notify_all();
        using std::chrono::system_clock;
        // gRPC wants a wall-clock deadline, so convert the time left. A week stands for "never".
        const std::chrono::nanoseconds longest = std::chrono::hours{24 * 7};
        const std::chrono::nanoseconds left =
            deadline.is_never() ? longest
                                : std::clamp(deadline.left(runtime_.clock), std::chrono::nanoseconds{0}, longest);
        co_await run_blocking(runtime_.blocking, [server = server_.get(), left] {
            server->Shutdown(system_clock::now() + std::chrono::duration_cast<system_clock::duration>(left));
            return true;
        });
        // Calls that the library has ended may still have a handler running here.
        co_await gate_.close();
        if (relays_)
            co_await relays_->close(Deadline{std::min(deadline.when(), runtime_.clock.now() + kLastRepliesMax)});
        co_await run_blocking(runtime_.blocking, [poller = poller_.get()] {
            poller->close();
            return true;
        });
    }

    // On a server with users, a call takes its slot only once its request is complete. Until then it waits in
    // `incomplete_`. The poller's thread calls these two, in this order.
    std::uint64_t await_request(std::weak_ptr<Call> call, std::string connection) {
        post(runtime_.executor,
             [this, number = ++last_number_, call = std::move(call), connection = std::move(connection)] {
                 incomplete_.emplace(number, Incomplete{call, runtime_.clock.now()});
                 callers_->count_call(connection);
                 if (incomplete_.size() > callers_->limits().incomplete_calls) cancel_oldest();
             });
        return last_number_;
    }
    // `call` is null if the request never came.
    void end_waiting(std::uint64_t number, std::shared_ptr<Call> call, std::string connection) {
        post(runtime_.executor, [this, number, call = std::move(call), connection = std::move(connection)]() mutable {
            if (incomplete_.erase(number) == 0 || !call) return;
            Result<Request> request = call->admit(callers_->is_user(connection) ? budget_ : strangers_budget_);
            if (!request) return call->finish(std::move(request).error());
            run(std::move(call), std::move(request).value());
        });
    }

    // Runs on the executor.
    void run(std::shared_ptr<Call> call, Request request) {
        Result<Gate::Pass> pass = gate_.enter();
        if (!pass) {
            call->finish(Error{ErrorCode::kUnavailable, "this server is shutting down"});
            return;
        }
        if (relays_) {
            const ByteStream* const connection = relays_->find(request.peer);
            if (connection == nullptr) {
                call->finish(Error{ErrorCode::kCancelled, "the caller's connection has ended"});
                return;
            }
            request.peer = in_library_notation(connection->peer());
            request.certificate_name = tls::peer_name(*connection);
            request.certificate_is_own = tls::peer_is_own(*connection);
        }
        // The calls of other nodes have this header (docs/formats/peers.md), and go before those of clients.
        const Executor& executor = request.metadata.contains("millrace-wanted-1") ? runtime_.executor : sliced_;
        spawn(executor,
              [this, call = std::move(call), request = std::move(request),
               pass = std::move(pass).value()]() mutable -> Task<void> {
                  const auto found = handlers_.find(request.method);
                  const Handler& handler = found == handlers_.end() ? otherwise_ : found->second;
                  Result<std::string> result = co_await handler(std::move(request));
                  if (result && result->size() > kMaxMessageBytes) {
                      result = Error{ErrorCode::kTooLarge, "the reply has " + std::to_string(result->size()) +
                                                               " bytes; the protocol allows " +
                                                               std::to_string(kMaxMessageBytes)};
                  }
                  call->finish(std::move(result));
              });
    }

    const Executor& executor() const { return runtime_.executor; }
    grpc::AsyncGenericService& service() { return service_; }
    Poller& poller() { return *poller_; }
    Budget& budget() { return budget_; }
    bool has_users() const { return callers_ != nullptr; }
    bool uses_relays() const { return relays_.has_value(); }

private:
    struct Incomplete {
        std::weak_ptr<Call> call;
        MonotonicTime began;
    };

    void cancel_oldest() {
        if (const auto call = incomplete_.extract(incomplete_.begin()).mapped().call.lock()) call->cancel();
    }

    Task<void> sweep() {
        while (!closing_) {
            const MonotonicTime now = runtime_.clock.now();
            callers_->end_late_strangers(now);
            const MonotonicTime late = now - callers_->limits().request_time;
            while (!incomplete_.empty() && incomplete_.begin()->second.began <= late) cancel_oldest();
            (void)co_await stopping_.wait_until(runtime_.clock, now + kSweepEvery);
        }
    }

    Result<void> hand_over(Result<std::unique_ptr<ByteStream>> accepted) {
        MR_TRY(std::unique_ptr<ByteStream> stream, std::move(accepted));
        if (relays_) {
            MR_TRY(const Relays::Started started, relays_->start(std::move(stream)));
            serve_socket(started.fd);
            return ok();
        }
        const std::string peer = stream->peer();
        if (const std::optional<int> fd = stream->release())
            gate_.spawn(runtime_.executor, [this, fd = *fd, peer] { return inspect_and_serve(fd, peer); });
        return ok();
    }

    // gRPC drops a client of another protocol without a word. Its own clients speak first, so they do not wait here.
    Task<void> inspect_and_serve(int fd, std::string peer) {
        constexpr std::chrono::milliseconds kFirstBytesWait{250};
        std::array<std::byte, 16> first{};
        const std::size_t count = co_await peek_socket(runtime_, fd, first, kFirstBytesWait);
        telemetry::report_if_kafka(ByteView{first}.first(count), peer);
        if (closing_)
            ::close(fd);
        else
            serve_socket(fd);
    }

    void serve_socket(int fd) {
        grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
        connection.fd = fd;
        connections_->HandleNewConnection(&connection);
    }

    Task<void> accept_connections() {
        for (bool failing = false;;) {
            Result<std::unique_ptr<ByteStream>> stream = co_await listener_->accept();
            if (closing_) co_return;
            const Result<void> handed = hand_over(std::move(stream));
            if (!handed) {  // for example, too many open files
                if (!failing) MR_LOG_WARN("cannot accept a gRPC connection", {"reason", handed.error().detail()});
                failing = true;
                co_await sleep_for(runtime_.clock, kAcceptRetry);
                continue;
            }
            failing = false;
        }
    }

    Runtime runtime_;
    const Executor sliced_ = in_time_slices(runtime_.executor, runtime_.clock);
    const std::map<std::string, Handler> handlers_;
    const Handler otherwise_;
    Budget budget_{Allowance{kMaxRunningCalls}, Allowance{kMaxRunningBytes}};
    // A call that waits for its password's check outlives an evicted connection, so strangers have a budget apart.
    Budget strangers_budget_{Allowance{kMaxRunningCalls}, Allowance{kMaxRunningBytes / 4}, kSmallRequestBytes};
    std::shared_ptr<Callers> callers_;                // only with users
    std::map<std::uint64_t, Incomplete> incomplete_;  // the oldest first
    std::uint64_t last_number_ = 0;                   // poller's thread only
    grpc::AsyncGenericService service_;
    std::unique_ptr<Poller> poller_;
    std::unique_ptr<grpc::Server> server_;  // must be destroyed before the poller's queue
    std::unique_ptr<Listener> listener_;
    std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> connections_;
    std::optional<Relays> relays_;  // only with TLS or users
    Signal stopping_;
    bool closing_ = false;
    Gate gate_;
};

Call::~Call() {
    if (budget_ == nullptr) return;
    budget_->calls.give_back(1);
    budget_->bytes.give_back(counted_bytes_);
}

void Call::accept() {
    server_.poller().begin([this, self = shared_from_this()] {
        // This tag fires when the call ends, even by cancellation. It never fires for a call that did not start.
        ended_tag_ = Poller::tag([self](bool) { self->finish(Error{ErrorCode::kCancelled, "the caller gave up"}); });
        context_.AsyncNotifyWhenDone(ended_tag_);
        grpc::ServerCompletionQueue* const queue = server_.poller().server_queue();
        server_.service().RequestCall(&context_, &stream_, queue, queue,
                                      Poller::tag([self](bool ok) { self->on_accepted(ok); }));
    });
}

void Call::on_accepted(bool ok) {
    if (!ok) {  // the server is shutting down
        Poller::drop(ended_tag_);
        return;
    }
    std::make_shared<Call>(server_)->accept();
    if (server_.has_users()) {
        number_ = server_.await_request(weak_from_this(), context_.peer());
    } else if (Result<void> taken = take_slot(server_.budget()); !taken) {
        finish(std::move(taken).error());
        return;
    }
    server_.poller().begin([this, self = shared_from_this()] {
        stream_.Read(&request_, Poller::tag([self](bool read) { self->on_read(read); }));
    });
}

void Call::on_read(bool ok) {
    if (server_.has_users()) server_.end_waiting(number_, ok ? shared_from_this() : nullptr, context_.peer());
    if (!ok) return finish(Error{ErrorCode::kInvalidArgument, "the call carried no message"});
    if (server_.has_users()) return;
    Result<Request> request = admit(server_.budget());
    if (!request) return finish(std::move(request).error());
    post(server_.executor(),
         [&server = server_, self = shared_from_this(), request = std::move(request).value()]() mutable {
             server.run(std::move(self), std::move(request));
         });
}

Result<void> Call::take_slot(Budget& budget) {
    if (budget_ == nullptr && !budget.calls.take(1)) {
        return Error{ErrorCode::kNoSpace,
                     "this server runs " + std::to_string(budget.calls.most()) + " calls already: try again"};
    }
    budget_ = &budget;
    return ok();
}

Result<Request> Call::admit(Budget& budget) {
    grpc::ByteBuffer received;
    received.Swap(&request_);
    MR_TRY_VOID(take_slot(budget));
    // Check the limit before copying the request out of gRPC's buffer.
    if (const std::size_t bytes = received.Length(); bytes > budget.free_bytes) {
        if (!budget.bytes.take(bytes)) {
            return Error{ErrorCode::kNoSpace, "the requests in progress on this server take " +
                                                  std::to_string(budget.bytes.most()) + " bytes already: try again"};
        }
        counted_bytes_ = bytes;
    }
    Request request;
    MR_TRY(request.body, server_body(received));
    request.method = context_.method();
    request.peer = context_.peer();
    for (const auto& [key, value] : context_.client_metadata()) {
        request.metadata.emplace(std::string{key.data(), key.size()}, std::string{value.data(), value.size()});
    }
    request.metadata["host"] = context_.host();  // the name by which the client called this server
    return request;
}

void Call::finish(Result<std::string> result) {
    if (finished_.exchange(true)) return;
    server_.poller().begin([this, self = shared_from_this(), result = std::move(result)] {
        void* const tag = Poller::tag([self](bool) {});
        if (!result) {
            if (result.error().is(ErrorCode::kNoSpace) && result.error().fate() == Fate::kNotApplied) {
                context_.AddTrailingMetadata(kRefusedKey, "1");
            }
            if (server_.uses_relays() && status_of(result.error()) == StatusCode::kUnavailable) {
                context_.AddTrailingMetadata(kAnsweredKey, "1");
            }
            for (const auto& [key, value] : trailers_of(result.error())) context_.AddTrailingMetadata(key, value);
            stream_.Finish(to_grpc(result.error()), tag);
            return;
        }
        const grpc::Slice slice{*result};
        reply_ = grpc::ByteBuffer{&slice, 1};
        stream_.WriteAndFinish(reply_, grpc::WriteOptions{}, grpc::Status::OK, tag);
    });
}

}  // namespace

Task<Result<std::unique_ptr<Server>>> start_grpc_server(Runtime runtime, Endpoint listen, GrpcOptions options,
                                                        std::map<std::string, Handler> handlers, Handler otherwise) {
    auto server = std::make_unique<GrpcServer>(runtime, std::move(handlers), std::move(otherwise));
    MR_CO_TRY_VOID(co_await server->start(std::move(listen), std::move(options)));
    co_return std::unique_ptr<Server>{std::move(server)};
}

}  // namespace millrace::rpc
