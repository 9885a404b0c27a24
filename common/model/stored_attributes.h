// SPDX-License-Identifier: Apache-2.0
//
// The computed attributes that describe the long-term storage of a segment's container (docs/protocol/wire.md). Pure;
// any thread.
#pragma once

#include <cstdint>
#include <optional>

#include "common/model/store_attributes.h"

namespace millrace {

enum class StoredFigure : std::uint8_t {
    kContainers,  // how many the store has, so that a client can tell which segments share one
    kLiveBytes,
    kDeadBytes,
};

inline AttributeId stored_attribute(StoredFigure figure) {
    return tagged_attribute("mr-store", static_cast<std::int64_t>(figure));
}

// The inverse of stored_attribute(); empty for any other attribute.
inline std::optional<StoredFigure> figure_of_attribute(const AttributeId& id) {
    BigEndianReader in{id.bytes};
    if (as_text(in.bytes(8)) != "mr-store") return std::nullopt;
    const std::uint64_t number = in.u64();
    if (number > static_cast<std::uint64_t>(StoredFigure::kDeadBytes)) return std::nullopt;
    return static_cast<StoredFigure>(number);
}

}  // namespace millrace
