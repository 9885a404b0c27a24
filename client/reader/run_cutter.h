// SPDX-License-Identifier: Apache-2.0
//
// Splits the bytes read from a segment into runs of whole events. Events within one piece need no reassembly; an event
// that spans pieces is copied into one buffer.
// Thread rule: one owner at a time.
#pragma once

#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/event.h"

namespace millrace::client {

// Returns the total size of the framed event that begins with `header`. kCorrupt: the header is invalid.
// REQUIRES: header.size() >= wire::kEventHeaderBytes.
Result<std::size_t> framed_event_bytes(ByteView header);

class RunCutter {
public:
    // Appends the completed runs to `runs`, in order. Appends nothing if no event is complete yet.
    Result<void> feed(Bytes piece, std::vector<Bytes>& runs);
    // The number of buffered bytes of an incomplete event.
    std::size_t pending_bytes() const { return pending_.size(); }
    // The number of bytes that the incomplete event still needs; 0 until its header is complete.
    std::size_t missing_bytes() const;
    void reset() { pending_ = {}; }

private:
    ByteBuffer pending_;
};

}  // namespace millrace::client
