// SPDX-License-Identifier: Apache-2.0
//
// The key, headers and timestamp of a record as members of a JSON object, for HTTP and the command line
// (docs/formats/http-events.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/schema/json.h"
#include "millrace/event_reader.h"

namespace millrace::server::events {

// Appends the member `name` if the bytes are UTF-8, and else `name`_base64.
void append_bytes_member(std::string& out, std::string_view name, std::string_view bytes);
// Appends the members that the event has, each after a comma. If key and headers exceed `bytes_max`, it cuts the key,
// leaves out the last headers, and adds the member fields_cut.
void append_record_fields(std::string& out, const Event& event, std::size_t bytes_max = SIZE_MAX);

// Whether the member is the event itself, as HTTP, the command line or `kcat -J` names it.
bool is_value_member(const schema::Json& member);
// REQUIRES: is_value_member(). Errors: kInvalidArgument.
Result<std::string> value_in(const schema::Json& member);

// Collects the members of one object.
struct RecordFields {
    // Returns false if the member belongs to the caller. It also takes the place of an event that was read, and drops
    // it. Errors: kInvalidArgument.
    Result<bool> take(const schema::Json& member);
    // Whether only a topic can store these fields.
    bool needs_topic() const { return !headers.empty() || timestamp_ms || is_null; }
    // The record has views of the key and of `value`.
    EventRecord with(std::string_view value) const;

    std::optional<std::string> key{};
    std::vector<EventHeader> headers{};
    std::optional<std::int64_t> timestamp_ms{};
    bool is_null = false;
};

// The bytes of a member that holds text, or Base64 if `is_base64`. Errors: kInvalidArgument.
Result<std::string> bytes_in(const schema::Json& member, bool is_base64);

}  // namespace millrace::server::events
