// SPDX-License-Identifier: Apache-2.0
//
// Collects the bytes of a reply: large slices as they are, and all else in buffers of its own. A plain value.
#pragma once

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "common/base/bytes.h"

namespace millrace::topics {

class ReplyPieces {
public:
    // A smaller slice would keep a whole block of the cache alive for a few bytes.
    static constexpr std::size_t kCopiedUpTo = 16 * 1024;

    std::size_t size() const { return closed_bytes_ + open_.size(); }
    // The caller may append to the buffer. It stays in place until the next add() or take().
    ByteBuffer& buffer() { return open_; }

    // A buffer that grows by itself moves its bytes one at a time, which is several times slower.
    void make_room(std::size_t more) {
        if (open_.size() + more <= open_.capacity()) return;
        ByteBuffer larger;
        larger.reserve(open_.size() + std::max(open_.size(), more));
        larger.append(open_.view());
        open_ = std::move(larger);
    }
    void add(const Bytes& piece, std::size_t skip, std::size_t size) {
        if (size <= kCopiedUpTo) {
            make_room(size);
            return open_.append(piece.view().subspan(skip, size));
        }
        close();
        closed_bytes_ += size;
        closed_.push_back(piece.slice(skip, size));
    }
    // `borrowers` counts the segments whose slices lie in extents of long-term storage. A short reply copies those.
    std::vector<Bytes> take(std::size_t borrowers) {
        if (closed_bytes_ < borrowers * kSlicedFromExtents) {
            for (Bytes& piece : closed_) piece = Bytes::copy_of(piece.view());
        }
        close();
        closed_bytes_ = 0;
        return std::exchange(closed_, {});
    }

private:
    static constexpr std::size_t kSlicedFromExtents = 512 * 1024;

    void close() {
        closed_bytes_ += open_.size();
        if (!open_.empty()) closed_.emplace_back(std::exchange(open_, {}));
    }

    std::vector<Bytes> closed_;
    std::size_t closed_bytes_ = 0;
    ByteBuffer open_;
};

}  // namespace millrace::topics
