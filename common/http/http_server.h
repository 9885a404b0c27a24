// SPDX-License-Identifier: Apache-2.0
//
// A small HTTP/1.1 server. Pages such as /metrics answer GET and HEAD at once. A service takes any method and a body,
// and may wait. A connection ends after its request, unless the service keeps it. Thread rule: the runtime's executor.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/base/tunable.h"
#include "common/runtime/runtime.h"

namespace millrace::telemetry {

// The connection of a response that has no length.
class HttpOutlet {
public:
    // Returns false if the connection has ended. The server ends it if the client takes nothing for too long.
    virtual Task<bool> send(std::string_view text) = 0;
    virtual void close() = 0;
    virtual bool ended() const = 0;

    std::function<void()> on_end;  // runs if the client leaves or the server closes

protected:
    ~HttpOutlet() = default;
};

struct HttpResponse {
    int status = 200;
    std::string content_type = "text/plain; charset=utf-8";
    std::string body;
    std::vector<std::pair<std::string, std::string>> headers{};  // in addition to the usual ones
    bool keep_alive = false;                                     // the client may send another request
    // Replaces `body`. The connection no longer counts against connections_max, so the service must limit these.
    std::function<Task<void>(HttpOutlet&)> stream = nullptr;
    // The service's account of a large `body`, which the server keeps until the body is sent. With it, a slow client
    // gets time and does not count against connections_max.
    std::shared_ptr<void> account = nullptr;
};

struct HttpRequest {
    std::string path;           // without the query
    std::string authorization;  // the header's value, which is secret; empty if there is none
    const ByteStream* stream;   // the connection, for its peer's address and certificate
};

// Sees each well-formed request before its handler does, and may wait. Returns the response, or nothing to let the
// handler answer. HttpServer::close() waits for running hooks.
using HttpHook = std::function<Task<std::optional<HttpResponse>>(HttpRequest)>;

// The body of a request. It stays in the kernel until the service reads it, so a waiting request takes little memory.
class HttpBody {
public:
    virtual std::size_t bytes_max() const = 0;
    // Empty if the head declares none, as for chunks.
    virtual std::optional<std::uint64_t> length() const = 0;
    // Whether the head declares neither a length nor chunks, which means that there is no body.
    virtual bool is_undeclared() const = 0;
    // Whether bytes follow such a head all the same. With `waits`, they get a moment to arrive.
    virtual Task<bool> has_stray_bytes(bool waits) = 0;
    // Call it at most once. `has_room` gets the number of bytes so far, and may refuse them with kNoSpace.
    // Other errors: kTooLarge, kBadRequest, kTimedOut (it arrives too slowly), kClosed (the connection has ended).
    virtual Task<Result<std::string>> read(std::function<Result<void>(std::size_t)> has_room) = 0;

protected:
    ~HttpBody() = default;
};

// A request to a service. Nothing in it is decoded.
struct HttpCall {
    HttpRequest request;
    std::string method;
    std::string query;                           // without the "?"
    std::map<std::string, std::string> headers;  // names in lower case; commas join repeated headers
    HttpBody& body;
    std::chrono::nanoseconds time;  // the service keeps this limit itself
    // Frees the connection's place for others, if the service limits such calls itself.
    std::function<void()> step_aside;
};

struct HttpLimits {
    std::size_t head_bytes = 0;
    std::size_t body_bytes = 0;
};

// Answers all requests for its paths. The hook does not see them, so the service checks credentials itself.
class HttpService {
public:
    virtual ~HttpService() = default;
    virtual bool serves(std::string_view path) const = 0;
    // The limits for a path that takes larger requests than the options allow.
    virtual std::optional<HttpLimits> limits(std::string_view path) const = 0;
    // `call` is valid until the answer is complete.
    virtual Task<HttpResponse> answer(HttpCall& call) = 0;
    // Words the server's refusal of a body that has stalled.
    virtual HttpResponse refusal(const HttpCall& call, int status, std::string why) const = 0;
    // Ends the running answers. HttpServer::close() calls this.
    virtual Task<void> close() = 0;
};

struct HttpServerOptions {
    static constexpr TunableNumber kConnectionsMax{.initial = 64, .min = 1, .max = 10'000};
    static constexpr TunableTime kRequestTime{
        .initial = std::chrono::seconds{10}, .min = std::chrono::milliseconds{100}, .max = std::chrono::minutes{10}};
    // A load balancer must close an idle connection first, or it may send a request into a closing one. Amazon's waits
    // 60 seconds, and Google's 600.
    static constexpr TunableTime kIdleTime{
        .initial = std::chrono::seconds{620}, .min = std::chrono::milliseconds{100}, .max = std::chrono::hours{24}};

    // Limit on the request line and headers. A larger request gets status 431. A bearer token may have 16 KiB.
    std::size_t request_bytes_max = 24 * 1024;
    // Limit on connections served at once. One more waits in the server, and the rest in the kernel's queue.
    std::size_t connections_max = kConnectionsMax.initial;
    // While a connection is waiting, the server closes the oldest one once it reaches this age. Slow or stalled clients
    // therefore cannot block health checks.
    std::chrono::nanoseconds yield_after = std::chrono::seconds{1};
    // Time limit for each step of a request: its head, a pause in its body, its answer, and a small reply.
    std::chrono::nanoseconds request_time = kRequestTime.initial;
    HttpHook hook = nullptr;
    std::shared_ptr<HttpService> service = nullptr;
    // Limit on the body of a request to the service. A larger one gets status 413.
    std::size_t body_bytes_max = 256 * 1024;
    // How long a kept connection may wait for another request.
    std::chrono::nanoseconds idle_time = kIdleTime.initial;
    // Limit on the connections that wait for another request. They do not count against connections_max.
    std::size_t kept_max = 1024;
};

class HttpServer {
public:
    using Handler = std::function<HttpResponse()>;  // must not block

    // `handlers` is keyed by path, such as "/metrics". Errors: see Network::listen().
    static Task<Result<std::unique_ptr<HttpServer>>> start(Runtime runtime, Endpoint listen,
                                                           std::map<std::string, Handler> handlers,
                                                           HttpServerOptions options = {});
    virtual ~HttpServer() = default;
    virtual Endpoint local() const = 0;
    // Aborts responses in progress.
    virtual Task<void> close() = 0;
};

}  // namespace millrace::telemetry
