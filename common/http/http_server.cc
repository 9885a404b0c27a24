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

#include "common/http/content_coding.h"
#include "common/http/http_metrics.h"
#include "common/http/incoming.h"
#include "common/http/outlet.h"
#include "common/http/upload.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/time_slices.h"
#include "common/telemetry/log.h"
#include "common/telemetry/stray_clients.h"

namespace millrace::telemetry {

namespace {

using namespace std::chrono_literals;

// Back off after a failed accept, because the cause (such as too many open files) usually persists.
constexpr auto kAcceptPause = 50ms;
// A streamed or large response may stall, and a refused request may go on arriving, for this many request times.
constexpr int kPatience = 6;
// A refused request has ended when nothing has arrived for this long.
constexpr auto kLingerPause = 2s;
// Compressing less takes the loop no longer than the way to another thread and back.
constexpr std::size_t kCompressedOnLoopBytesMax = 16 * 1024;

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
        bool dismissed = false;
        bool answering = false;  // the service has the request, so closing the stream would not free the place
        bool in_head = false;    // a part of a request's head has arrived
        bool aside = false;
        bool kept = false;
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
            if (!oldest.dismissed) {
                metrics_.evicted.add();
                dismiss_slow(oldest);
            }
            // The closed connection's coroutine soon ends and frees its place.
            co_await changed_.wait();
        }
    }

    void serve_in_background(const std::shared_ptr<ByteStream>& stream) {
        const auto place = places_.insert(places_.end(), Place{stream, runtime_.clock.now()});
        gate_.spawn(sliced_, [this, place]() -> Task<void> {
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

    void step_back(Seat place) {
        place->since = runtime_.clock.now();
        places_.splice(places_.end(), std::exchange(place->aside, false) ? aside_ : places_, place);
    }

    // Answers for a connection whose coroutine waits for bytes, and then ends that wait.
    void dismiss(Place& place, const HttpResponse& response) {
        if (std::exchange(place.dismissed, true)) return;
        metrics_.count(response.status);
        gate_.spawn(runtime_.executor,
                    [this, stream = place.stream,
                     text = head_of(response, runtime_.clock.wall_now()) + response.body]() -> Task<void> {
                        const Clock::TimerId limit = close_after(*stream, options_.yield_after);
                        const std::array pieces{as_bytes(text)};
                        (void)co_await stream->write(pieces);
                        runtime_.clock.cancel(limit);
                        stream->close();
                    });
    }

    void dismiss_slow(Place& place) {
        if (place.in_head) {
            dismiss(place, refusal(http::status::request_timeout,
                                   "the request line and headers arrived too slowly; send them at once"));
        } else {
            place.dismissed = true;
            place.stream->close();
        }
    }

    struct Reply {
        HttpResponse response;
        bool head_only = false;
        bool whole = false;  // the entire request has arrived, and nothing after it
        bool is_last = false;
    };

    // `place` lives until the caller's coroutine has ended.
    Task<void> serve(Seat place) {
        ByteStream& stream = *place->stream;
        const std::chrono::nanoseconds patience = kPatience * options_.request_time;
        stream.allow_stall(patience);
        std::function<Task<void>(HttpOutlet&)> fill;
        bool in_chunks = false;
        do {
            Incoming in{options_.request_bytes_max};
            if (place->kept) {
                if (!co_await await_request(place, in)) break;
            }
            // Each timer is cancelled on its executor before `place` is destroyed.
            const Clock::TimerId limit = runtime_.clock.schedule(runtime_.clock.now() + options_.request_time,
                                                                 runtime_.executor, [&] { dismiss_slow(*place); });
            std::optional<Reply> reply = co_await read_request(place, in, limit);
            runtime_.clock.cancel(limit);
            if (!reply || place->dismissed) break;
            HttpResponse& response = reply->response;
            const bool is_modern = in.parser.is_header_done() && in.parser.get().version() == 11;
            place->kept = response.keep_alive = response.keep_alive && !response.stream && reply->whole &&
                                                !reply->is_last && is_modern && in.parser.keep_alive() &&
                                                kept_ < options_.kept_max;
            if (place->kept) ++kept_;
            // Some clients pass on nothing of a reply without chunks until their buffer is full.
            in_chunks = response.stream && is_modern;
            if (in_chunks) response.headers.emplace_back("Transfer-Encoding", "chunked");
            co_await compress(place, in, response);
            if (!co_await send(place, *reply)) continue;
            if (!reply->whole && !response.stream) co_await linger(place);
            if (!reply->head_only) fill = std::move(response.stream);
        } while (place->kept);
        if (!fill) co_return;
        step_aside(place);
        metrics_.streams.add(1);
        StreamOutlet outlet{runtime_, stream, patience, in_chunks};
        co_await outlet.run(fill);
        metrics_.streams.add(-1);
    }

    // The length of a compressed reply can betray a secret that stands beside an attacker's text. Services hand out
    // secrets only in replies to POST, so only those to GET are compressed. A stream stays plain, because its
    // compressor would take memory for as long as its client stays.
    Task<void> compress(Seat place, const Incoming& in, HttpResponse& response) {
        if (response.status != 200 || response.stream) co_return;
        const http::verb method = in.parser.get().method();
        if (method != http::verb::get && method != http::verb::head) co_return;
        if (!is_worth_compressing(response.content_type, response.body.size())) co_return;
        response.headers.emplace_back("Vary", "Accept-Encoding");
        const std::string_view coding = preferred_coding(in.headers()["accept-encoding"]);
        if (coding.empty()) co_return;
        response.headers.emplace_back("Content-Encoding", coding);
        if (response.body.size() <= kCompressedOnLoopBytesMax) co_return compress_in_place(response.body, coding);
        // Either its account or its place bounds the memory of a reply that waits here.
        if (!response.account) step_back(place);
        place->answering = true;
        const Permits::Permit turn = co_await compressors_.take();
        co_await run_blocking(runtime_.blocking, [&body = response.body, coding] {
            compress_in_place(body, coding);
            return true;
        });
        place->answering = false;
    }

    Task<bool> send(Seat place, const Reply& reply) {
        ByteStream& stream = *place->stream;
        const HttpResponse& response = reply.response;
        metrics_.count(response.status);
        const std::string head = head_of(response, runtime_.clock.wall_now());
        const std::string_view body = reply.head_only ? std::string_view{} : response.body;
        if (response.account) {
            StreamOutlet outlet{runtime_, stream, kPatience * options_.request_time, false};
            co_await outlet.send(head);
            co_return co_await outlet.send(body);
        }
        // The client gets time to take its reply before it must yield.
        step_back(place);
        changed_.notify_all();
        const Clock::TimerId limit = close_after(stream, std::max<std::chrono::nanoseconds>(options_.request_time, 1s));
        std::vector<ByteView> pieces{as_bytes(head)};
        if (!body.empty()) pieces.push_back(as_bytes(body));
        const Result<void> written = co_await stream.write(pieces);
        runtime_.clock.cancel(limit);
        if (!written) stream.close();
        co_return written.ok();
    }

    // Waits without a place for the first bytes of a kept connection's next request, and then for a place.
    Task<bool> await_request(Seat place, Incoming& in) {
        step_aside(place);
        const Clock::TimerId limit = close_after(*place->stream, options_.idle_time);
        const bool arrives = co_await in.receive(*place->stream);
        runtime_.clock.cancel(limit);
        if (arrives) co_await wait_for_a_place();
        --kept_;
        place->kept = false;
        step_back(place);
        co_return arrives;
    }

    Clock::TimerId close_after(ByteStream& stream, std::chrono::nanoseconds time) {
        return runtime_.clock.schedule(runtime_.clock.now() + time, runtime_.executor, [&stream] { stream.close(); });
    }

    // Returns a refusal if the head is invalid. Errors: kClosed.
    Task<Result<std::optional<Reply>>> read_head(Place& place, Incoming& in) {
        for (bool has_bytes = in.filled > 0; !in.parser.is_header_done(); has_bytes = false) {
            if (!has_bytes && in.is_full()) {
                const std::size_t head_bytes = limits_of(path_of(in.early_target())).head_bytes;
                if (in.buffer.size() >= head_bytes) co_return too_large(head_bytes);
                in.buffer.resize(head_bytes);
            }
            if (!has_bytes) {
                if (!co_await in.receive(*place.stream)) co_return connection_ended();
            }
            place.in_head = true;
            const boost::system::error_code error = in.parse();
            if (error == http::error::need_more) continue;
            if (error == http::error::header_limit || error == http::error::buffer_overflow)
                co_return too_large(in.buffer.size());
            if (error && !in.parser.is_header_done()) {
                report_if_kafka(in.buffer.view().first(in.filled), place.stream->peer());
                co_return std::optional{
                    Reply{refusal(http::status::bad_request, "not an HTTP/1.1 request: " + error.message())}};
            }
        }
        co_return std::optional<Reply>{};
    }

    Task<Reply> ask_service(Seat place, Incoming& in, HttpRequest hooked) {
        const auto& request = in.parser.get();
        const std::string_view target{request.target().data(), request.target().size()};
        const std::size_t question = target.find('?');
        Upload upload{runtime_, gate_, place->stream, in, limits_of(hooked.path).body_bytes, options_.request_time};
        HttpCall call{.request = std::move(hooked),
                      .method = {request.method_string().data(), request.method_string().size()},
                      .query = question == target.npos ? "" : std::string{target.substr(question + 1)},
                      .headers = in.headers(),
                      .body = upload,
                      .time = options_.request_time,
                      .step_aside = [this, place] { step_aside(place); }};
        upload.on_stall = [&](const Error& why) {
            dismiss(*place, options_.service->refusal(call, 408, why.detail()));
        };
        place->answering = true;
        Reply reply{co_await options_.service->answer(call), call.method == "HEAD"};
        place->answering = false;
        reply.is_last = upload.is_listening();
        reply.whole = reply.is_last || (in.parser.is_done() && in.filled == 0 && !upload.had_stray_bytes());
        co_return reply;
    }

    // Returns the reply to the next request, or nothing if the connection has ended. The service keeps the time limit
    // itself, so this cancels `limit` for it.
    Task<std::optional<Reply>> read_request(Seat place, Incoming& in, Clock::TimerId limit) {
        Result<std::optional<Reply>> refused = co_await read_head(*place, in);
        place->in_head = false;
        if (!refused || place->dismissed) co_return std::nullopt;
        if (*refused) co_return std::move(*refused);
        const auto& request = in.parser.get();
        const bool head_only = request.method() == http::verb::head;
        const std::string_view target{request.target().data(), request.target().size()};
        const std::string wanted = path_of(target);
        const auto credentials = request[http::field::authorization];
        HttpRequest hooked{wanted, {credentials.begin(), credentials.end()}, place->stream.get()};
        if (options_.service && options_.service->serves(wanted)) {
            runtime_.clock.cancel(limit);
            co_return co_await ask_service(place, in, std::move(hooked));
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
        const bool whole = in.filled == 0;
        if (options_.hook) {
            std::optional<HttpResponse> response = co_await options_.hook(std::move(hooked));
            // A handler may rely on parts that stop when the server closes.
            if (gate_.closed()) co_return std::nullopt;
            if (response) co_return Reply{std::move(*response), head_only, whole};
        }
        const auto handler = handlers_.find(wanted);
        if (handler == handlers_.end()) {
            std::string known;
            for (const auto& [path, ignored] : handlers_) known += " " + path;
            co_return Reply{refusal(http::status::not_found, "not found; served here:" + known), head_only, whole};
        }
        co_return Reply{handler->second(), head_only, whole};
    }

    HttpLimits limits_of(std::string_view path) const {
        const HttpLimits usual{options_.request_bytes_max, options_.body_bytes_max};
        return options_.service ? options_.service->limits(path).value_or(usual) : usual;
    }

    static std::optional<Reply> too_large(std::size_t head_bytes) {
        return Reply{refusal(http::status::request_header_fields_too_large,
                             "request line and headers are limited to " + std::to_string(head_bytes) + " bytes")};
    }

    // Drains a refused request that is still arriving. Closing with unread bytes would reset the connection, and many
    // clients read the reply only after they have sent everything.
    Task<void> linger(Seat place) {
        ByteStream& stream = *place->stream;
        if (++lingering_ <= options_.kept_max) step_aside(place);
        const Clock::TimerId limit = close_after(stream, kPatience * options_.request_time);
        stream.end_writing();
        ByteBuffer buffer(16 * 1024);
        for (bool arrives = true; arrives;) {
            const Clock::TimerId pause = close_after(stream, kLingerPause);
            const auto count = co_await stream.read_some(buffer.mutable_view());
            runtime_.clock.cancel(pause);
            arrives = count.ok() && *count > 0;
        }
        runtime_.clock.cancel(limit);
        --lingering_;
    }

    const Runtime runtime_;
    const Executor sliced_ = in_time_slices(runtime_.executor, runtime_.clock);
    const HttpServerOptions options_;
    const std::map<std::string, Handler> handlers_;
    const std::unique_ptr<Listener> listener_;

    HttpMetrics metrics_;
    std::list<Place> places_;  // the oldest first; above connections_max only while replies leave
    std::list<Place> aside_;
    std::size_t kept_ = 0;
    std::size_t lingering_ = 0;
    Permits compressors_{2};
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
