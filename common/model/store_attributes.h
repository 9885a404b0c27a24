// SPDX-License-Identifier: Apache-2.0
//
// The ids of segment attributes that stores, controllers and clients agree on (docs/protocol/wire.md). Pure; any
// thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

#include "common/base/binary.h"
#include "common/model/ids.h"

namespace millrace {

// Holds the mark of Java's RevisionedStreamClient: an offset in the segment.
inline AttributeId mark_attribute() {
    AttributeId id;
    std::ranges::copy(from_hex("7df9a874246cc9d69397cdd19ead68c5"), id.bytes.begin());
    return id;
}

// Our own ids consist of an ASCII tag and a big-endian number. REQUIRES: `tag` has eight characters.
inline AttributeId tagged_attribute(std::string_view tag, std::int64_t number) {
    ByteBuffer bytes;
    BigEndianWriter out{bytes};
    out.bytes(as_bytes(tag));
    out.i64(number);
    AttributeId id;
    MR_CHECK(bytes.size() == id.bytes.size());
    std::ranges::copy(bytes, id.bytes.begin());
    return id;
}

// Holds a scaling policy that was set after the segment's creation.
inline AttributeId policy_attribute() {
    static const AttributeId id = tagged_attribute("mr-scale", 0);
    return id;
}

// Odd while only the workers of a group may change the table (common/wire/table_guard.h).
inline AttributeId table_guard_attribute() {
    static const AttributeId id = tagged_attribute("mr-guard", 0);
    return id;
}

inline constexpr std::string_view kOffsetAtTag = "mr-time@";

// A computed attribute: all bytes stored at or after `time_ms` lie at or beyond this offset.
inline AttributeId offset_at_attribute(std::int64_t time_ms) { return tagged_attribute(kOffsetAtTag, time_ms); }

// The inverse of offset_at_attribute(); empty for any other attribute.
inline std::optional<std::int64_t> time_of_attribute(const AttributeId& id) {
    BigEndianReader in{id.bytes};
    if (as_text(in.bytes(kOffsetAtTag.size())) != kOffsetAtTag) return std::nullopt;
    return in.i64();
}

}  // namespace millrace
