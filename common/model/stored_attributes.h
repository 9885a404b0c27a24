// SPDX-License-Identifier: Apache-2.0
//
// The computed attributes that describe the long-term storage of a segment's container, and its place in a topic
// (docs/protocol/wire.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>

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

// Asks a topic's segment for the offset of the record at the position `number`, or else for a position that precedes
// all its records from the offset `number` on. A negative answer means that there is none.
struct RecordLookup {
    bool finds_offset = true;
    std::int64_t number = 0;

    AttributeId attribute() const { return tagged_attribute(finds_offset ? "mr-offs@" : "mr-posn@", number); }
    static std::optional<RecordLookup> of(const AttributeId& id) {
        BigEndianReader in{id.bytes};
        const std::string_view tag = as_text(in.bytes(8));
        if (tag != "mr-offs@" && tag != "mr-posn@") return std::nullopt;
        return RecordLookup{tag == "mr-offs@", in.i64()};
    }
};

}  // namespace millrace
