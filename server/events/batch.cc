// SPDX-License-Identifier: Apache-2.0
#include "server/events/batch.h"

#include <algorithm>
#include <utility>

#include "client/writer/record_frames.h"
#include "common/base/lines.h"
#include "common/model/routing_hash.h"
#include "common/wire/event.h"
#include "common/wire/records.h"
#include "server/events/line_scanner.h"

namespace millrace::server::events {
namespace {

Error bad_event(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

Result<void> encode_text(std::string_view text, const schema::EventEncoder& encoder, std::string& out) {
    MR_TRY(const auto value, encoder.parse(text));
    return encoder.encode(value, out);
}

// Appends the event that a JSON line describes.
Result<void> unwrap_line(std::string_view line, const schema::EventEncoder* encoder, RecordFields& fields,
                         std::string& out) {
    MR_TRY(const auto object, encoder != nullptr ? encoder->parse(line) : schema::ShortLivedJson::parse(line));
    const auto misshapen = [] {
        return bad_event(
            "it must be an object with an optional key, and with one of text, json and data; a topic also takes "
            "headers, timestamp and null");
    };
    if (!object.is(schema::Json::Kind::kObject)) return misshapen();
    const schema::Json* value = nullptr;
    for (const schema::Json& field : object.items) {
        if (value == nullptr && is_value_member(field)) {
            value = &field;
            continue;
        }
        MR_TRY(const bool is_known, fields.take(field));
        if (!is_known) return misshapen();
    }
    if (fields.is_null) {
        if (value == nullptr || (value->is(schema::Json::Kind::kString) && value->text.empty())) return ok();
        return bad_event("a record with null cannot have a value");
    }
    if (value == nullptr) return misshapen();
    if (encoder != nullptr) {
        if (value->key != "json") return bad_event("with a schema, the event must be in the field json");
        return encoder->encode(*value, out);
    }
    MR_TRY(const std::string bytes, value_in(*value));
    out += bytes;
    return ok();
}

// Stores the key in the batch, and routes the event by it.
void give_key(Batch& batch, Batch::Event& event, std::string_view key) {
    event.key = routing_position(key);
    event.own_key = static_cast<std::uint32_t>(batch.key_ends.size());
    batch.key_ends.push_back(static_cast<std::uint32_t>(batch.keys.append(key).size()));
}

// Appends the bytes and the fields of a JSON line to the batch.
Result<void> add_json_line(std::string_view line, const schema::EventEncoder* encoder, LineScanner& scanner,
                           Batch& batch, Batch::Event& event) {
    if (encoder == nullptr && scanner.scan(line)) {
        batch.bytes += scanner.event();
        if (const auto key = scanner.key()) give_key(batch, event, *key);
        return ok();
    }
    RecordFields fields;
    MR_TRY_VOID(unwrap_line(line, encoder, fields, batch.bytes));
    if (const auto key = std::exchange(fields.key, std::nullopt)) give_key(batch, event, *key);
    if (fields.needs_topic()) {
        event.fields = static_cast<std::uint32_t>(batch.fields.size());
        batch.fields.push_back(std::move(fields));
    }
    return ok();
}

bool is_ascii_text(std::string_view text) {
    return std::ranges::all_of(text, [](char byte) { return (byte & 0x80) == 0; });
}

bool is_binary_key(std::string_view key) {
    return !is_ascii_text(key) && record_key_position(as_bytes(key)) != routing_position(key);
}

}  // namespace

bool Batch::has_one_key() const {
    return std::ranges::all_of(events, [this](const Event& event) { return event.key == events.front().key; });
}

std::optional<std::string_view> Batch::key_of(const Event& event) const {
    if (event.own_key == 0) return fields.front().key;
    return std::string_view{keys.data() + key_ends[event.own_key - 1], keys.data() + key_ends[event.own_key]};
}

EventRecord Batch::record(const Event& event) const {
    EventRecord record = fields[event.fields].with(payload(event));
    record.key = key_of(event);
    return record;
}

bool Batch::needs_topic() const { return std::ranges::any_of(fields, &RecordFields::needs_topic); }

std::size_t Batch::head_bytes() const {
    std::size_t sum = 0;
    for (const Event& event : events) {
        if (event.fields != 0)
            sum += client::record_head_bytes(record(event)) - wire::kEventHeaderBytes;
        else if (const auto key = key_of(event))
            sum += wire::kRecordFixedBytes - wire::kEventHeaderBytes + key->size();
    }
    return sum;
}

bool Batch::has_binary_key() const {
    if (fields.front().key && is_binary_key(*fields.front().key)) return true;
    return !is_ascii_text(keys) && std::ranges::any_of(events, [this](const Event& event) {
        return event.own_key != 0 && is_binary_key(key_of(event).value_or(""));
    });
}

void Batch::route_for_topic() {
    const std::optional<std::string>& shared = fields.front().key;
    const double shared_position = shared ? record_key_position(as_bytes(*shared)) : 0;
    for (Event& event : events) {
        if (const auto key = key_of(event))
            event.key = event.own_key != 0 ? record_key_position(as_bytes(*key)) : shared_position;
    }
}

Result<Batch> parse_batch(std::string body, BodyFormat format, double key, const schema::EventEncoder* encoder) {
    const auto too_large = [] {
        return Error{ErrorCode::kTooLarge, "a request may have " + with_commas(Batch::kEventsMax) +
                                               " events, with 8 MiB in all; send smaller batches"};
    };
    if (body.size() > Batch::kBytesMax) return too_large();
    Batch batch;
    // Plain events stay where they are in the body.
    const bool copies = encoder != nullptr || format == BodyFormat::kJsonLines;
    if (copies) batch.bytes.reserve(body.size());
    LineScanner scanner;
    const auto add = [&](std::string_view text) -> Result<void> {
        Batch::Event event{key, static_cast<std::uint32_t>(text.data() - body.data()),
                           static_cast<std::uint32_t>(text.size())};
        if (copies) {
            event.begin = static_cast<std::uint32_t>(batch.bytes.size());
            MR_TRY_VOID(format == BodyFormat::kJsonLines ? add_json_line(text, encoder, scanner, batch, event)
                                                         : encode_text(text, *encoder, batch.bytes));
            event.size = static_cast<std::uint32_t>(batch.bytes.size() - event.begin);
        }
        if (batch.events.size() == Batch::kEventsMax || batch.bytes.size() > Batch::kBytesMax) return too_large();
        batch.events.push_back(event);
        return ok();
    };
    if (format == BodyFormat::kRaw) {
        MR_TRY_VOID(add(body));
    } else {
        std::string_view rest = copies ? without_byte_order_mark(body) : body;
        for (std::size_t number = 1; !rest.empty(); ++number) {
            const std::string_view line = take_until(rest, '\n');
            if (copies && !line.starts_with('{') && trimmed(line).empty()) continue;
            if (auto added = add(line); !added) {
                return std::move(added).error().while_doing("line " + std::to_string(number));
            }
        }
    }
    if (!copies) batch.bytes = std::move(body);
    // The request's share of memory counts only the bytes in use.
    if (copies && batch.bytes.size() < batch.bytes.capacity() / 2) batch.bytes.shrink_to_fit();
    return batch;
}

}  // namespace millrace::server::events
