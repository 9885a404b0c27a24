// SPDX-License-Identifier: Apache-2.0
//
// Stores, controllers and `millrace mirror` share these terms of copies (docs/formats/copies.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <cstring>

#include "common/model/store_attributes.h"

namespace millrace {

// A segment with this scale type belongs to a copy. A new policy makes it an ordinary segment.
inline constexpr std::int8_t kCopyScaleType = 100;

template <class Policy>
constexpr bool is_copy(const Policy& policy) {
    return policy.scale_type == kCopyScaleType;
}

// Begins the id of each writer of a mirror. Only such a writer may append to a copy, and to nothing else.
inline constexpr std::string_view kMirrorTag = "mr-copy:";

inline bool is_mirror(const WriterId& writer) {
    return std::memcmp(writer.bytes.data(), kMirrorTag.data(), kMirrorTag.size()) == 0;
}

// A mirror's merge compares this computed attribute, the target's length, and sets nothing.
inline AttributeId copy_end_attribute() { return tagged_attribute(kMirrorTag, -1); }

// Leaves room for any growth of the segment.
inline constexpr std::int64_t kCopyStartMax = std::int64_t{1} << 62;

inline constexpr const char* kIsACopy =
    "this is a mirror stream or topic, so it refuses other changes. Use its source, or make it an ordinary one with "
    "'millrace mirror --finish'";
inline constexpr const char* kIsNoCopy = "the stream is no copy any more, so it refuses the mirror";

}  // namespace millrace
