// SPDX-License-Identifier: Apache-2.0
//
// Decodes the events that a route returns.
#include "common/schema/events.h"
#include "common/schema/registry_terms.h"
#include "server/rest/registry_routes.h"

namespace millrace::server::rest {

Task<Result<DecodedEvent>> decode_event(Call& call, schema::EventDecoder& decoder, std::string_view event) {
    const std::optional<schema::SchemaId> id = decoder.missing(event);
    Result<schema::Source> source;
    if (id) {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::GET_SCHEMA);
        request.set_id(*id);
        const Result<records::SchemaReply> reply = co_await ask_registry(call, std::move(request));
        if (!reply && !reply.error().is(ErrorCode::kCorrupt)) co_return reply.error();
        if (!reply) {
            source = reply.error();
        } else if (reply->refusal() != 0) {
            source = Error{ErrorCode::kNotFound, reply->reasons(0)};
        } else {
            source = schema::source_in(*reply);
        }
    }
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(call.client.runtime.blocking, [&] {
        if (id) decoder.learn(*id, source);
        DecodedEvent decoded;
        if (const Result<void> done = decoder.decode(event, decoded.json); !done) decoded.fault = done.error().detail();
        return decoded;
    });
}

}  // namespace millrace::server::rest
