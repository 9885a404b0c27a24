// SPDX-License-Identifier: Apache-2.0
//
// Helpers that prepare an entry's input for decoding.
// Thread rule: pure.
#pragma once

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/error.h"

namespace millrace::fuzz {

// Copies the bytes into an exactly sized heap buffer, so that the sanitizer catches overruns.
inline ByteBuffer own_buffer(ByteView bytes) {
    ByteBuffer copy(bytes.size());
    std::ranges::copy(bytes, copy.begin());
    copy.shrink_to_fit();
    return copy;
}
inline Bytes own_copy(ByteView bytes) { return Bytes{own_buffer(bytes)}; }

// Writes a field in native byte order, as the files store it. Does nothing beyond the buffer's end.
template <class T>
void overwrite(ByteBuffer& into, std::size_t at, T value) {
    if (at + sizeof value <= into.size()) std::memcpy(into.data() + at, &value, sizeof value);
}

// A decoder may reject input only as corrupt or as an unsupported version.
inline void check_refusal(const Error& error) {
    MR_CHECK(error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kUnsupported));
}

}  // namespace millrace::fuzz
