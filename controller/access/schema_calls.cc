// SPDX-License-Identifier: Apache-2.0
#include "controller/access/schema_calls.h"

#include "controller/schemas/catalogue.h"

namespace millrace::controller::access {
namespace {

Object owner_of_subject(const std::string& scope, const std::string& stream) {
    return stream.empty() ? Object::of_scope(scope) : Object::of_stream({scope, stream});
}

Result<schemas::Request> parse_schema_request(const std::string& body) {
    schemas::Request request;
    if (!request.ParseFromString(body)) return schema::invalid("the request is not a SchemaRequest");
    MR_TRY_VOID(check_internal_name("scope", request.scope()));
    return request;
}

}  // namespace

Result<Subject> read_schema_request(const std::string& body) {
    MR_TRY(const schemas::Request request, parse_schema_request(body));
    Subject subject;
    subject.scope = request.scope();
    subject.name = schema::stream_of_subject(request.subject());
    if (schema::check_subject(request.subject())) subject.change = request.scope() + "/" + request.subject();
    // The registry refuses a request with more references.
    for (int i = 0; i < std::min(request.schema().references_size(), int{schema::kImportsMax}); ++i) {
        subject.referenced.push_back(schema::stream_of_subject(request.schema().references(i).subject()));
    }
    return subject;
}

Result<void> check_schema_subjects(const Caller& caller, Permission permission, const Subject& subject) {
    MR_TRY_VOID(caller.need(permission, owner_of_subject(subject.scope, subject.name)));
    for (const std::string& stream : subject.referenced) {
        MR_TRY_VOID(caller.need(Permission::kRead, owner_of_subject(subject.scope, stream)));
    }
    return ok();
}

Task<Result<std::string>> find_readable_schemas(const Handlers& handlers, const Caller& caller, std::string body) {
    const std::string method{schema::kFindMethod};
    const Result<schemas::Request> request = parse_schema_request(body);
    rpc::Request call;
    call.method = method;
    call.body = std::move(body);
    const Result<std::string> answer = co_await handlers.at(method)(std::move(call));
    if (!request) co_return answer ? Result<std::string>{std::string{}} : answer;
    const auto may_read = [&](const std::string& stream) {
        return caller.permission_on(owner_of_subject(request->scope(), stream)) >= Permission::kRead;
    };
    const bool hides_scope = !answer && answer.error().is(ErrorCode::kNotFound) && !may_read("");
    if (!answer && !hides_scope) co_return answer;

    schemas::Reply reply;
    if (answer) reply.ParseFromString(*answer);
    const auto all = std::exchange(*reply.mutable_versions(), {});
    for (const schemas::Reply::Version& version : all) {
        if (may_read(schema::stream_of_subject(version.subject()))) *reply.add_versions() = version;
    }
    if (request->action() == schemas::Request::GET_SCHEMA && reply.versions().empty()) {
        reply = schemas::refusal(schema::kNoSchema, "the scope has no schema with the id " +
                                                        std::to_string(request->id()) + " that user '" +
                                                        std::string{caller.identity().name()} + "' may read");
    }
    co_return reply.SerializeAsString();
}

}  // namespace millrace::controller::access
