// SPDX-License-Identifier: Apache-2.0
//
// The queue of unsent bytes. It coalesces small frames and keeps large ones as separate pieces.
// Thread rule: the connection's executor.
#pragma once

#include <cstddef>
#include <deque>
#include <span>
#include <vector>

#include "common/base/bytes.h"

namespace millrace::transport {

class SendQueue {
public:
    // Returns the buffer at the end of the queue. Append whole frames or parts of one, then call end_append().
    ByteBuffer& begin_append();
    void end_append();
    void add(ByteBuffer frames);
    void add(Bytes part);

    // Bytes that done() has not yet reported as written.
    std::size_t bytes() const { return bytes_; }

    // Returns up to `bytes_max` bytes for one gathered write, splitting a piece if necessary. The pieces stay valid
    // until done() or clear(). REQUIRES: no earlier take() is outstanding.
    std::span<const ByteView> take(std::size_t bytes_max);
    std::size_t taken_bytes() const { return taken_bytes_; }
    // Completes a take(). Bytes beyond `written` return to the front of the queue.
    void done(std::size_t written);
    // Drops everything except the taken pieces, which a write may still be reading.
    void clear();

private:
    struct Piece {
        ByteBuffer own;  // used if `shared` is empty
        Bytes shared;
        std::size_t begin = 0;  // earlier bytes were already taken
        ByteView view() const { return (shared.empty() ? own.view() : shared.view()).subspan(begin); }
    };

    void seal();

    std::deque<Piece> pieces_;
    ByteBuffer small_;  // small frames, which follow pieces_ in send order
    std::size_t small_before_ = 0;
    ByteBuffer spare_;  // memory for the next small_
    std::size_t bytes_ = 0;

    std::vector<Piece> out_;
    std::vector<ByteView> views_;
    std::size_t taken_bytes_ = 0;
};

}  // namespace millrace::transport
