// SPDX-License-Identifier: Apache-2.0
//
// A sequence of complete frames, in place in the receive buffer. Iterating touches no reference count; call share() to
// keep a part.
// Thread rule: like any value. Views stay valid while the run or any slice shared from it lives.
#pragma once

#include <cstddef>
#include <utility>

#include "common/base/bytes.h"
#include "common/transport/framing.h"
#include "common/wire/frame.h"

namespace millrace::transport {

struct FrameView {
    wire::FrameType type{};  // may be a code that we do not know
    ByteView payload;
};

class FrameRun {
public:
    class Iterator {
    public:
        FrameView operator*() const {
            const wire::FrameHeader header = read_header(framing_, at_);
            return {header.type, ByteView{at_ + header_bytes(framing_), static_cast<std::size_t>(header.length)}};
        }
        Iterator& operator++() {
            const ByteView payload = (**this).payload;
            at_ = payload.data() + payload.size();
            return *this;
        }
        bool operator==(const Iterator&) const = default;

    private:
        friend class FrameRun;
        Iterator(const std::byte* at, Framing framing) : at_{at}, framing_{framing} {}
        const std::byte* at_;
        Framing framing_;
    };

    FrameRun() = default;
    // REQUIRES: `bytes` are exactly `count` whole frames.
    FrameRun(Bytes bytes, std::size_t count, Framing framing)
        : bytes_{std::move(bytes)}, count_{count}, framing_{framing} {}

    Iterator begin() const { return Iterator{bytes_.data(), framing_}; }
    Iterator end() const { return Iterator{bytes_.data() + bytes_.size(), framing_}; }
    std::size_t size() const { return count_; }
    // The memory that holds the frames.
    const Bytes& bytes() const { return bytes_; }
    bool empty() const { return count_ == 0; }

    // Returns a slice that may outlive the run. REQUIRES: `part` lies in this run.
    Bytes share(ByteView part) const {
        if (part.empty()) return {};
        return bytes_.slice(static_cast<std::size_t>(part.data() - bytes_.data()), part.size());
    }
    wire::Frame share(FrameView frame) const { return {frame.type, share(frame.payload)}; }

private:
    Bytes bytes_;
    std::size_t count_ = 0;
    Framing framing_ = Framing::kTyped;
};

}  // namespace millrace::transport
