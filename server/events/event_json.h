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
#include "common/schema/events.h"
#include "server/events/field_filter.h"

namespace millrace::server::events {

struct StoredEvent {
    SegmentId segment;
    std::int64_t offset = 0;
    std::size_t size = 0;
    Bytes data;                 // its first bytes, or all
    std::size_t head_size = 0;  // 0 unless it is a record
    Bytes head{};               // the record's frame up to the value; empty until a large one is loaded

    // Whether it needs Cursor::fill() to have the head and so many bytes of the value.
    bool lacks(std::size_t bytes) const { return bytes > data.size() || head_size > head.size(); }
};

// Whether the head belongs to a record with this key. An empty `key` chooses every event.
bool has_key(ByteView head, std::string_view key);
// Appends the JSON members of a record's head, if there is one. `bytes_max` is the limit for the value.
void append_head_fields(std::string& out, ByteView head, std::size_t bytes_max);

struct EventView {
    static constexpr std::size_t kBytesMax = 8 * 1024 * 1024;
    // An event that does not fit a format gets the next one.
    enum class Format : std::uint8_t { kJson, kText, kBase64 };

    Format format = Format::kText;
    std::size_t bytes_max = kBytesMax;
    bool decodes = false;
    std::string contains{};
    schema::DecodeOptions decoding{};
    std::optional<FieldFilter> where{};
    std::string key{};

    bool filters() const { return !contains.empty() || where || !key.empty(); }
    bool decodes_this(const StoredEvent& event) const;
    // The number of the event's bytes that show() needs.
    std::size_t bytes_needed(const StoredEvent& event) const;
    // Returns "" if a filter rules the event out. If decodes_this(), pass either `decoded` or its `fault`.
    std::string show(const StoredEvent& event, std::string_view decoded, std::string_view fault) const;
};

}  // namespace millrace::server::events
