// SPDX-License-Identifier: Apache-2.0
//
// Reads and appends to the single segment of a byte stream. Calls wait for a slow store as long as its connection
// lives, and reconnect for the client's retry timeout. Thread rule: executor-confined. Lifetime: close() and all calls
// must have completed before destruction.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "client/client_core.h"
#include "common/wire/messages.h"

namespace millrace::client {

class ByteSegment {
public:
    ByteSegment(ClientCore& client, StreamName stream);

    // Call this first. kFailedPrecondition: the stream has more than one segment.
    Task<Result<wire::StreamSegmentInfo>> open();
    Task<Result<wire::StreamSegmentInfo>> info();
    // Waits for at least one byte. Returns none at the end of a sealed segment.
    Task<Result<Bytes>> read(std::int64_t offset, std::size_t at_most);
    // One call at a time. kVersionMismatch: the segment does not end at `offset`.
    Task<Result<void>> append(std::int64_t offset, Bytes data);

    const StreamName& stream() const { return stream_; }
    SegmentId id() const { return id_; }
    // Makes all calls fail.
    Task<void> close();

private:
    // Repeats the request until the store gives one of the `Expected` replies or a permanent refusal.
    template <class... Expected>
    Task<Result<wire::Message>> exchange(std::function<wire::Message(wire::RequestId)> make, Retry& retry,
                                         Permission permission);
    Error refusal(const wire::Message& reply) const;
    // Changes whenever the store may have restarted or forgotten the writer.
    std::uint64_t disruptions() const { return pool_.setups_outdated() + failures_; }
    Task<void> pause(std::chrono::nanoseconds duration);

    ClientCore& client_;
    const StreamName stream_;
    SegmentId id_;
    std::string name_;
    SegmentPool pool_;  // not shared, because a waiting read and a writer's set-up last as long as their connection
    WriterId writer_;
    std::int64_t blocks_ = 0;
    std::uint64_t failures_ = 0;
    std::optional<std::uint64_t> set_up_at_;  // disruptions() when the writer was set up
    std::uint64_t checked_at_ = 0;            // disruptions() when a read last checked the segment's length
    bool answered_ = true;                    // the last attempt succeeded
    bool closed_ = false;
    Signal closing_;
};

}  // namespace millrace::client
