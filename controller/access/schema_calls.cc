// SPDX-License-Identifier: Apache-2.0
#include "controller/access/schema_calls.h"

#include <set>

#include "common/model/topic.h"
#include "controller/schemas/catalogue.h"

namespace millrace::controller::access {
namespace {

// Like schema::stream_of_subject(), but also returns the name of a topic that has a '_'.
std::string name_in_subject(const std::string& subject) {
    return subject.substr(0, schema::stream_of_subject(stream_of_topic(subject)).size());
}

// The subjects of a topic with '_' in its name follow the rules of its stream, or else those of the scope.
bool counts_as_scope(const Caller& caller, const std::string& scope, const std::string& name, Permission on_scope) {
    if (name.empty()) return true;
    if (name.find('_') == std::string::npos || caller.permission_on(Object::of_scope(scope)) < on_scope) return false;
    const auto& user = caller.identity().user;
    return !user ||
           auth::stated_permission(user->rules, auth::stream_resource(scope, name)).value_or(on_scope) >= on_scope;
}

// A name of "" stands for the scope.
Result<void> need_on_subject(const Caller& caller, const std::string& scope, const std::string& name,
                             Permission on_scope, Permission on_stream) {
    if (counts_as_scope(caller, scope, name, on_scope)) return caller.need(on_scope, Object::of_scope(scope));
    return caller.need(on_stream, Object::of_topic(scope, name));
}

Result<schemas::Request> parse_schema_request(const std::string& body) {
    schemas::Request request;
    if (!request.ParseFromString(body)) return schema::invalid("the request is not a SchemaRequest");
    MR_TRY_VOID(check_internal_name("scope", request.scope()));
    return request;
}

Task<Result<std::string>> call_find(const Handlers& handlers, std::string body) {
    rpc::Request call;
    call.method = proto::kFindSchemasMethod.path();
    call.body = std::move(body);
    const rpc::Handler& handler = handlers.at(call.method);
    co_return co_await handler(std::move(call));
}

// Makes the call, and removes the versions that the caller may not read.
Task<Result<schemas::Reply>> find_filtered(const Handlers& handlers, const Caller& caller,
                                           const schemas::Request& request) {
    const auto may_read = [&](const std::string& stream) {
        return need_on_subject(caller, request.scope(), stream, Permission::kRead, Permission::kDescribe).ok();
    };
    schemas::Reply reply;
    if (!may_find_schemas(caller, request.scope())) co_return reply;
    const Result<std::string> answer = co_await call_find(handlers, request.SerializeAsString());
    const bool hides_scope = !answer && answer.error().is(ErrorCode::kNotFound) && !may_read("");
    if (!answer && !hides_scope) co_return answer.error();
    if (answer) reply.ParseFromString(*answer);
    const auto all = std::exchange(*reply.mutable_versions(), {});
    for (const schemas::Reply::Version& version : all) {
        if (may_read(name_in_subject(version.subject()))) *reply.add_versions() = version;
    }
    co_return reply;
}

}  // namespace

Result<Subject> read_schema_request(const std::string& body) {
    MR_TRY(const schemas::Request request, parse_schema_request(body));
    Subject subject;
    subject.scope = request.scope();
    // Ids belong to the whole scope, so choosing them needs its permission besides the subject's.
    const bool chooses_ids =
        request.action() == schemas::Request::IMPORT || request.action() == schemas::Request::SET_MODE;
    subject.name = chooses_ids ? "" : name_in_subject(request.subject());
    if (chooses_ids) subject.referenced.push_back(name_in_subject(request.subject()));
    if (schema::check_subject(request.subject())) subject.change = request.scope() + "/" + request.subject();
    // The registry refuses a request with more references.
    for (int i = 0; i < std::min(request.schema().references_size(), int{schema::kImportsMax}); ++i) {
        subject.referenced.push_back(name_in_subject(request.schema().references(i).subject()));
    }
    return subject;
}

Result<void> check_schema_subjects(const Caller& caller, Permission permission, const Subject& subject) {
    MR_TRY_VOID(need_on_subject(caller, subject.scope, subject.name, permission, permission));
    for (const std::string& stream : subject.referenced) {
        // The scope's owner can see and delete every schema that refers to its subjects. A stream's owner cannot.
        MR_TRY_VOID(need_on_subject(caller, subject.scope, stream, Permission::kRead, permission));
    }
    return ok();
}

Subject read_find_request(const std::string& body) {
    Subject subject;
    if (const Result<schemas::Request> request = parse_schema_request(body)) subject.scope = request->scope();
    return subject;
}

bool may_find_schemas(const Caller& caller, const std::string& scope) {
    if (caller.permission_on(Object::of_scope(scope)) >= Permission::kRead) return true;
    const std::string streams = auth::stream_resource(scope, "");
    const auto may_match = [&](const auth::Rule& rule) {
        const std::string head = rule.pattern.substr(0, rule.pattern.find('*'));
        const bool has_star = head.size() < rule.pattern.size();
        return rule.permission != Permission::kNone &&
               (head.starts_with(streams) || (has_star && streams.starts_with(head)));
    };
    return caller.identity().user && std::ranges::any_of(caller.identity().user->rules, may_match);
}

Task<Result<std::string>> find_readable_schemas(const Handlers& handlers, const Caller& caller, std::string body) {
    Result<schemas::Request> request = parse_schema_request(body);
    if (!request) {
        const Result<std::string> answer = co_await call_find(handlers, std::move(body));
        co_return answer ? Result<std::string>{std::string{}} : answer;
    }
    const bool wants_one = request->action() == schemas::Request::GET_SCHEMA;
    const bool wants_texts = wants_one || request->action() == schemas::Request::GET_SCHEMAS;
    // The index tells who may read a schema, so the registry loads no text for others.
    std::set<std::uint32_t> readable;
    if (wants_texts) {
        schemas::Request listing = *request;
        listing.set_action(schemas::Request::LIST_SCHEMAS);
        if (wants_one) {
            listing.clear_ids();
            listing.add_ids(request->id());
        }
        MR_CO_TRY(const schemas::Reply listed, co_await find_filtered(handlers, caller, listing));
        if (listed.refusal() != 0) co_return listed.SerializeAsString();
        for (const schemas::Reply::Version& version : listed.versions()) readable.insert(version.id());
        const auto asked = std::exchange(*request->mutable_ids(), {});
        for (const std::uint32_t id : asked) {
            if (readable.contains(id)) request->add_ids(id);
        }
    }
    schemas::Reply reply;
    if (!wants_texts || !readable.empty()) {
        MR_CO_TRY(reply, co_await find_filtered(handlers, caller, *request));
    }
    if (wants_one && reply.versions().empty()) {
        reply = schemas::refusal(schema::kNoSchema, "the scope has no schema with the id " +
                                                        std::to_string(request->id()) + " that user '" +
                                                        std::string{caller.identity().name()} + "' may read");
    }
    co_return reply.SerializeAsString();
}

}  // namespace millrace::controller::access
