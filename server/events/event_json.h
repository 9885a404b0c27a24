// SPDX-License-Identifier: Apache-2.0
//
// Shows an event as one line of JSON (docs/use/http.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/model/segment_name.h"
#include "common/schema/schema.h"
#include "server/events/field_filter.h"

namespace millrace::server::events {

struct StoredEvent {
    SegmentId segment;
    std::int64_t offset = 0;
    std::size_t size = 0;
    Bytes data;  // its first bytes, or all
};

struct EventView {
    static constexpr std::size_t kBytesMax = 8 * 1024 * 1024;
    // An event that does not fit a format gets the next one.
    enum class Format : std::uint8_t { kJson, kText, kBase64 };

    Format format = Format::kText;
    std::size_t bytes_max = kBytesMax;
    bool decodes = false;
    std::string contains{};
    schema::Dialect dialect = schema::Dialect::kPlain;
    std::optional<FieldFilter> where{};

    bool filters() const { return !contains.empty() || where; }
    bool decodes_this(const StoredEvent& event) const;
    // The number of the event's bytes that show() needs.
    std::size_t bytes_needed(const StoredEvent& event) const;
    // Returns "" if a filter rules the event out. If decodes_this(), pass either `decoded` or its `fault`.
    std::string show(const StoredEvent& event, std::string_view decoded, std::string_view fault) const;
};

}  // namespace millrace::server::events
