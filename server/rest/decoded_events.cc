// SPDX-License-Identifier: Apache-2.0
#include "server/rest/decoded_events.h"

#include <algorithm>

#include "common/schema/registry_terms.h"
#include "server/rest/registry_routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

DecodedEvent decode_now(schema::EventDecoder& decoder, std::string_view event) {
    DecodedEvent decoded;
    decoded.json.reserve(std::min(2 * event.size(), kShownInlineBytes));
    if (const Result<void> done = decoder.decode(event, decoded.json); !done) decoded.fault = done.error().detail();
    return decoded;
}

}  // namespace

Task<Result<void>> load_schema(Call& call, schema::EventDecoder& decoder, std::string_view event) {
    const std::optional<schema::SchemaId> id = decoder.missing(event);
    if (!id) co_return ok();
    records::SchemaRequest request;
    request.set_action(records::SchemaRequest::GET_SCHEMA);
    request.set_id(*id);
    const Result<records::SchemaReply> reply = co_await ask_registry(call, std::move(request));
    if (!reply && !reply.error().is(ErrorCode::kCorrupt)) co_return reply.error();
    Result<schema::Source> source;
    if (!reply) {
        source = reply.error();
    } else if (reply->refusal() != 0) {
        source = Error{ErrorCode::kNotFound, reply->reasons(0)};
    } else {
        source = schema::source_in(*reply);
    }
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(call.client.runtime.blocking, [&] {
        decoder.learn(*id, source);
        return ok();
    });
}

Task<Result<DecodedEvent>> decode_event(Call& call, schema::EventDecoder& decoder, std::string_view event) {
    MR_CO_TRY_VOID(co_await load_schema(call, decoder, event));
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(call.client.runtime.blocking, [&] { return decode_now(decoder, event); });
}

Task<Result<std::string>> ShownEvents::line_of(const events::StoredEvent& event) {
    DecodedEvent decoded;
    if (view_.decodes_this(event) && event.data.size() < event.size) {
        decoded.fault = "it is too large; use millrace read --decode";
    } else if (view_.decodes_this(event)) {
        if (ahead_.empty() || ahead_.back().first != &event) MR_CO_TRY_VOID(co_await decode_from(event));
        decoded = std::move(ahead_.back().second);
        ahead_.pop_back();
    }
    const auto show = [&] { return view_.show(event, decoded.json, decoded.fault); };
    if (event.head_size + event.data.size() + decoded.json.size() <= kShownInlineBytes) co_return show();
    const Permits::Permit permit = co_await call_.schema_work.take();
    co_return co_await run_blocking(call_.client.runtime.blocking, show);
}

Task<Result<void>> ShownEvents::decode_from(const events::StoredEvent& first) {
    events::Session& session = call_.transfer->lease.session;
    const Permits::Permit turn = co_await session.decoding.take();
    std::shared_ptr<schema::EventDecoder> decoder = session.decoders[view_.decoding];
    if (!decoder)
        session.decoders[view_.decoding] = decoder = std::make_shared<schema::EventDecoder>(nullptr, view_.decoding);
    MR_CO_TRY_VOID(co_await load_schema(call_, *decoder, as_text(first.data)));
    const Permits::Permit permit = co_await call_.schema_work.take();
    co_return co_await run_blocking(call_.client.runtime.blocking, [&] {
        ahead_.clear();
        std::size_t bytes = 0;
        for (const events::StoredEvent& event : std::span{&first, events_.data() + events_.size()}) {
            const bool is_first = &event == &first;
            if (!is_first && event.lacks(event.size)) break;
            if (!view_.decodes_this(event)) continue;
            if (!is_first && decoder->missing(as_text(event.data))) break;
            DecodedEvent decoded = decode_now(*decoder, as_text(event.data));
            bytes += sizeof decoded + decoded.json.capacity();
            // A few bytes can decode to megabytes, which the caller may hold only for the event that it has asked for.
            if (!is_first && bytes > ahead_bytes_) break;
            ahead_.emplace_back(&event, std::move(decoded));
            // An event that fails may have used all the work that the limits allow.
            if (bytes > ahead_bytes_ || !ahead_.back().second.fault.empty()) break;
        }
        std::ranges::reverse(ahead_);
        return ok();
    });
}

}  // namespace millrace::server::rest
