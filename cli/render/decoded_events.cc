// SPDX-License-Identifier: Apache-2.0
#include "cli/render/decoded_events.h"

#include "cli/registry_call.h"
#include "common/schema/registry_terms.h"
#include "server/events/record_json.h"

namespace millrace::cli {
namespace {

// Opens an object.
void append_place(std::string& text, const Event& event, const StreamName* stream) {
    schema::append_integer(text += "{\"segment\":", event.segment.value);
    schema::append_integer(text += ",\"offset\":", event.offset);
    if (stream != nullptr) schema::append_string(text += ",\"stream\":", stream->to_string());
    server::events::append_record_fields(text, event);
}

}  // namespace

Result<void> DecodedEvents::learn(schema::EventDecoder& decoder, const std::string& scope, schema::SchemaId id) const {
    records::SchemaRequest request;
    request.set_scope(scope);
    request.set_action(records::SchemaRequest::GET_SCHEMA);
    request.set_id(id);
    const Result<records::SchemaReply> reply = call_registry(line_, request);
    if (reply) {
        decoder.learn(id, schema::source_in(*reply));
    } else if (reply.error().is(ErrorCode::kNotFound) || reply.error().is(ErrorCode::kCorrupt)) {
        decoder.learn(id, reply.error());
    } else {
        // The command would take the registry's code for a fault of its position or of its output.
        return Error{ErrorCode::kUnavailable,
                     "cannot get the schema " + std::to_string(id) + ": " + reply.error().detail()};
    }
    return ok();
}

Result<void> DecodedEvents::append(std::string& text, const Event& event, const StreamName* stream) {
    const bool is_other = stream != nullptr && *stream != stream_;
    schema::EventDecoder& decoder =
        is_other ? of_other_streams_.try_emplace(stream->scope, nullptr, options_).first->second : decoder_;
    const std::string_view payload = as_text(event.payload);
    if (const auto id = decoder.missing(payload))
        MR_TRY_VOID(learn(decoder, (is_other ? *stream : stream_).scope, *id));

    const std::size_t start = text.size();
    if (with_positions_) {
        append_place(text, event, stream);
        schema::append_integer(text += ",\"schema_id\":", schema::schema_id_of(payload).value_or(0));
        text += ",\"value\":";
    }
    const Result<void> decoded = with_positions_ ? decoder.decode(payload, text) : decoder.decode_line(payload, text);
    if (decoded) {
        text += with_positions_ ? "}\n" : "\n";
        return ok();
    }
    ++undecoded_;
    text.resize(start);
    if (!with_positions_) text += "{\"_undecoded\":";
    append_place(text, event, stream);
    std::string reason;
    text += ",\"error\":" + (schema::append_string(reason, decoded.error().detail()) ? reason : "\"it is malformed\"");
    if (with_positions_) schema::append_base64(text += ",\"payload_base64\":", payload);
    text += with_positions_ ? "}\n" : "}}\n";
    return ok();
}

void DecodedEvents::report() const {
    if (undecoded_ > 0) remark(line_, counted(undecoded_, "event") + " did not decode; their lines give the reasons");
    std::uint64_t kept = decoder_.kept_lengths();
    for (const auto& [scope, decoder] : of_other_streams_) kept += decoder.kept_lengths();
    if (kept == 0) return;
    remark(line_, "the value begins with its own length in " + counted(kept, "event") +
                      " of the schema \"bytes\". For events that Millrace 0.4.0 encoded, add --strip-length");
}

}  // namespace millrace::cli
