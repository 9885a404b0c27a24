// SPDX-License-Identifier: Apache-2.0
//
// A message-level connection to a segment store. It sends the Hello and keep-alives, and closes when the store stays
// silent for too long (docs/protocol/wire.md).
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "common/transport/connection.h"
#include "common/wire/messages.h"
#include "common/wire/records.h"

namespace millrace::client {

// After this many seconds without an answer, writers and readers ask the controller whether their segment has moved.
inline constexpr int kSilentSeconds = 6;

class SegmentLink {
public:
    // Connects and sends the Hello. Requests may follow immediately; the link checks the store's Hello when it arrives.
    // If `resources` ask for compression, the call waits for that Hello.
    // `resources` may be null, and otherwise outlives the link. Errors: kUnavailable, kTimedOut.
    static Task<Result<std::unique_ptr<SegmentLink>>> open(Runtime runtime, Endpoint endpoint, Deadline deadline,
                                                           transport::ConnectionResources* resources = nullptr);

    SegmentLink(Runtime runtime, std::unique_ptr<ByteStream> stream, transport::ConnectionResources* resources);
    ~SegmentLink();

    // Returns at least one message, in order, and handles Hellos and keep-alives itself. One call at a time.
    // Errors: those of transport::Connection; kUnavailable also for an undecodable frame, which closes the connection;
    // kUnsupported for incompatible protocol versions.
    Task<Result<std::vector<wire::Message>>> receive();

    void send(const wire::Message& message, ByteView suffix = {});
    void send(Bytes frames);
    std::size_t unsent_bytes() const { return connection_.queued_bytes(); }
    // Waits until no more than `at_most` bytes are unsent. Fails if the connection has ended.
    Task<Result<void>> drained(std::size_t at_most) { return connection_.drained(at_most); }

    // Calls `look` once a second until the connection ends. REQUIRES: called at most once.
    void every_second(std::function<void()> look);
    // Notices a silent store sooner than the owner's look each second can. After a send, and for as long as `waits`
    // returns true, a quiet store gets a keep-alive every second. While it does not answer, the link calls `silent`
    // four times a second. REQUIRES: called at most once.
    void watch_silence(std::function<bool()> waits, std::function<void()> silent);
    // Includes the bytes of Hellos and keep-alives.
    std::uint64_t received_bytes() const { return connection_.received_bytes(); }
    // Ends the connection to a silent store whose segment has moved.
    void abandon();

    // Aborts receive(), and returns immediately.
    void shut(Error reason);
    Task<void> close();

    const std::string& peer() const;

private:
    Task<Result<void>> ask_for_compression(Deadline deadline);
    Result<void> on_hello(const wire::Hello& hello);
    void look_for_silence_soon();
    void look_for_silence();
    void cancel_timers();

    transport::Connection connection_;
    std::string address_;  // as the controller names the store
    std::optional<Clock::TimerId> timer_;
    std::optional<Clock::TimerId> silence_timer_;
    std::function<bool()> waits_;
    std::function<void()> silent_;
    std::uint64_t received_seen_ = 0;
    int quiet_steps_ = 0;
};

}  // namespace millrace::client
