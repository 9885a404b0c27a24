// SPDX-License-Identifier: Apache-2.0
//
// Receives the body of a request for as long as it makes progress.
// Thread rule: the runtime's executor. Lifetime: the arguments outlive the object.
#pragma once

#include <array>
#include <memory>

#include "common/http/http_server.h"
#include "common/http/incoming.h"
#include "common/runtime/gate.h"

namespace millrace::telemetry {

class Upload final : public HttpBody {
public:
    // Each byte earns a body a millisecond, so that a trickle cannot hold its memory for ever.
    static constexpr std::chrono::milliseconds kTimePerByte{1};

    // REQUIRES: `in` has a complete head.
    Upload(const Runtime& runtime, Gate& gate, std::shared_ptr<ByteStream> stream, Incoming& in, std::size_t bytes_max,
           std::chrono::nanoseconds pause_max)
        : runtime_{runtime},
          gate_{gate},
          stream_{std::move(stream)},
          in_{in},
          bytes_max_{bytes_max},
          pause_max_{pause_max} {}

    // Runs when nothing has arrived for `pause_max`. It must close the stream.
    std::function<void(const Error&)> on_stall;

    std::size_t bytes_max() const override { return bytes_max_; }
    std::optional<std::uint64_t> length() const override {
        const auto declared = in_.parser.content_length();
        return declared ? std::optional{*declared} : std::nullopt;
    }
    bool is_undeclared() const override { return !length() && !in_.parser.chunked(); }

    Task<bool> has_stray_bytes(bool waits) override {
        constexpr std::chrono::milliseconds kMoment{500};
        if (in_.filled > 0 || !waits) co_return in_.filled > 0;
        // Only the end of the connection can end a read, so the read may outlive this object.
        arrived_ = std::make_shared<OneShot<bool>>();
        gate_.spawn(runtime_.executor, [stream = stream_, arrived = arrived_]() -> Task<void> {
            std::array<std::byte, 16> ignored{};
            const auto count = co_await stream->read_some(ignored);
            arrived->set(count.ok() && *count > 0);
        });
        const auto arrived = co_await arrived_->wait_until(runtime_.clock, runtime_.clock.now() + kMoment);
        co_return had_stray_bytes_ = arrived.value_or(false);
    }
    bool had_stray_bytes() const { return had_stray_bytes_; }
    // Whether has_stray_bytes() has left a read behind. Nothing else may read from the stream then.
    bool is_listening() const { return arrived_ && !had_stray_bytes_; }

    Task<Result<std::string>> read(std::function<Result<void>(std::size_t)> has_room) override {
        constexpr std::size_t kStepBytes = 64 * 1024;
        if (length().value_or(0) > bytes_max_) co_return oversized();
        if (!in_.parser.is_done() && boost::beast::iequals(in_.parser.get()[http::field::expect], "100-continue")) {
            const std::array go_on{as_bytes(std::string_view{"HTTP/1.1 100 Continue\r\n\r\n"})};
            if (!co_await stream_->write(go_on)) co_return connection_ended();
        }
        if (length().value_or(0) > in_.buffer.size()) in_.buffer.resize(std::max(in_.buffer.size(), kStepBytes));
        Clock& clock = runtime_.clock;
        const MonotonicTime begin = clock.now();
        std::string& body = in_.parser.get().body();
        while (!in_.parser.is_done()) {
            const boost::system::error_code error =
                in_.filled == 0 ? make_error_code(http::error::need_more) : in_.parse();
            if (body.size() > bytes_max_) co_return oversized();
            MR_CO_TRY_VOID(has_room(body.size()));
            if (!error) continue;
            if (error != http::error::need_more || in_.is_full()) {
                co_return Error{ErrorCode::kBadRequest, "the body is not valid HTTP/1.1: " + error.message()};
            }
            if (clock.now() - begin > pause_max_ + kTimePerByte * body.size()) co_return too_slow();
            const Clock::TimerId limit =
                clock.schedule(clock.now() + pause_max_, runtime_.executor, [this] { on_stall(too_slow()); });
            const bool arrives = co_await in_.receive(*stream_);
            clock.cancel(limit);
            if (!arrives) co_return connection_ended();
        }
        co_return std::move(body);
    }

private:
    Error oversized() const {
        return {ErrorCode::kTooLarge, "the body is limited to " + std::to_string(bytes_max_) + " bytes"};
    }
    static Error too_slow() {
        return {ErrorCode::kTimedOut,
                "the body paused for longer than http-request-timeout-seconds, or arrived at under 1 KB a second; "
                "the request had no effect, so send it again"};
    }

    const Runtime& runtime_;
    Gate& gate_;
    const std::shared_ptr<ByteStream> stream_;
    Incoming& in_;
    const std::size_t bytes_max_;
    const std::chrono::nanoseconds pause_max_;
    std::shared_ptr<OneShot<bool>> arrived_;
    bool had_stray_bytes_ = false;
};

}  // namespace millrace::telemetry
