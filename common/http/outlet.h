// SPDX-License-Identifier: Apache-2.0
//
// Sends a response that has no length, and notices when its client leaves or stops reading.
// Thread rule: the runtime's executor. Lifetime: the stream outlives run().
#pragma once

#include <array>

#include "common/http/http_server.h"
#include "common/runtime/gate.h"

namespace millrace::telemetry {

class StreamOutlet final : public HttpOutlet {
public:
    StreamOutlet(const Runtime& runtime, ByteStream& stream, std::chrono::nanoseconds stall_max)
        : runtime_{runtime}, stream_{stream}, stall_max_{stall_max} {}

    Task<void> run(const std::function<Task<void>(HttpOutlet&)>& fill) {
        stream_.allow_stall(stall_max_);
        Gate reading;
        reading.spawn(runtime_.executor, [this]() -> Task<void> {
            // The client has nothing more to say, so any outcome ends the response.
            std::array<std::byte, 16> ignored{};
            (void)co_await stream_.read_some(ignored);
            close();
            if (on_end) on_end();
        });
        co_await fill(*this);
        on_end = nullptr;
        close();
        co_await reading.close();
    }

    Task<bool> send(std::string_view text) override {
        constexpr std::size_t kPieceBytes = 64 * 1024;
        Clock& clock = runtime_.clock;
        for (std::size_t at = 0; at < text.size() && !ended_; at += kPieceBytes) {
            const Clock::TimerId limit =
                clock.schedule(clock.now() + stall_max_, runtime_.executor, [this] { close(); });
            const std::array pieces{as_bytes(text.substr(at, kPieceBytes))};
            if (!co_await stream_.write(pieces)) close();
            clock.cancel(limit);
        }
        co_return !ended_;
    }

    void close() override {
        ended_ = true;
        stream_.close();
    }
    bool ended() const override { return ended_; }

private:
    const Runtime& runtime_;
    ByteStream& stream_;
    const std::chrono::nanoseconds stall_max_;
    bool ended_ = false;
};

}  // namespace millrace::telemetry
