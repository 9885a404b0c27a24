// SPDX-License-Identifier: Apache-2.0
#include "cli/registry_call.h"

#include "cli/controller_call.h"
#include "client/streams/topic_calls.h"
#include "common/base/error_reasons.h"
#include "common/schema/registry_terms.h"

namespace millrace::cli {

records::SchemaRequest registry_request(records::SchemaRequest::Action action, const std::string& scope,
                                        const std::string& subject, std::uint32_t number) {
    records::SchemaRequest request;
    request.set_action(action);
    request.set_scope(scope);
    request.set_subject(subject);
    request.set_number(static_cast<std::int32_t>(number));
    return request;
}

Result<records::SchemaReply> exchange_with_registry(const CommandLine& line, const records::SchemaRequest& request) {
    return call_controller(line, proto::call_for(request), request, "schemas");
}

Result<records::SchemaReply> unless_refused(records::SchemaReply reply) {
    if (reply.refusal() == 0) return reply;
    return Error{reply.refusal() / 100 == 404 ? ErrorCode::kNotFound : ErrorCode::kFailedPrecondition,
                 join({reply.reasons().begin(), reply.reasons().end()}, "; ")}
        .because(reply.refusal() == schema::kNoSubject ? ErrorReason::kNoSubject : ErrorReason::kNone);
}

Result<records::SchemaReply> call_registry(const CommandLine& line, const records::SchemaRequest& request) {
    MR_TRY(records::SchemaReply reply, exchange_with_registry(line, request));
    return unless_refused(std::move(reply));
}

Result<std::int32_t> parse_schema_version(const std::string& text) {
    if (text == "latest") return schema::kNewestVersion;
    if (const auto number = parse_number<std::int32_t>(text); number && *number > 0) return *number;
    return schema::invalid(schema::shown(text) + " is no version: use a number from 1, or latest");
}

Result<void> add_schema_reference(std::string_view text, records::SchemaRecord& record) {
    records::SchemaRecord::Reference& reference = *record.add_references();
    const std::string name{take_until(text, '=')};
    if (std::string scratch; text.empty() || !schema::append_string(scratch, name)) {
        return schema::invalid("--reference takes NAME=SUBJECT or NAME=SUBJECT@VERSION");
    }
    reference.set_name(name);
    const std::size_t at = text.rfind('@');
    MR_TRY_VOID(schema::check_subject(text.substr(0, at)));
    reference.set_subject(std::string{text.substr(0, at)});
    MR_TRY(const std::int32_t number,
           parse_schema_version(at == text.npos ? "latest" : std::string{text.substr(at + 1)}));
    reference.set_number(static_cast<std::uint32_t>(std::max(number, 0)));
    return ok();
}

Result<std::string> subject_of(const CommandLine& line, const StreamName& stream) {
    Result<std::string> name = stream.stream;
    // Only such a stream can be a topic of another name, so the others need no connection.
    if (stream.stream.find('.') != std::string::npos) {
        MR_TRY_VOID(with_controllers(line, [&](Runtime, client::ControllerClient& controllers) -> Task<void> {
            name = co_await client::schema_name_of(controllers, stream);
        }));
    }
    MR_TRY_VOID(name);
    return schema::subject_of_stream(*name);
}

Result<StreamSchema> fetch_stream_schema(const CommandLine& line, const StreamName& stream, std::int32_t version) {
    records::SchemaRequest request;
    request.set_scope(stream.scope);
    MR_TRY(*request.mutable_subject(), subject_of(line, stream));
    request.set_action(records::SchemaRequest::GET_VERSION);
    request.set_number(version);
    const Result<records::SchemaReply> reply = call_registry(line, request);
    if (!reply && reply.error().is(ErrorReason::kNoSubject)) {
        return Error{ErrorCode::kNotFound, "stream " + stream.to_string() +
                                               " has no schema; 'millrace schema register " + stream.to_string() +
                                               " FILE' gives it one"};
    }
    if (!reply) return reply.error();
    MR_TRY(auto parsed, schema::Schema::parse(schema::source_in(*reply)));
    return StreamSchema{reply->versions(0).id(), std::move(parsed)};
}

}  // namespace millrace::cli
