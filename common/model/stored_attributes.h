// SPDX-License-Identifier: Apache-2.0
//
// The computed attributes that describe the long-term storage of a segment's container, and its place in a topic
// (docs/protocol/wire.md). Pure; any thread.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

#include "common/model/store_attributes.h"

namespace millrace {

enum class StoredFigure : std::uint8_t {
    kContainers,  // how many the store has, so that a client can tell which segments share one
    kLiveBytes,
    kDeadBytes,
    // Only a topic's segment has values for the next two.
    kPartition,     // the index
    kCleanedBytes,  // of the records that a cleaning has kept
    kStoredBytes,   // the space that the container's live and dead bytes take after compression
};

// With security on, only a user with READ on the root gets values for these.
constexpr bool is_containers_total(StoredFigure figure) {
    using enum StoredFigure;
    return figure == kLiveBytes || figure == kDeadBytes || figure == kStoredBytes;
}

inline AttributeId stored_attribute(StoredFigure figure) {
    return tagged_attribute("mr-store", static_cast<std::int64_t>(figure));
}

// The inverse of stored_attribute(); empty for any other attribute.
inline std::optional<StoredFigure> figure_of_attribute(const AttributeId& id) {
    BigEndianReader in{id.bytes};
    if (as_text(in.bytes(8)) != "mr-store") return std::nullopt;
    const std::uint64_t number = in.u64();
    if (number > static_cast<std::uint64_t>(StoredFigure::kStoredBytes)) return std::nullopt;
    return static_cast<StoredFigure>(number);
}

// A question that the store answers by reading the segment. A negative answer means that there is none.
struct RecordLookup {
    enum Kind : std::uint8_t {
        kOffset,    // of a topic's record at the position `number`
        kPosition,  // that precedes all of a topic's records from the offset `number` on
        kBorder,    // the start of an event, at or shortly before the position `number`, in any stream
    };
    static constexpr std::array<std::string_view, 3> kTags{"mr-offs@", "mr-posn@", "mr-bord@"};

    Kind kind = kOffset;
    std::int64_t number = 0;

    AttributeId attribute() const { return tagged_attribute(kTags[kind], number); }
    static std::optional<RecordLookup> of(const AttributeId& id) {
        BigEndianReader in{id.bytes};
        const auto tag = std::ranges::find(kTags, as_text(in.bytes(8)));
        if (tag == kTags.end()) return std::nullopt;
        return RecordLookup{static_cast<Kind>(tag - kTags.begin()), in.i64()};
    }
};

}  // namespace millrace
