// SPDX-License-Identifier: Apache-2.0
//
// The layouts of a frame's header. Each header ends with the length of the payload, as a big-endian i32. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "common/base/binary.h"
#include "common/wire/frame.h"

namespace millrace::transport {

enum class Framing : std::uint8_t {
    kTyped,       // i32 type, i32 length: the data port and the bookies
    kLengthOnly,  // i32 length: Kafka's protocol. Every frame has the type 0.
};

constexpr std::size_t header_bytes(Framing framing) {
    return framing == Framing::kTyped ? wire::kFrameHeaderBytes : sizeof(std::int32_t);
}

// REQUIRES: header_bytes(framing) bytes follow `at`.
inline wire::FrameHeader read_header(Framing framing, const std::byte* at) {
    if (framing == Framing::kTyped) return wire::read_frame_header(ByteView{at, wire::kFrameHeaderBytes});
    return {wire::FrameType{}, BigEndianReader{ByteView{at, sizeof(std::int32_t)}}.i32()};
}

}  // namespace millrace::transport
