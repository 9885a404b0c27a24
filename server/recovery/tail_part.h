// SPDX-License-Identifier: Apache-2.0
//
// The documents that hold the tail of a container's log (docs/formats/backup.md#tails). Pure; any thread.
#pragma once

#include <string_view>
#include <vector>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/result.h"

namespace millrace::recovery {

inline constexpr std::string_view kTailMagic = "mr-mtail";
inline constexpr std::uint32_t kTailVersion = 1;

// Each of `entries` follows its size.
inline Bytes encode_tail_part(std::string_view name, ByteView entries) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kTailMagic));
    out.u32(kTailVersion);
    out.bytes(entries);
    out.u32(crc32c(bytes.view(), crc32c(as_bytes(name))));
    return Bytes{std::move(bytes)};
}

// kCorrupt, kUnsupported.
inline Result<std::vector<Bytes>> decode_tail_part(std::string_view name, const Bytes& bytes) {
    const ByteView covered = bytes.view().first(bytes.size() < 4 ? 0 : bytes.size() - 4);
    LittleEndianReader in{covered};
    if (as_text(in.bytes(kTailMagic.size())) != kTailMagic ||
        LittleEndianReader{bytes.view().last(4)}.u32() != crc32c(covered, crc32c(as_bytes(name))))
        return Error{ErrorCode::kCorrupt, std::string{name} + " fails its checksum"};
    if (in.u32() > kTailVersion) return Error{ErrorCode::kUnsupported, std::string{name} + " has a newer format"};
    std::vector<Bytes> entries;
    while (in.remaining() > 0 && !in.failed()) {
        const ByteView entry = in.bytes(in.u32());
        if (entry.empty()) in.fail();
        if (!in.failed()) entries.push_back(bytes.slice(covered.size() - in.remaining() - entry.size(), entry.size()));
    }
    if (in.failed()) return Error{ErrorCode::kCorrupt, std::string{name} + " is malformed"};
    return entries;
}

}  // namespace millrace::recovery
