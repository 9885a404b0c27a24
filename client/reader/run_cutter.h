// SPDX-License-Identifier: Apache-2.0
//
// Splits the bytes read from a segment into runs of whole events and records. Events within one piece need no
// reassembly; an event that spans pieces is copied into one buffer. Thread rule: one owner at a time.
#pragma once

#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/event.h"
#include "millrace/event_reader.h"

namespace millrace::client {

// Returns the total size of the framed event that begins with `header`. kCorrupt: the header is invalid.
// REQUIRES: header.size() >= wire::kEventHeaderBytes.
Result<std::size_t> framed_event_bytes(ByteView header);

// Sets the fields that a record's head holds. REQUIRES: wire::parse_record_head() accepts `frame`.
// Returns the head's size.
std::size_t fill_from_head(ByteView frame, Event& event, std::size_t headers_max = SIZE_MAX);
// Fills `event`, except for its place, from the frame `at` bytes into a run. Adds the gaps before it to the event's
// offset. Returns the size of all these frames.
std::size_t take_frame(const Bytes& run, std::size_t at, Event& event);
// The positions that an event takes in its segment. A record's head counts like the header of a plain event.
inline std::int64_t positions_of(const Event& event) {
    return static_cast<std::int64_t>(wire::kEventHeaderBytes + event.payload.size());
}

class RunCutter {
public:
    // Appends the completed runs to `runs`, in order. Appends nothing if no event is complete yet.
    Result<void> feed(Bytes piece, std::vector<Bytes>& runs);
    // The positions that the pieces have covered since the last call.
    std::size_t take_positions() { return std::exchange(positions_, 0); }
    // The positions that the buffered part of an incomplete event covers.
    std::size_t pending_bytes() const { return pending_.size() - pending_excess_; }
    // The number of bytes that the incomplete event still needs; 0 until its header is complete.
    std::size_t missing_bytes() const;
    void reset() { *this = {}; }

private:
    Result<std::size_t> pending_frame_bytes() const;

    ByteBuffer pending_;
    std::size_t pending_excess_ = 0;  // the bytes of its head beyond eight, if it is a record
    std::size_t positions_ = 0;
};

}  // namespace millrace::client
