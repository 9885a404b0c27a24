// SPDX-License-Identifier: Apache-2.0
//
// The route that returns one whole event by its place.
#include "client/reader/run_cutter.h"
#include "client/streams/segment_questions.h"
#include "common/base/text.h"
#include "server/events/cursor.h"
#include "server/events/event_json.h"
#include "server/rest/decoded_events.h"
#include "server/rest/event_window.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {

Answer get_event(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kRead));
    MR_CO_TRY(const std::int64_t id, call.number("segment", 0, kAnyNumber, std::nullopt));
    MR_CO_TRY(const std::int64_t offset, call.number("offset", 0, kAnyNumber, std::nullopt));
    MR_CO_TRY(const bool decodes, flag_in(call, "decode"));
    MR_CO_TRY(const bool strips_length, strips_length_in(call, decodes));
    const StreamName stream = call.stream();
    const SegmentId segment{id};
    const Error none{ErrorCode::kNotFound, "no event begins at offset " + std::to_string(offset) + " of segment " +
                                               segment_name(stream, segment) + "; a truncation may have removed it"};
    const auto explained = [&none](const Error& error) { return is_truncated_away(error) ? none : error; };

    client::SegmentQuestions questions{call.client};
    const auto info = co_await questions.info(stream, segment);
    if (!info) co_return explained(info.error());
    if (offset > info->write_offset - kFramingBytes) co_return none;
    std::size_t size = 0;
    std::string event;
    if (offset < info->start_offset) {
        const auto sparse = co_await questions.sparse(stream, segment, offset, info->start_offset, 1);
        if (!sparse) co_return explained(sparse.error());
        const auto found = events::events_in_window(sparse->frames, segment, offset, sparse->next, 1, true);
        if (found.empty() || found.front().offset != offset) co_return none;
        event = as_text(found.front().data.view());
        size = event.size();
    } else {
        const Result<ByteBuffer> header = co_await questions.bytes(stream, segment, offset, offset + kFramingBytes);
        if (!header) co_return explained(header.error());
        const auto framed = client::framed_event_bytes(header->view());
        if (!framed || *framed > static_cast<std::size_t>(info->write_offset - offset)) co_return none;
        size = *framed - kFramingBytes;
    }
    if (size > events::EventView::kBytesMax)
        co_return bad_input("the event has " + with_commas(size) + " bytes, over 8 MiB; use millrace read");

    Transfer& transfer = *call.transfer;
    if (!co_await transfer.pace.take_read(size, transfer.ends_at - transfer.time / 4))
        co_return transfer.pace.refusal(limits::Limit::kRead, "try again");
    // The bytes exist in the store's reply and in this one.
    if (const Result<void> held = transfer.ticket->hold_events(2 * size); !held)
        co_return error_reply(429, held.error().detail());
    if (size > event.size()) {
        const std::int64_t begin = offset + kFramingBytes;
        const auto bytes = co_await questions.bytes(stream, segment, begin, begin + static_cast<std::int64_t>(size));
        if (!bytes) co_return explained(bytes.error());
        event = as_text(bytes->view());
    }
    if (!decodes) co_return HttpResponse{.content_type = "application/octet-stream", .body = std::move(event)};
    if (!schema::schema_id_of(event)) co_return error_reply(422, "the event names no schema");
    schema::EventDecoder decoder{nullptr, {.strips_length = strips_length}};
    MR_CO_TRY(DecodedEvent decoded, co_await decode_event(call, decoder, event));
    if (!decoded.fault.empty()) co_return error_reply(422, "the event does not decode: " + decoded.fault);
    co_return json_text_reply(std::move(decoded.json));
}

}  // namespace millrace::server::rest
