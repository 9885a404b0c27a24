// SPDX-License-Identifier: Apache-2.0
#include "server/events/event_json.h"

#include <algorithm>
#include <cstring>

#include "client/reader/run_cutter.h"
#include "common/base/utf8.h"
#include "common/schema/events.h"
#include "common/wire/records.h"
#include "server/events/record_json.h"

namespace millrace::server::events {
namespace {

// A small max_bytes shortens the raw bytes, but should not hide a value.
constexpr std::size_t kDecodedAlwaysBytes = 64 * 1024;

// Appends nothing and returns false unless the text is UTF-8.
bool append_text_field(std::string& out, std::string_view name, std::string_view text) {
    const std::size_t before = out.size();
    out.append(",\"").append(name).append("\":");
    if (schema::append_string(out, text)) return true;
    out.resize(before);
    return false;
}

// memmem() takes linear time for any text.
bool holds_text(std::string_view text, std::string_view part) {
    return !text.empty() && ::memmem(text.data(), text.size(), part.data(), part.size()) != nullptr;
}

void append_content(std::string& out, EventView::Format format, std::string_view bytes, bool cut) {
    if (format == EventView::Format::kJson && !cut) {
        if (const auto value = schema::ShortLivedJson::parse(bytes)) {
            schema::append_json(out.append(",\"json\":"), *value);
            return;
        }
    }
    if (format != EventView::Format::kBase64) {
        if (append_text_field(out, "text", bytes)) return;
        // The cut may have split the last character.
        if (cut && append_text_field(out, "text", utf8_prefix(bytes, bytes.size() - 1))) return;
    }
    schema::append_base64(out.append(",\"data\":"), bytes);
}

}  // namespace

bool has_key(ByteView head, std::string_view key) {
    return key.empty() || (!head.empty() && wire::parse_record_head(head).value().key == key);
}

void append_head_fields(std::string& out, ByteView head, std::size_t bytes_max) {
    // A small max_bytes shortens the value, but should not hide a usual key.
    constexpr std::size_t kFieldsAlwaysBytes = 4096;
    if (head.empty()) return;
    Event event;
    bytes_max = std::max(bytes_max, kFieldsAlwaysBytes);
    client::fill_from_head(head, event, bytes_max / wire::kHeaderFixedBytes + 1);
    append_record_fields(out, event, bytes_max);
}

bool EventView::decodes_this(const StoredEvent& event) const {
    return decodes && has_key(event.head, key) && schema::schema_id_of(as_text(event.data)).has_value();
}

std::size_t EventView::bytes_needed(const StoredEvent& event) const {
    if (!event.lacks(0) && !has_key(event.head, key)) return 0;
    // Behind a large head, a cursor may have too little of the value to see whether it names a schema.
    const bool may_decode = event.data.size() < 8 ? decodes : decodes_this(event);
    const bool needs_all = !contains.empty() || where || may_decode;
    return std::min(event.size, needs_all ? kBytesMax : bytes_max);
}

std::string EventView::show(const StoredEvent& event, std::string_view decoded, std::string_view fault) const {
    const std::string_view bytes = as_text(event.data);
    if (!has_key(event.head, key)) return "";
    if (!contains.empty() && !holds_text(bytes, contains) && !holds_text(decoded, contains)) return "";
    if (where && !where->matches(decodes_this(event) ? decoded : bytes)) return "";
    std::string out;
    out.reserve(80 + std::min(bytes.size(), bytes_max));
    schema::append_integer(out.append("{\"segment\":"), event.segment.value);
    schema::append_integer(out.append(",\"offset\":"), event.offset);
    schema::append_integer(out.append(",\"size\":"), event.size);
    append_head_fields(out, event.head, bytes_max);
    if (decodes_this(event)) {
        schema::append_integer(out.append(",\"schema_id\":"), schema::schema_id_of(bytes).value_or(0));
        if (decoded.size() > std::max(bytes_max, kDecodedAlwaysBytes)) fault = "the value is larger than max_bytes";
        if (fault.empty() && format == Format::kJson) return out.append(",\"decoded\":").append(decoded) + "}";
        if (fault.empty()) {
            append_text_field(out, "decoded", decoded);
        } else if (!append_text_field(out, "decode_error", fault)) {
            append_text_field(out, "decode_error", "the event does not fit its schema");
        }
    }
    const bool cut = event.size > bytes_max;
    if (cut) out += ",\"cut\":true";
    append_content(out, format, bytes.substr(0, bytes_max), cut);
    out += '}';
    return out;
}

}  // namespace millrace::server::events
