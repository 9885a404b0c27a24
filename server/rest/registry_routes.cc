// SPDX-License-Identifier: Apache-2.0
#include "server/rest/registry_routes.h"

#include "common/schema/registry_terms.h"

namespace millrace::server::rest {
namespace {

using records::SchemaReply;
using records::SchemaRequest;
// Words a reply that is no refusal. Runs on the blocking pool.
using Wording = Result<HttpResponse> (*)(const Call&, const SchemaReply&);

bool is_set(const Call& call, const std::string& parameter) { return lower_case(call.text(parameter)) == "true"; }

HttpResponse refusal_reply(std::uint32_t code, const std::string& message) {
    return json_reply({{"error_code", code}, {"message", message}}, static_cast<int>(code < 1000 ? code : code / 100));
}

std::vector<std::string> reasons_in(const SchemaReply& reply) {
    return {reply.reasons().begin(), reply.reasons().end()};
}

Result<void> read_schema(const Body& body, records::SchemaRecord& record) {
    MR_TRY(*record.mutable_text(), text_in(body, "schema"));
    if (field_of(body, "schemaType") != nullptr) {
        MR_TRY(const std::string name, text_in(body, "schemaType"));
        const std::optional<schema::Format> format = schema::parse_format(name);
        if (!format) return bad_input("schemaType must be AVRO, PROTOBUF or JSON");
        record.set_format(static_cast<std::uint32_t>(*format));
    }
    // To drop these silently could switch off the encryption of a field.
    for (const std::string name : {"ruleSet", "metadata"}) {
        const Body* const value = field_of(body, name);
        if (value != nullptr && !value->empty()) return bad_input("this registry does not support " + name);
    }
    const Body* const references = field_of(body, "references");
    if (references == nullptr) return ok();
    if (!references->is_array()) return bad_input("references must be an array");
    for (const Body& one : *references) {
        records::SchemaRecord::Reference& reference = *record.add_references();
        MR_TRY(*reference.mutable_name(), text_in(one, "name"));
        MR_TRY(*reference.mutable_subject(), text_in(one, "subject"));
        MR_TRY(const std::int64_t number, number_in(one, "version", -1, INT32_MAX, std::nullopt));
        reference.set_number(static_cast<std::uint32_t>(std::max<std::int64_t>(number, 0)));
    }
    return ok();
}

// Returns the refusal of a malformed request.
std::optional<HttpResponse> read_request(const Call& call, SchemaRequest& request) {
    request.set_deleted(is_set(call, "deleted"));
    request.set_permanent(is_set(call, "permanent"));
    if (const auto subject = call.path.find("subject"); subject != call.path.end()) {
        const Result<void> legal = schema::check_subject(subject->second);
        if (!legal) return refusal_reply(schema::kInvalidSubject, legal.error().detail());
        request.set_subject(subject->second);
    }
    if (const auto version = call.path.find("version"); version != call.path.end()) {
        const auto number = version->second == "latest" ? schema::kNewestVersion : parse_number<int>(version->second);
        if (!number || *number == 0)
            return refusal_reply(schema::kInvalidVersion, "a version is a number from 1, or latest");
        request.set_number(*number);
    }
    // No schema has the id 0.
    request.set_id(parse_number<std::uint32_t>(header_of(call.path, "id")).value_or(0));
    const SchemaRequest::Action action = request.action();
    if (action == SchemaRequest::REGISTER || action == SchemaRequest::LOOK_UP || action == SchemaRequest::CHECK) {
        const Result<void> read = read_schema(call.body, *request.mutable_schema());
        if (!read) return refusal_reply(schema::kInvalidSchema, read.error().detail());
    }
    if (action == SchemaRequest::REGISTER) {
        const Result<std::int64_t> id = number_in(call.body, "id", -1, 0, 0);
        if (!id) return refusal_reply(schema::kNotPermitted, "this registry chooses all ids itself");
    }
    if (action == SchemaRequest::SET_COMPATIBILITY && call.body.is_object()) {
        const Result<std::string> name = text_in(call.body, "compatibility");
        const auto mode = name ? schema::parse_compatibility(*name) : name.error();
        if (!mode) return refusal_reply(schema::kInvalidCompatibility, mode.error().detail());
        request.set_compatibility(*mode);
    }
    return std::nullopt;
}

Answer serve(Call& call, SchemaRequest::Action action, Wording wording) {
    SchemaRequest request;
    request.set_action(action);
    if (std::optional<HttpResponse> refused = read_request(call, request)) co_return std::move(*refused);
    MR_CO_TRY(const SchemaReply reply, co_await ask_registry(call, std::move(request)));
    if (reply.refusal() != 0) co_return refusal_reply(reply.refusal(), join(reasons_in(reply), "; "));
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(call.client.runtime.blocking, [&] { return wording(call, reply); });
}

Result<std::string> schema_text(const Call& call, const SchemaReply& reply) {
    const schema::Source source = schema::source_in(reply);
    if (source.format != schema::Format::kProtobuf) {
        MR_TRY(const schema::Json json, schema::Json::parse(source.text));
        return json.dump();
    }
    MR_TRY(const auto parsed, schema::Schema::parse(source));
    return call.text("format") == "serialized" ? parsed->serialized() : parsed->text();
}

Result<HttpResponse> schema_reply(const Call& call, const SchemaReply& reply) {
    Json json = Json::object();
    if (call.path.contains("subject")) {
        const SchemaReply::Version& version = reply.versions(0);
        json = {{"subject", version.subject()}, {"version", version.number()}, {"id", version.id()}};
    }
    json["schemaType"] = std::string{schema::format_name(static_cast<schema::Format>(reply.schema().format()))};
    for (const records::SchemaRecord::Reference& one : reply.schema().references()) {
        json["references"].push_back({{"name", one.name()}, {"subject", one.subject()}, {"version", one.number()}});
    }
    MR_TRY(json["schema"], schema_text(call, reply));
    return json_reply(json);
}

Result<HttpResponse> text_reply(const Call& call, const SchemaReply& reply) {
    MR_TRY(std::string text, schema_text(call, reply));
    if (reply.schema().format() == static_cast<std::uint32_t>(schema::Format::kProtobuf)) {
        return HttpResponse{.body = std::move(text)};
    }
    return json_text_reply(std::move(text));
}

// Applies the parameters offset and limit.
Result<HttpResponse> list_reply(const Call& call, const Json& all) {
    MR_TRY(const std::int64_t offset, call.number("offset", 0, INT32_MAX, 0));
    MR_TRY(const std::int64_t limit, call.number("limit", -1, INT32_MAX, -1));
    const std::int64_t end = limit < 0 ? std::ssize(all) : std::min<std::int64_t>(std::ssize(all), offset + limit);
    Json page = Json::array();
    for (std::int64_t i = offset; i < end; ++i) page.push_back(all[static_cast<std::size_t>(i)]);
    return json_reply(page);
}

Result<HttpResponse> numbers_reply(const Call& call, const SchemaReply& reply) {
    Json numbers = Json::array();
    for (const SchemaReply::Version& version : reply.versions()) numbers.push_back(version.number());
    return list_reply(call, numbers);
}

Result<HttpResponse> subjects_reply(const Call& call, const SchemaReply& reply) {
    Json names = Json::array();
    const std::string prefix = call.text("subjectPrefix");
    for (const SchemaReply::Version& version : reply.versions()) {
        const bool is_wanted = (!version.deleted() || is_set(call, "deleted")) && version.subject().starts_with(prefix);
        if (is_wanted && (names.empty() || names.back() != version.subject())) names.push_back(version.subject());
    }
    return list_reply(call, names);
}

Result<HttpResponse> level_reply(const Call&, const SchemaReply& reply) {
    return json_reply({{"compatibilityLevel", schema::compatibility_name(reply.compatibility())}});
}

}  // namespace

HttpResponse in_registry_form(HttpResponse response) {
    if (response.status >= 400 && response.body.starts_with("{\"message\"")) {
        response.body.insert(1, "\"error_code\":" + std::to_string(response.status) + ",");
    }
    return response;
}

Task<Result<SchemaReply>> ask_registry(Call& call, SchemaRequest request) {
    request.set_scope(call.scope());
    MR_CO_TRY(const std::string body, co_await call.client.controller.call(std::string{schema::method_for(request)},
                                                                           request.SerializeAsString()));
    SchemaReply reply;
    if (!reply.ParseFromString(body)) co_return Error{ErrorCode::kInternal, "the registry's reply is malformed"};
    co_return reply;
}

Answer list_schema_types(Call&) { co_return json_text_reply(R"(["AVRO","JSON","PROTOBUF"])"); }
Answer get_registry_mode(Call&) { co_return json_text_reply(R"({"mode":"READWRITE"})"); }

Answer get_schema(Call& call) { return serve(call, SchemaRequest::GET_SCHEMA, schema_reply); }
Answer get_schema_text(Call& call) { return serve(call, SchemaRequest::GET_SCHEMA, text_reply); }
Answer list_schema_subjects(Call& call) { return serve(call, SchemaRequest::GET_SCHEMA, subjects_reply); }
Answer list_subjects(Call& call) { return serve(call, SchemaRequest::LIST_SUBJECTS, subjects_reply); }
Answer look_up_schema(Call& call) { return serve(call, SchemaRequest::LOOK_UP, schema_reply); }
Answer delete_subject(Call& call) { return serve(call, SchemaRequest::DELETE, numbers_reply); }
Answer list_versions(Call& call) { return serve(call, SchemaRequest::LIST_VERSIONS, numbers_reply); }
Answer get_version(Call& call) { return serve(call, SchemaRequest::GET_VERSION, schema_reply); }
Answer get_version_text(Call& call) { return serve(call, SchemaRequest::GET_VERSION, text_reply); }
Answer reset_compatibility(Call& call) { return serve(call, SchemaRequest::SET_COMPATIBILITY, level_reply); }

Answer list_schema_versions(Call& call) {
    return serve(call, SchemaRequest::GET_SCHEMA, [](const Call& asked, const SchemaReply& reply) {
        Json versions = Json::array();
        for (const SchemaReply::Version& version : reply.versions()) {
            if (version.deleted() && !is_set(asked, "deleted")) continue;
            versions.push_back({{"subject", version.subject()}, {"version", version.number()}});
        }
        return list_reply(asked, versions);
    });
}

Answer register_schema(Call& call) {
    return serve(call, SchemaRequest::REGISTER, [](const Call&, const SchemaReply& reply) -> Result<HttpResponse> {
        return json_reply({{"id", reply.versions(0).id()}, {"version", reply.versions(0).number()}});
    });
}

Answer delete_version(Call& call) {
    return serve(call, SchemaRequest::DELETE, [](const Call&, const SchemaReply& reply) -> Result<HttpResponse> {
        return json_text_reply(std::to_string(reply.versions(0).number()));
    });
}

Answer list_referrers(Call& call) {
    return serve(call, SchemaRequest::LIST_REFERRERS, [](const Call& asked, const SchemaReply& reply) {
        Json ids = Json::array();
        for (const SchemaReply::Version& version : reply.versions()) ids.push_back(version.id());
        return list_reply(asked, ids);
    });
}

Answer check_schema(Call& call) {
    return serve(call, SchemaRequest::CHECK, [](const Call& asked, const SchemaReply& reply) -> Result<HttpResponse> {
        Json json{{"is_compatible", reply.reasons().empty()}};
        if (is_set(asked, "verbose")) json["messages"] = reasons_in(reply);
        return json_reply(json);
    });
}

Answer get_compatibility(Call& call) {
    return serve(call, SchemaRequest::GET_COMPATIBILITY,
                 [](const Call& asked, const SchemaReply& reply) -> Result<HttpResponse> {
                     if (!reply.inherited() || is_set(asked, "defaultToGlobal")) return level_reply(asked, reply);
                     return refusal_reply(schema::kNoOwnCompatibility,
                                          "the subject has the compatibility of its scope");
                 });
}

Answer set_compatibility(Call& call) {
    return serve(call, SchemaRequest::SET_COMPATIBILITY,
                 [](const Call&, const SchemaReply& reply) -> Result<HttpResponse> {
                     return json_reply({{"compatibility", schema::compatibility_name(reply.compatibility())}});
                 });
}

}  // namespace millrace::server::rest
