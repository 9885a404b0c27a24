// SPDX-License-Identifier: Apache-2.0
#include "server/events/record_json.h"

#include <algorithm>

#include "common/base/base64.h"
#include "common/base/text.h"
#include "common/wire/records.h"

namespace millrace::server::events {
namespace {

using JsonKind = schema::Json::Kind;

constexpr std::string_view kBase64Suffix = "_base64";
// These say where a reader has found the event.
constexpr std::string_view kIgnoredMembers[] = {"segment", "offset",    "size",   "stream",
                                                "topic",   "partition", "broker", "tstype"};

Error bad_field(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

// Takes the member if it is `name`, as text or in Base64.
Result<bool> take_bytes_member(const schema::Json& member, std::string_view name, std::optional<std::string>& into) {
    std::string_view rest = member.key;
    if (!rest.starts_with(name)) return false;
    rest.remove_prefix(name.size());
    if (!rest.empty() && rest != kBase64Suffix) return false;
    if (member.is(JsonKind::kNull)) return true;
    if (into) return bad_field(std::string{name} + " is given twice, as text and in Base64");
    MR_TRY(into, bytes_in(member, !rest.empty()));
    return true;
}

Result<EventHeader> header_in(const schema::Json& object) {
    const Error misshapen = bad_field(R"(headers must be an array of objects such as {"name": "a", "value": "b"})");
    if (!object.is(JsonKind::kObject)) return misshapen;
    std::optional<std::string> name;
    std::optional<std::string> value;
    for (const schema::Json& member : object.items) {
        MR_TRY(const bool is_name, take_bytes_member(member, "name", name));
        MR_TRY(const bool is_value, take_bytes_member(member, "value", value));
        if (!is_name && !is_value) return misshapen;
    }
    if (!name) return misshapen;
    return EventHeader{std::move(*name), std::move(value)};
}

bool names_bytes(std::string_view name) {
    return name == "text" || name == "data" || name == "payload" || name == "payload_base64";
}

}  // namespace

void append_bytes_member(std::string& out, std::string_view name, std::string_view bytes) {
    const std::size_t name_end = out.append("\"").append(name).size();
    if (schema::append_string(out.append("\":"), bytes)) return;
    out.resize(name_end);
    schema::append_base64(out.append(kBase64Suffix).append("\":"), bytes);
}

void append_record_fields(std::string& out, const Event& event, std::size_t bytes_max) {
    if (!event.timestamp_ms) return;
    std::size_t bytes = event.key ? event.key->size() : 0;
    if (event.key) append_bytes_member(out += ',', "key", std::string_view{*event.key}.substr(0, bytes_max));
    std::size_t shown = 0;
    for (const EventHeader& header : event.headers) {
        bytes += wire::kHeaderFixedBytes + header.name.size() + (header.value ? header.value->size() : 0);
        if (bytes > bytes_max) break;
        append_bytes_member(out += shown++ == 0 ? ",\"headers\":[{" : ",{", "name", header.name);
        if (header.value)
            append_bytes_member(out += ',', "value", *header.value);
        else
            out += ",\"value\":null";
        out += '}';
    }
    if (shown > 0) out += ']';
    if (bytes > bytes_max) out += ",\"fields_cut\":true";
    schema::append_integer(out += ",\"timestamp\":", *event.timestamp_ms);
    if (event.is_null) out += ",\"null\":true";
}

Result<std::string> bytes_in(const schema::Json& member, bool is_base64) {
    if (!member.is(JsonKind::kString)) return bad_field(member.key + " must be a string");
    if (!is_base64) return member.text;
    if (std::optional<std::string> bytes = from_base64(member.text)) return std::move(*bytes);
    return bad_field(member.key + " must be Base64 with padding");
}

bool is_value_member(const schema::Json& member) {
    // A null counts as absent, except as an event's JSON.
    return member.key == "json" || (names_bytes(member.key) && !member.is(JsonKind::kNull));
}

Result<std::string> value_in(const schema::Json& member) {
    if (member.key == "json") return member.dump();
    return bytes_in(member, member.key == "data" || member.key == "payload_base64");
}

Result<bool> RecordFields::take(const schema::Json& member) {
    if (member.key == "headers") {
        if (!member.is(JsonKind::kArray) && !member.is(JsonKind::kNull)) return header_in(schema::Json{}).error();
        for (auto item = member.items.begin(); item != member.items.end(); ++item) {
            // kcat lists names and values in turns.
            if (item->is(JsonKind::kString) && item + 1 != member.items.end() &&
                (item[1].is(JsonKind::kString) || item[1].is(JsonKind::kNull))) {
                headers.push_back({item->text});
                if ((++item)->is(JsonKind::kString)) headers.back().value = item->text;
                continue;
            }
            MR_TRY(EventHeader header, header_in(*item));
            headers.push_back(std::move(header));
        }
    } else if (member.key == "timestamp" || member.key == "ts") {
        if (member.is(JsonKind::kNull)) return true;
        if (member.is(JsonKind::kNumber)) timestamp_ms = parse_number<std::int64_t>(member.text);
        if (!timestamp_ms || *timestamp_ms < kNoEventTimestamp)
            return bad_field("timestamp must be a whole number of milliseconds since 1970, or -1 for none");
    } else if (member.key == "null") {
        if (member.is(JsonKind::kNull)) return true;
        if (!member.is(JsonKind::kBoolean)) return bad_field("null must be true or false");
        is_null = member.is_true();
    } else if (names_bytes(member.key) && member.is(JsonKind::kNull)) {
        // This is how kcat writes a record without a value.
        if (member.key == "payload") is_null = true;
    } else if (std::ranges::count(kIgnoredMembers, member.key) == 0) {
        return take_bytes_member(member, "key", key);
    }
    return true;
}

EventRecord RecordFields::with(std::string_view value) const {
    return {key, is_null ? std::nullopt : std::optional{value}, headers, timestamp_ms};
}

}  // namespace millrace::server::events
