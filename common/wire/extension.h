// SPDX-License-Identifier: Apache-2.0
//
// The envelope of extension frames, which our own processes exchange on the data port outside the client protocol
// (docs/formats/extension-frames.md). The module that assigns a code defines its body. decode() rejects these codes. A
// connection's owner should call decode_extension() only for peers that have proved to be part of the cluster.
// Pure; any thread.
#pragma once

#include <cstdint>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/frame.h"
#include "common/wire/messages/message.h"

namespace millrace::wire {

inline constexpr std::int32_t kFirstExtensionCode = 0x4D520001;
inline constexpr std::int32_t kLastExtensionCode = 0x4D52FFFF;

constexpr bool is_extension(FrameType type) {
    const auto code = static_cast<std::int32_t>(type);
    return code >= kFirstExtensionCode && code <= kLastExtensionCode;
}

inline constexpr std::size_t kExtensionHeaderBytes = 24;
inline constexpr std::size_t kMaxExtensionBody = kMaxSentPayload - kExtensionHeaderBytes;

struct ExtensionFrame {
    FrameType type{};  // must satisfy is_extension()
    bool is_reply = false;
    std::uint16_t version = 1;        // the body's layout version, from 1
    std::uint16_t least_version = 1;  // the oldest reader version that understands the body
    RequestId request_id = 0;
    Bytes body;

    bool operator==(const ExtensionFrame&) const = default;
};

// `known_version` is the newest layout of this type that the caller knows. The body shares the frame's memory. Errors:
// kUnsupported (not an extension frame, or too new), kCorrupt (a wrong checksum or length, or reserved bits set).
// REQUIRES: known_version >= 1.
Result<ExtensionFrame> decode_extension(const Frame& frame, std::uint16_t known_version);

// Appends the whole frame. REQUIRES: is_extension(type), 1 <= least_version <= version, a body of at
// most kMaxExtensionBody bytes.
void encode_extension(const ExtensionFrame& frame, ByteBuffer& out);

}  // namespace millrace::wire
