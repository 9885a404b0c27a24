// SPDX-License-Identifier: Apache-2.0
//
// The routes that append events.
#include "client/streams/topic_calls.h"
#include "client/writer/record_frames.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/model/routing_hash.h"
#include "common/schema/registry_terms.h"
#include "common/wire/event.h"
#include "server/rest/body_form.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

// The event loop parses bodies up to these sizes itself, which takes about 0.1 ms.
constexpr std::size_t kLinesInlineBytes = 128 * 1024;
constexpr std::size_t kJsonInlineBytes = 4 * 1024;
// An event's entries in the batch and in the writer.
constexpr std::size_t kEventOverheadBytes = 96;

std::string user_of(const Call& call) { return call.caller ? std::string{call.caller->name()} : ""; }

Task<Result<records::SchemaReply>> schema_of_stream(Call& call) {
    records::SchemaRequest request;
    request.set_action(records::SchemaRequest::GET_VERSION);
    MR_CO_TRY(const std::string name, co_await client::schema_name_of(call.client.controller, call.stream()));
    request.set_subject(schema::subject_of_stream(name));
    request.set_number(schema::kNewestVersion);
    if (call.text("schema") != "latest") {
        const Result<std::int64_t> number = call.number("schema", 1, INT32_MAX, std::nullopt);
        if (!number) co_return bad_input("schema must be latest or the number of a version");
        request.set_number(static_cast<std::int32_t>(*number));
    }
    MR_CO_TRY(records::SchemaReply reply, co_await ask_registry(call, std::move(request)));
    if (reply.refusal() != 0) co_return Error{ErrorCode::kNotFound, reply.reasons(0)};
    co_return reply;
}

// `key` is for the events that have none.
Task<Result<events::Batch>> batch_of(Call& call, events::BodyFormat format, double key) {
    using events::BodyFormat;
    MR_CO_TRY(const schema::Dialect dialect, dialect_in(call, call.query.contains("schema"), "schema"));
    if (!call.text("message").empty() && !call.query.contains("schema")) {
        co_return bad_input("message has no effect without schema; add schema=latest");
    }
    std::string& body = call.transfer->body;
    std::optional<records::SchemaReply> found;
    if (call.query.contains("schema")) {
        MR_CO_TRY(found, co_await schema_of_stream(call));
    } else if (format == BodyFormat::kRaw ||
               body.size() <= (format == BodyFormat::kLines ? kLinesInlineBytes : kJsonInlineBytes)) {
        co_return events::parse_batch(std::move(body), format, key, nullptr);
    }
    const Permits::Permit turn = co_await call.transfer->lease.session.parsing.take();
    const Permits::Permit permit = co_await call.schema_work.take();
    if (call.client.runtime.clock.now() >= call.transfer->ends_at) {
        co_return Error{ErrorCode::kUnavailable, "too many batches wait to be parsed; try again"};
    }
    co_return co_await run_blocking(call.client.runtime.blocking, [&]() -> Result<events::Batch> {
        if (!found) return events::parse_batch(std::move(body), format, key, nullptr);
        MR_TRY(auto parsed, schema::Schema::parse(schema::source_in(*found)));
        if (!call.text("message").empty() && parsed->format() != schema::Format::kProtobuf) {
            return bad_input("message names a Protobuf message, but the stream's schema has another format");
        }
        const schema::EventEncoder encoder{found->versions(0).id(), std::move(parsed), call.text("message"), dialect};
        return events::parse_batch(std::move(body), format, key, &encoder);
    });
}

Result<events::NumberedRequest> numbered_request(const Call& call, bool atomic) {
    events::NumberedRequest request;
    request.stream = call.stream();
    if (!call.query.contains("writer")) return bad_input("the query has a sequence, but lacks the parameter writer");
    MR_TRY(request.writer, events::WriterTicket::parse(call.text("writer"), request.stream, user_of(call)));
    MR_TRY(request.sequence, call.number("sequence", 1, events::NumberedRequest::kSequenceMax, std::nullopt));
    request.digest = crc32c(as_bytes(call.text("key")), crc32c(as_bytes(call.transfer->body), atomic ? 1 : 0));
    request.atomic = atomic;
    request.ends_at = call.transfer->ends_at;
    return request;
}

HttpResponse verdict_reply(const events::Verdict& verdict, std::int64_t sequence, std::size_t count) {
    using enum events::Verdict::Kind;
    if (verdict.kind == kStored || verdict.kind == kDuplicate) {
        return json_reply(
            {{"events", count}, {"duplicate", verdict.kind == kDuplicate}, {"next_sequence", verdict.next_sequence}});
    }
    const std::string why = verdict.kind == kReused
                                ? " belongs to other events; a retry must repeat its request unchanged"
                                : " leaves a gap; send sequence " + std::to_string(verdict.next_sequence) + " first";
    return json_reply(
        {{"message", "sequence " + std::to_string(sequence) + why}, {"next_sequence", verdict.next_sequence}}, 409);
}

Error with_advice(const Error& error, const std::string& advice) {
    if (error.fate() != Fate::kUnknown) return error;
    return Error{error.code(), error.detail() + "; " + advice}.because(error.reason());
}

std::size_t framed_bytes(const events::Batch& batch) {
    std::size_t bytes = 0;
    for (const events::Batch::Event& event : batch.events) bytes += event.size + wire::kEventHeaderBytes;
    return bytes;
}

// Prepares the batch for a topic, or refuses it whole if the stream cannot take one of its events. Returns the memory
// that keys and headers add. Most batches suit any stream, and need no call to the controller.
Task<Result<std::size_t>> fit_to_stream(Call& call, events::Batch& batch) {
    constexpr std::size_t kHarmlessHeadBytes = 1024 * 1024;
    const std::size_t head_bytes = batch.head_bytes();
    const std::size_t parsed_bytes = batch.fields.size() > 1 ? batch.fields.size() * sizeof(events::RecordFields) : 0;
    const bool needs_topic = batch.needs_topic();
    const bool is_small =
        head_bytes <= kHarmlessHeadBytes && framed_bytes(batch) + head_bytes <= wire::kMaxEventPayload;
    if (!needs_topic && is_small && !batch.has_binary_key()) co_return parsed_bytes + head_bytes;
    const StreamName stream = call.stream();
    MR_CO_TRY(const bool is_topic, co_await call.transfer->lease.session.appender.is_topic(stream));
    if (!is_topic && needs_topic) co_return client::no_topic_error(stream);
    if (!is_topic) co_return parsed_bytes + std::min(head_bytes, events::Batch::kBytesMax);
    if (framed_bytes(batch) + head_bytes > events::Batch::kFramedBytesMax) {
        co_return Error{ErrorCode::kTooLarge,
                        "a request may have 15 MiB with the key and the headers of each event; send smaller batches"};
    }
    for (const events::Batch::Event& event : batch.events) MR_CO_TRY_VOID(client::is_stored_whole(batch.record(event)));
    batch.route_for_topic();
    co_return parsed_bytes + 2 * head_bytes;
}

// Waits until the scope's rate lets the whole batch through in time. Otherwise returns a refusal.
Task<Result<std::optional<HttpResponse>>> await_rate(Call& call, const events::Batch& batch, bool is_numbered,
                                                     bool atomic) {
    using limits::Limit;
    using Refusal = std::optional<HttpResponse>;
    Transfer& transfer = *call.transfer;
    Pace& pace = transfer.pace;
    if (pace.limit(Limit::kWrite) == limits::kUnlimited || batch.events.empty()) co_return Refusal{};
    const bool is_transaction = atomic && batch.events.size() > 1 && !(is_numbered && batch.has_one_key());
    const StreamName stream = call.stream();
    MR_CO_TRY(const std::size_t delayed, co_await transfer.lease.session.appender.bytes_beyond_one_block(
                                             stream, batch, is_numbered && !is_transaction));
    const std::chrono::nanoseconds time = transfer.time / 20 * 19;
    if (pace.delay_after(Limit::kWrite, delayed) > time) {
        const std::chrono::duration<double> usable = time + limits::Rate::kBurst;
        const auto safe = static_cast<std::uint64_t>(usable.count() * static_cast<double>(pace.limit(Limit::kWrite)));
        co_return Refusal{
            error_reply(413, pace.name(Limit::kWrite) + ", so this batch cannot be stored in time; send at most " +
                                 with_commas(safe) + " bytes in a request, counting 8 more for each event")};
    }
    // A scope that had to wait has saved nothing up.
    const auto needed = pace.delay_after(Limit::kWrite, delayed + pace.limit(Limit::kWrite)) + (transfer.time - time);
    const MonotonicTime until = transfer.ends_at - std::chrono::round<std::chrono::nanoseconds>(needed);
    if (co_await pace.take_write(framed_bytes(batch), until)) co_return Refusal{};
    co_return Refusal{pace.refusal(Limit::kWrite, "this attempt has stored nothing")};
}

}  // namespace

Answer append_events(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kAppend));
    Transfer& transfer = *call.transfer;
    MR_CO_TRY(const bool atomic, flag_in(call, "atomic"));
    MR_CO_TRY(const std::size_t index, choice_in(call, "format", {"raw", "lines", "json-lines"}));
    const auto format = static_cast<events::BodyFormat>(index);
    const Reading reading = call.query.contains("schema") || format == events::BodyFormat::kJsonLines ? Reading::kJson
                            : format == events::BodyFormat::kLines                                    ? Reading::kLines
                                                                                                      : Reading::kBytes;
    if (const Result<void> fits = check_reading(transfer.content_type, transfer.body, reading); !fits) {
        co_return error_reply(415, fits.error().detail());
    }
    std::optional<events::NumberedRequest> numbered;
    if (call.query.contains("writer") || call.query.contains("sequence")) {
        MR_CO_TRY(numbered, numbered_request(call, atomic));
    }
    // Keyless events stay together and in order. A retry must find them in the same place.
    const double key = call.query.contains("key") ? routing_position(call.text("key"))
                       : numbered                 ? numbered->writer.key()
                                                  : position_of_hash(call.client.runtime.random.next());
    Result<events::Batch> batch = co_await batch_of(call, format, key);
    if (batch && call.query.contains("key")) batch->fields.front().key = call.text("key");
    Result<std::size_t> added;
    if (batch)
        added = co_await fit_to_stream(call, *batch);
    else
        added = batch.error();
    if (!added && added.error().is(ErrorCode::kTooLarge)) co_return error_reply(413, added.error().detail());
    if (!added) co_return added.error();
    const std::size_t count = batch->events.size();
    const Result<void> held = transfer.ticket->hold_events(batch->bytes.size() + *added + count * kEventOverheadBytes);
    if (!held) co_return error_reply(429, held.error().detail());
    // A numbered request may be a repeat, which deserves its answer.
    const bool was_full = count > 0 && transfer.pace.is_full();
    if (was_full && !numbered) co_return error_reply(429, transfer.pace.name(limits::Limit::kStored));
    MR_CO_TRY(std::optional<HttpResponse> refusal, co_await await_rate(call, *batch, numbered.has_value(), atomic));
    if (refusal) co_return std::move(*refusal);

    events::Appender& appender = transfer.lease.session.appender;
    if (numbered) {
        const Result<events::Verdict> verdict = co_await appender.append_once(*numbered, *batch);
        if (!verdict && verdict.error().is(ErrorCode::kInvalidArgument))
            co_return with_advice(verdict.error(), "other events of the request may be stored");
        if (!verdict) {
            co_return with_advice(verdict.error(), was_full ? "a retry is safe"
                                                            : "some of the events may be stored, but a retry is safe");
        }
        if (verdict->kind != events::Verdict::Kind::kStored) transfer.pace.refund_write(framed_bytes(*batch));
        co_return verdict_reply(*verdict, numbered->sequence, count);
    }
    const StreamName stream = call.stream();
    const Result<void> stored = co_await (atomic ? appender.append_atomically(stream, *batch, transfer.ends_at)
                                                 : appender.append(stream, *batch, transfer.ends_at));
    if (!stored) {
        co_return with_advice(stored.error(), atomic ? "the batch may be stored" : "some of the events may be stored");
    }
    co_return json_reply({{"events", count}, {"duplicate", false}});
}

Answer create_writer(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kAppend));
    const StreamName stream = call.stream();
    MR_CO_TRY(const auto ticket, co_await call.transfer->lease.session.appender.issue_writer(stream, user_of(call)));
    co_return json_reply({{"writer", ticket.text(stream)}, {"next_sequence", 1}}, 201);
}

}  // namespace millrace::server::rest
