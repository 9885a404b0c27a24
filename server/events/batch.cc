// SPDX-License-Identifier: Apache-2.0
#include "server/events/batch.h"

#include <algorithm>

#include "common/base/base64.h"
#include "common/base/lines.h"
#include "common/model/routing_hash.h"

namespace millrace::server::events {
namespace {

Error bad_event(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

Result<void> encode_text(std::string_view text, const schema::EventEncoder& encoder, std::string& out) {
    MR_TRY(const schema::Json value, encoder.parse(text));
    return encoder.encode(value, out);
}

// Appends the event that a JSON line describes, and sets `key` if the line has one.
Result<void> unwrap_line(std::string_view line, const schema::EventEncoder* encoder, double& key, std::string& out) {
    using Kind = schema::Json::Kind;
    MR_TRY(const schema::Json object, encoder != nullptr ? encoder->parse(line) : schema::Json::parse(line));
    const auto misshapen = [] {
        return bad_event("it must be an object with an optional key, and with one of text, json and data");
    };
    if (!object.is(Kind::kObject)) return misshapen();
    const schema::Json* value = nullptr;
    for (const schema::Json& field : object.items) {
        if (field.key == "key") {
            if (!field.is(Kind::kString) && !field.is(Kind::kNull)) return bad_event("key must be a string");
            if (field.is(Kind::kString)) key = routing_position(field.text);
        } else if (value == nullptr && (field.key == "text" || field.key == "json" || field.key == "data")) {
            value = &field;
        } else {
            return misshapen();
        }
    }
    if (value == nullptr) return misshapen();
    if (encoder != nullptr) {
        if (value->key != "json") return bad_event("with a schema, the event must be in the field json");
        return encoder->encode(*value, out);
    }
    if (value->key == "json") {
        out += value->dump();
    } else if (!value->is(Kind::kString)) {
        return bad_event(value->key + " must be a string");
    } else if (value->key == "text") {
        out += value->text;
    } else if (const std::optional<std::string> bytes = from_base64(value->text)) {
        out += *bytes;
    } else {
        return bad_event("data must be Base64 with padding");
    }
    return ok();
}

}  // namespace

bool Batch::has_one_key() const {
    return std::ranges::all_of(events, [this](const Event& event) { return event.key == events.front().key; });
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
    const auto add = [&](std::string_view text) -> Result<void> {
        Batch::Event event{key, static_cast<std::uint32_t>(text.data() - body.data()),
                           static_cast<std::uint32_t>(text.size())};
        if (copies) {
            event.begin = static_cast<std::uint32_t>(batch.bytes.size());
            MR_TRY_VOID(format == BodyFormat::kJsonLines ? unwrap_line(text, encoder, event.key, batch.bytes)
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
            if (copies && trimmed(line).empty()) continue;
            if (auto added = add(line); !added) {
                return std::move(added).error().while_doing("line " + std::to_string(number));
            }
        }
    }
    if (!copies) batch.bytes = std::move(body);
    return batch;
}

}  // namespace millrace::server::events
