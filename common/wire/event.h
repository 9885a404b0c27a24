// SPDX-License-Identifier: Apache-2.0
//
// The framing of events inside a segment: i32 0, i32 payload length, payload; big-endian. This is a convention among
// clients; the segment store never parses it (docs/protocol/wire.md, "Events inside a segment"). Thread rule: an object
// belongs to one thread at a time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace millrace::wire {

inline constexpr std::size_t kEventHeaderBytes = 8;
inline constexpr std::size_t kMaxEventPayload = 8 * 1024 * 1024;

// REQUIRES: payload_bytes < 2^31.
std::array<std::byte, kEventHeaderBytes> event_header(std::size_t payload_bytes);
// Appends header and payload.
void encode_event(ByteView payload, ByteBuffer& out);

// Splits a segment's bytes into events. Feed the bytes in order, starting at an event boundary; pieces may end
// anywhere. An event within one piece shares that piece's memory. Other events are copied into a buffer that grows only
// as their bytes arrive.
class EventSplitter {
public:
    explicit EventSplitter(std::size_t max_payload_bytes = kMaxEventPayload) : max_payload_bytes_{max_payload_bytes} {}

    // Appends the payload of each completed event to `events`, including those before an error.
    // Errors: kCorrupt (an invalid event header), kTooLarge (an oversized payload). Both give the offset in the input,
    // and every later call returns the same error.
    Result<void> feed(Bytes piece, std::vector<Bytes>& events);

    // The total size of the returned events, with headers. This is the next event's offset in the input.
    std::uint64_t consumed_bytes() const { return consumed_bytes_; }
    // The number of buffered bytes of the next event.
    std::size_t pending_bytes() const { return header_.size() + payload_.size(); }

private:
    Result<std::size_t> payload_bytes_of(ByteView header);

    const std::size_t max_payload_bytes_;
    std::uint64_t consumed_bytes_ = 0;
    ByteBuffer header_;  // header_ and payload_ buffer an incomplete event
    ByteBuffer payload_;
    std::size_t payload_due_ = 0;  // known once the header is whole
    std::optional<Error> failed_;
};

}  // namespace millrace::wire
