// SPDX-License-Identifier: Apache-2.0
//
// Sends a response that is large or has no length, and notices when its client leaves or stops reading.
// Thread rule: the runtime's executor. Lifetime: the stream outlives run().
#pragma once

#include <array>
#include <charconv>

#include "common/http/http_server.h"
#include "common/runtime/gate.h"

namespace millrace::telemetry {

class StreamOutlet final : public HttpOutlet {
public:
    StreamOutlet(const Runtime& runtime, ByteStream& stream, std::chrono::nanoseconds stall_max, bool in_chunks)
        : runtime_{runtime}, stream_{stream}, stall_max_{stall_max}, in_chunks_{in_chunks} {}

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
        // The empty chunk tells an end from a break.
        if (in_chunks_ && !ended_) co_await write_piece({});
        close();
        co_await reading.close();
    }

    Task<bool> send(std::string_view text) override {
        constexpr std::size_t kPieceBytes = 64 * 1024;
        for (std::size_t at = 0; at < text.size() && !ended_; at += kPieceBytes) {
            co_await write_piece(text.substr(at, kPieceBytes));
        }
        co_return !ended_;
    }

    void close() override {
        ended_ = true;
        stream_.close();
    }
    bool ended() const override { return ended_; }

private:
    Task<void> write_piece(std::string_view piece) {
        Clock& clock = runtime_.clock;
        const Clock::TimerId limit = clock.schedule(clock.now() + stall_max_, runtime_.executor, [this] { close(); });
        std::array<char, 16> digits{};
        char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), piece.size(), 16).ptr;
        const std::string size = std::string{digits.data(), end} + "\r\n";
        const std::array chunk{as_bytes(size), as_bytes(piece), as_bytes(std::string_view{"\r\n"})};
        const std::span<const ByteView> pieces{chunk};
        if (!co_await stream_.write(in_chunks_ ? pieces : pieces.subspan(1, 1))) close();
        clock.cancel(limit);
    }

    const Runtime& runtime_;
    ByteStream& stream_;
    const std::chrono::nanoseconds stall_max_;
    const bool in_chunks_;
    bool ended_ = false;
};

}  // namespace millrace::telemetry
