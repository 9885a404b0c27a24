// SPDX-License-Identifier: Apache-2.0
#include "common/http/http_server.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <list>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/beast/http/status.hpp>
#include <boost/beast/http/verb.hpp>

#include "common/http/http_metrics.h"
#include "common/http/incoming.h"
#include "common/http/outlet.h"
#include "common/runtime/gate.h"
#include "common/telemetry/log.h"

namespace millrace::telemetry {

namespace {

using namespace std::chrono_literals;

// Back off after a failed accept, because the cause (such as too many open files) usually persists.
constexpr auto kAcceptPause = 50ms;
// The server briefly drains a refused request that is still arriving. Closing with unread bytes would reset the
// connection and could discard the reply.
constexpr auto kLingerTime = 250ms;
constexpr std::size_t kLingerBytesMax = 16 * 1024 * 1024;
// A kept connection may be idle, and a streamed response may stall, for this many times the request time.
constexpr int kPatience = 6;
constexpr std::size_t kSmallBodyBytes = 16 * 1024;
constexpr std::size_t kBodyStepBytes = 256 * 1024;

HttpResponse refusal(http::status status, std::string_view why) {
    return HttpResponse{static_cast<int>(status), "text/plain; charset=utf-8", std::string{why} + "\n"};
}

// Returns the path of a request target. Strips the query, and the scheme and host of a proxy-style target.
std::string path_of(std::string_view target) {
    if (target.starts_with("http://") || target.starts_with("https://")) {
        target.remove_prefix(target.find("//") + 2);
        const std::size_t slash = target.find('/');
        if (slash == std::string_view::npos) return "/";
        target.remove_prefix(slash);
    }
    return std::string{target.substr(0, target.find('?'))};
}

// "Sun, 06 Nov 1994 08:49:37 GMT". strftime() would take the names from the locale.
std::string http_date(WallTime time) {
    const auto day = std::chrono::floor<std::chrono::days>(time);
    const std::chrono::year_month_day date{day};
    const auto seconds = static_cast<int>((time - day) / 1s);
    const std::size_t weekday = std::chrono::weekday{day}.c_encoding();
    const std::size_t month = static_cast<unsigned>(date.month()) - 1;
    std::array<char, 64> text{};
    (void)std::snprintf(text.data(), text.size(), "%.3s, %02u %.3s %04d %02d:%02d:%02d GMT",
                        &"SunMonTueWedThuFriSat"[3 * weekday], static_cast<unsigned>(date.day()),
                        &"JanFebMarAprMayJunJulAugSepOctNovDec"[3 * month], static_cast<int>(date.year()),
                        seconds / 3600, seconds / 60 % 60, seconds % 60);
    return text.data();
}

std::string head_of(const HttpResponse& response, WallTime now) {
    const auto reason = http::obsolete_reason(static_cast<http::status>(response.status));
    std::string head = "HTTP/1.1 " + std::to_string(response.status) + " ";
    head.append(reason.data(), reason.size());
    head += "\r\nServer: millrace\r\nDate: " + http_date(now);
    if (response.status != static_cast<int>(http::status::no_content)) {
        head += "\r\nContent-Type: " + response.content_type;
        if (!response.stream) head += "\r\nContent-Length: " + std::to_string(response.body.size());
    }
    for (const auto& [name, value] : response.headers) head += "\r\n" + name + ": " + value;
    head += response.keep_alive ? "\r\n\r\n" : "\r\nConnection: close\r\n\r\n";
    return head;
}

class SmallHttpServer final : public HttpServer {
public:
    SmallHttpServer(Runtime runtime, std::unique_ptr<Listener> listener, std::map<std::string, Handler> handlers,
                    HttpServerOptions options)
        : runtime_{std::move(runtime)},
          options_{options},
          handlers_{std::move(handlers)},
          listener_{std::move(listener)} {}

    void begin() {
        gate_.spawn(runtime_.executor, [this]() -> Task<void> { co_await accept_all(); });
    }

    Endpoint local() const override { return listener_->local(); }

    Task<void> close() override {
        gate_.shut();
        listener_->close();
        for (const Place& place : places_) place.stream->close();
        for (const Place& place : aside_) place.stream->close();
        changed_.notify_all();
        if (options_.service) co_await options_.service->close();
        co_await gate_.close();
    }

private:
    struct Place {
        std::shared_ptr<ByteStream> stream;
        MonotonicTime since;
        bool evicted = false;
        bool answering = false;  // the service has the request, so closing the stream would not free the place
        bool aside = false;
        bool kept = false;
        std::size_t body_bytes = 0;
    };
    using Seat = std::list<Place>::iterator;

    Task<void> accept_all() {
        while (!gate_.closed()) {
            auto accepted = co_await listener_->accept();
            if (accepted.ok()) {
                metrics_.accepted.add();
                const std::shared_ptr<ByteStream> stream = std::move(accepted).value();
                co_await wait_for_a_place();
                if (!gate_.closed()) serve_in_background(stream);
            } else if (!gate_.closed()) {
                MR_LOG_WARN("http connection not accepted", {"reason", accepted.error().detail()});
                co_await changed_.wait_until(runtime_.clock, runtime_.clock.now() + kAcceptPause);
            }
        }
    }

    Task<void> wait_for_a_place() {
        while (!gate_.closed() && places_.size() >= options_.connections_max) {
            const auto found = std::ranges::find_if(places_, [](const Place& one) { return !one.answering; });
            if (found == places_.end()) {
                co_await changed_.wait();
                continue;
            }
            Place& oldest = *found;
            const MonotonicTime yields = oldest.since + options_.yield_after;
            if (runtime_.clock.now() < yields) {
                co_await changed_.wait_until(runtime_.clock, yields);
                continue;
            }
            if (!std::exchange(oldest.evicted, true)) {
                metrics_.evicted.add();
                oldest.stream->close();
            }
            // The closed connection's coroutine soon ends and frees its place.
            co_await changed_.wait();
        }
    }

    void serve_in_background(const std::shared_ptr<ByteStream>& stream) {
        const auto place = places_.insert(places_.end(), Place{stream, runtime_.clock.now()});
        gate_.spawn(runtime_.executor, [this, place]() -> Task<void> {
            co_await serve(place);
            place->stream->close();
            (place->aside ? aside_ : places_).erase(place);
            changed_.notify_all();
        });
    }

    void step_aside(Seat place) {
        if (std::exchange(place->aside, true)) return;
        aside_.splice(aside_.end(), places_, place);
        changed_.notify_all();
    }

    // `place` lives until the caller's coroutine has ended.
    Task<void> serve(Seat place) {
        ByteStream& stream = *place->stream;
        stream.allow_stall(options_.request_time);
        std::function<Task<void>(HttpOutlet&)> fill;
        do {
            Incoming in{options_.request_bytes_max};
            if (place->kept && !co_await await_request(place, in)) break;
            // The timer is cancelled on its executor before `stream` is destroyed.
            Clock::TimerId limit = close_after(stream, options_.request_time);
            bool whole = false;
            auto reply = co_await read_request(place, in, whole, limit);
            bodies_bytes_ -= std::exchange(place->body_bytes, 0);
            if (reply) {
                HttpResponse& response = reply->response;
                place->kept = response.keep_alive = response.keep_alive && !response.stream && whole &&
                                                    in.parser.get().version() == 11 && in.parser.keep_alive() &&
                                                    kept_ < options_.kept_max;
                if (place->kept) ++kept_;
                metrics_.count(response.status);
                const std::string head = head_of(response, runtime_.clock.wall_now());
                std::vector<ByteView> pieces{as_bytes(head)};
                if (!reply->head_only) pieces.push_back(as_bytes(response.body));
                const auto written = co_await stream.write(pieces);
                if (written.ok() && !whole) co_await linger(stream);
                if (written.ok() && !reply->head_only) fill = std::move(response.stream);
            }
            runtime_.clock.cancel(limit);
        } while (place->kept);
        if (!fill) co_return;
        step_aside(place);
        metrics_.streams.add(1);
        StreamOutlet outlet{runtime_, stream, kPatience * options_.request_time};
        co_await outlet.run(fill);
        metrics_.streams.add(-1);
    }

    // Waits without a place for the first bytes of a kept connection's next request, and then for a place.
    Task<bool> await_request(Seat place, Incoming& in) {
        step_aside(place);
        const Clock::TimerId limit = close_after(*place->stream, kPatience * options_.request_time);
        const bool arrives = co_await in.receive(*place->stream);
        runtime_.clock.cancel(limit);
        if (arrives) co_await wait_for_a_place();
        --kept_;
        place->kept = place->aside = false;
        place->since = runtime_.clock.now();
        places_.splice(places_.end(), aside_, place);
        co_return arrives;
    }

    Clock::TimerId close_after(ByteStream& stream, std::chrono::nanoseconds time) {
        return runtime_.clock.schedule(runtime_.clock.now() + time, runtime_.executor, [&stream] { stream.close(); });
    }

    struct Reply {
        HttpResponse response;
        bool head_only = false;
    };

    // Reads a request and returns the reply, or nothing if the client disconnected. Sets `whole` if the entire request
    // has arrived. May replace `limit`, the timer that closes the connection.
    Task<std::optional<Reply>> read_request(Seat seat, Incoming& in, bool& whole, Clock::TimerId& limit) {
        Place& place = *seat;
        ByteStream& stream = *place.stream;
        const MonotonicTime ends_at = runtime_.clock.now() + options_.request_time;
        for (bool has_bytes = in.filled > 0; !in.parser.is_header_done(); has_bytes = false) {
            if (!has_bytes && in.is_full()) {
                const std::size_t head_bytes = limits_of(path_of(in.early_target())).head_bytes;
                if (in.buffer.size() >= head_bytes) co_return too_large(head_bytes);
                in.buffer.resize(head_bytes);
            }
            if (!has_bytes && !co_await in.receive(stream)) co_return std::nullopt;
            const boost::system::error_code error = in.parse();
            if (error == http::error::need_more) continue;
            if (error == http::error::header_limit || error == http::error::buffer_overflow)
                co_return too_large(in.buffer.size());
            if (error && !in.parser.is_header_done()) {
                co_return Reply{refusal(http::status::bad_request, "not an HTTP/1.1 request: " + error.message())};
            }
        }
        const auto& request = in.parser.get();
        const bool head_only = request.method() == http::verb::head;
        const std::string_view target{request.target().data(), request.target().size()};
        const std::string wanted = path_of(target);
        const auto credentials = request[http::field::authorization];
        HttpRequest hooked{wanted, {credentials.begin(), credentials.end()}, &stream};
        if (options_.service && options_.service->serves(wanted)) {
            const std::size_t question = target.find('?');
            HttpCall call{.request = std::move(hooked),
                          .method = {request.method_string().data(), request.method_string().size()},
                          .query = question == target.npos ? "" : std::string{target.substr(question + 1)},
                          .headers = in.headers(),
                          .body = {},
                          .ends_at = ends_at,
                          .step_aside = [this, seat] { step_aside(seat); }};
            const Result<void> read = co_await read_body(place, in, limits_of(wanted).body_bytes);
            if (gate_.closed() || place.evicted || (!read && read.error().is(ErrorCode::kClosed)))
                co_return std::nullopt;
            if (!read) {
                const int status = read.error().is(ErrorCode::kTooLarge)  ? 413
                                   : read.error().is(ErrorCode::kNoSpace) ? 429
                                                                          : 400;
                co_return Reply{options_.service->refusal(call, status, read.error().detail()), head_only};
            }
            whole = in.filled == 0;
            call.body = std::move(in.parser.get().body());
            // The service keeps the time limit itself, and its reply must still get out.
            runtime_.clock.cancel(limit);
            place.answering = true;
            HttpResponse response = co_await options_.service->answer(std::move(call));
            place.answering = false;
            // The client gets time to take its reply before it must yield.
            place.since = runtime_.clock.now();
            changed_.notify_all();
            limit = close_after(stream, std::max<std::chrono::nanoseconds>(ends_at - runtime_.clock.now(), 1s));
            co_return Reply{std::move(response), head_only};
        }
        if (!head_only && request.method() != http::verb::get) {
            HttpResponse response = refusal(http::status::method_not_allowed, "only GET and HEAD are served here");
            response.headers = {{"Allow", "GET, HEAD"}};
            co_return Reply{std::move(response)};
        }
        const bool has_body = in.parser.chunked() || in.parser.content_length().value_or(0) > 0;
        if (has_body) {
            co_return Reply{refusal(http::status::bad_request, "a request with a body is not served here"), head_only};
        }
        whole = in.filled == 0;
        if (options_.hook) {
            std::optional<HttpResponse> response = co_await options_.hook(std::move(hooked));
            // A handler may rely on parts that stop when the server closes.
            if (gate_.closed()) co_return std::nullopt;
            if (response) co_return Reply{std::move(*response), head_only};
        }
        const auto handler = handlers_.find(wanted);
        if (handler == handlers_.end()) {
            std::string known;
            for (const auto& [path, ignored] : handlers_) known += " " + path;
            co_return Reply{refusal(http::status::not_found, "not found; served here:" + known), head_only};
        }
        co_return Reply{handler->second(), head_only};
    }

    HttpLimits limits_of(std::string_view path) const {
        const HttpLimits usual{options_.request_bytes_max, options_.body_bytes_max};
        return options_.service ? options_.service->limits(path).value_or(usual) : usual;
    }

    // Counts the body as it arrives, so that a length alone takes nothing from others.
    Result<void> count_body(Place& place, std::size_t bytes) {
        bodies_bytes_ += bytes - std::exchange(place.body_bytes, bytes);
        if (bytes <= kSmallBodyBytes || bodies_bytes_ <= options_.bodies_bytes_max) return ok();
        return Error{ErrorCode::kNoSpace, "the bodies of all running requests are limited to " +
                                              std::to_string(options_.bodies_bytes_max) + " bytes; try again"};
    }

    // Errors: kClosed (the connection has ended), kTooLarge, kNoSpace, kBadRequest.
    Task<Result<void>> read_body(Place& place, Incoming& in, std::size_t bytes_max) {
        ByteStream& stream = *place.stream;
        const auto ended = [] { return Error{ErrorCode::kClosed, "the connection has ended"}; };
        const auto oversized = [bytes_max] {
            return Error{ErrorCode::kTooLarge, "the body is limited to " + std::to_string(bytes_max) + " bytes"};
        };
        const std::uint64_t length = in.parser.content_length().value_or(0);
        if (length > bytes_max) co_return oversized();
        if (!in.parser.is_done() && boost::beast::iequals(in.parser.get()[http::field::expect], "100-continue")) {
            const std::vector<ByteView> go_on{as_bytes(std::string_view{"HTTP/1.1 100 Continue\r\n\r\n"})};
            if (!co_await stream.write(go_on)) co_return ended();
        }
        if (length > in.buffer.size()) in.buffer.resize(std::max(in.buffer.size(), kBodyStepBytes));
        while (!in.parser.is_done()) {
            const boost::system::error_code error =
                in.filled == 0 ? make_error_code(http::error::need_more) : in.parse();
            if (in.parser.get().body().size() > bytes_max) co_return oversized();
            MR_CO_TRY_VOID(count_body(place, in.parser.get().body().size()));
            if (!error) continue;
            if (error != http::error::need_more || in.is_full()) {
                co_return Error{ErrorCode::kBadRequest, "the body is not valid HTTP/1.1: " + error.message()};
            }
            if (!co_await in.receive(stream)) co_return ended();
        }
        co_return ok();
    }

    static Reply too_large(std::size_t head_bytes) {
        return Reply{refusal(http::status::request_header_fields_too_large,
                             "request line and headers are limited to " + std::to_string(head_bytes) + " bytes")};
    }

    Task<void> linger(ByteStream& stream) {
        const Clock::TimerId limit = close_after(stream, kLingerTime);
        ByteBuffer buffer(4096);
        for (std::size_t read = 0; read < kLingerBytesMax;) {
            const auto count = co_await stream.read_some(buffer.mutable_view());
            if (!count.ok() || *count == 0) break;
            read += *count;
        }
        runtime_.clock.cancel(limit);
    }

    const Runtime runtime_;
    const HttpServerOptions options_;
    const std::map<std::string, Handler> handlers_;
    const std::unique_ptr<Listener> listener_;

    HttpMetrics metrics_;
    std::list<Place> places_;  // the oldest first; at most connections_max
    std::list<Place> aside_;
    std::size_t kept_ = 0;
    std::size_t bodies_bytes_ = 0;
    Signal changed_;  // notified when a connection or an answer ends, or closing begins
    Gate gate_;
};

}  // namespace

Task<Result<std::unique_ptr<HttpServer>>> HttpServer::start(Runtime runtime, Endpoint listen,
                                                            std::map<std::string, Handler> handlers,
                                                            HttpServerOptions options) {
    MR_CO_TRY(auto listener, co_await runtime.network.listen(std::move(listen)));
    auto server =
        std::make_unique<SmallHttpServer>(std::move(runtime), std::move(listener), std::move(handlers), options);
    server->begin();
    co_return std::unique_ptr<HttpServer>{std::move(server)};
}

}  // namespace millrace::telemetry
