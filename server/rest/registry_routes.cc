// SPDX-License-Identifier: Apache-2.0
#include "server/rest/registry_routes.h"

#include <functional>
#include <map>
#include <set>

#include "client/control/call_into.h"
#include "common/schema/registry_terms.h"
#include "server/frontend/json_text.h"
#include "server/frontend/version.h"
#include "server/rest/registry_requests.h"

namespace millrace::server::rest {
namespace {

using records::SchemaReply;
using records::SchemaRequest;
// Words a reply that is no refusal. Runs on the blocking pool.
using Wording = std::function<Result<HttpResponse>(const Call&, const SchemaReply&)>;

// Several versions can share one large schema, so the limit of a scope does not bound a list.
constexpr std::size_t kListBytesMax = 32 * 1024 * 1024;
constexpr std::size_t kIdsInRequest = 500;

std::vector<std::string> reasons_in(const SchemaReply& reply) {
    return {reply.reasons().begin(), reply.reasons().end()};
}

Answer serve(Call& call, SchemaRequest::Action action, Wording wording) {
    SchemaRequest request;
    request.set_action(action);
    // Removing the layout of a large schema would hold up the event loop.
    const auto read = [&] { return read_request(call, request); };
    std::optional<HttpResponse> refused;
    if (call.body.is_object()) {
        refused = co_await run_blocking(call.client.runtime.blocking, read);
    } else {
        refused = read();
    }
    if (refused) co_return std::move(*refused);
    MR_CO_TRY(const SchemaReply reply, co_await ask_registry(call, std::move(request)));
    if (reply.refusal() != 0) co_return refusal_reply(reply.refusal(), join(reasons_in(reply), "; "));
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(call.client.runtime.blocking, [&] { return wording(call, reply); });
}

// Each format concerns one type of schemas, and leaves the others as they are.
Result<std::string> schema_text(const Call& call, const SchemaReply& reply) {
    const schema::Source source = schema::source_in(reply);
    const std::string format = lower_case(call.text("format"));
    if (source.format == schema::Format::kAvro && format == "resolved" && !source.imports.empty()) {
        return bad_input("this registry cannot inline references; leave out format=resolved, and fetch them");
    }
    if (source.format != schema::Format::kProtobuf) {
        MR_TRY(const schema::Json json, schema::Json::parse(source.text));
        return json.dump();
    }
    MR_TRY(const auto parsed, schema::Schema::parse(source));
    return format == "serialized" ? parsed->serialized() : parsed->text();
}

Json version_json(const SchemaReply::Version& version) {
    return {{"subject", version.subject()}, {"version", version.number()}, {"id", version.id()}};
}

// Adds the reply's schema to an object.
Result<Json> with_schema(const Call& call, const SchemaReply& reply, Json json) {
    json["schemaType"] = std::string{schema::format_name(static_cast<schema::Format>(reply.schema().format()))};
    for (const records::SchemaRecord::Reference& one : reply.schema().references()) {
        json["references"].push_back({{"name", one.name()}, {"subject", one.subject()}, {"version", one.number()}});
    }
    MR_TRY(json["schema"], schema_text(call, reply));
    return Result<Json>{std::move(json)};
}

Result<HttpResponse> schema_reply(const Call& call, const SchemaReply& reply) {
    MR_TRY(const Json json, with_schema(call, reply, version_json(reply.versions(0))));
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
Result<Json> listed_page(const Call& call, const Json& all) {
    MR_TRY(const std::int64_t offset, call.number("offset", 0, INT32_MAX, 0));
    MR_TRY(const std::int64_t limit, call.number("limit", -1, INT32_MAX, -1));
    const std::int64_t end = limit < 0 ? std::ssize(all) : std::min<std::int64_t>(std::ssize(all), offset + limit);
    Json page = Json::array();
    for (std::int64_t i = offset; i < end; ++i) page.push_back(all[static_cast<std::size_t>(i)]);
    return Result<Json>{std::move(page)};
}

Result<HttpResponse> list_reply(const Call& call, const Json& all) {
    MR_TRY(const Json page, listed_page(call, all));
    return json_reply(page);
}

// Applies the parameters deleted, deletedOnly and subjectPrefix.
bool is_wanted(const Call& call, const SchemaReply::Version& version) {
    const std::string asked = call.text("subjectPrefix");
    // These stand for all contexts and for the default one.
    const std::string prefix = asked.substr(asked.starts_with(":*:") || asked.starts_with(":.:") ? 3 : 0);
    if (!version.subject().starts_with(prefix)) return false;
    return is_set(call, "deletedOnly") ? version.deleted() : !version.deleted() || is_set(call, "deleted");
}

Result<HttpResponse> subjects_reply(const Call& call, const SchemaReply& reply) {
    Json names = Json::array();
    for (const SchemaReply::Version& version : reply.versions()) {
        if (is_wanted(call, version) && (names.empty() || names.back() != version.subject()))
            names.push_back(version.subject());
    }
    return list_reply(call, names);
}

Result<HttpResponse> level_reply(const Call&, const SchemaReply& reply) {
    Json json{{"compatibilityLevel", schema::compatibility_name(reply.compatibility())}};
    if (reply.normalize() != schema::kUnset) json["normalize"] = reply.normalize() == schema::kOn;
    return json_reply(json);
}

Result<HttpResponse> mode_reply(const Call&, const SchemaReply& reply) {
    return json_reply({{"mode", schema::mode_name(reply.mode())}});
}

// The versions for list_schemas(), without their schemas.
Result<Json> chosen_versions(const Call& call, const SchemaReply& reply) {
    Json versions = Json::array();
    for (const SchemaReply::Version& version : reply.versions()) {
        // No schema has rules.
        if (!is_wanted(call, version) || !call.text("ruleType").empty()) continue;
        if (is_set(call, "latestOnly") && !versions.empty() && versions.back()["subject"] == version.subject())
            versions.erase(versions.size() - 1);
        versions.push_back(version_json(version));
        if (version.deleted()) versions.back()["deleted"] = true;
    }
    return listed_page(call, versions);
}

// Returns the schemas by their ids, except those that were deleted meanwhile.
Task<Result<std::map<std::uint32_t, Json>>> fetch_schemas(Call& call, const Json& versions) {
    std::set<std::uint32_t> missing;
    for (const Json& version : versions) missing.insert(version.at("id").get<std::uint32_t>());
    std::map<std::uint32_t, Json> schemas;
    while (!missing.empty()) {
        SchemaRequest request;
        request.set_action(SchemaRequest::GET_SCHEMAS);
        for (const std::uint32_t id : missing) {
            if (static_cast<std::size_t>(request.ids_size()) == kIdsInRequest) break;
            request.add_ids(id);
        }
        std::uint32_t last = *request.ids().rbegin();
        MR_CO_TRY(const SchemaReply reply, co_await ask_registry(call, std::move(request)));
        const Permits::Permit permit = co_await call.schema_work.take();
        MR_CO_TRY_VOID(co_await run_blocking(call.client.runtime.blocking, [&]() -> Result<void> {
            for (const SchemaReply& part : reply.parts()) {
                last = part.versions(0).id();
                MR_TRY(schemas[last], with_schema(call, part, Json::object()));
            }
            return ok();
        }));
        missing.erase(missing.begin(), missing.upper_bound(last));
    }
    co_return schemas;
}

Result<HttpResponse> schemas_reply(const Json& versions, const std::map<std::uint32_t, Json>& schemas) {
    std::string text;
    for (Json version : versions) {
        const auto schema = schemas.find(version.at("id").get<std::uint32_t>());
        if (schema == schemas.end()) continue;
        version.update(schema->second);
        text += (text.empty() ? "" : ",") + json_text(version);
        if (text.size() > kListBytesMax) return bad_input("the list has over 32 MiB; use offset and limit");
    }
    return json_text_reply("[" + text + "]");
}

Task<Result<SchemaReply>> all_versions(Call& call) {
    SchemaRequest request;
    request.set_action(SchemaRequest::LIST_SCHEMAS);
    return ask_registry(call, std::move(request));
}

}  // namespace

bool lacks_registry_scope(std::string_view path) {
    const std::string_view first = path.substr(0, path.find('/', 1));
    return first == "/subjects" || first == "/schemas" || first == "/config" || first == "/compatibility" ||
           first == "/mode" || first == "/contexts" || first == "/registry";
}

HttpResponse no_registry_route(const telemetry::HttpCall& call) {
    return error_reply(404, call.request.path.starts_with("/registry/")
                                ? "no such route. Each scope has a registry at /registry/SCOPE, without contexts, "
                                  "GUIDs, metadata, tags or exporters; /api/v1/openapi.yaml lists its routes"
                                : "each scope has a registry of its own; add /registry/SCOPE to the registry's URL");
}

bool is_generic_registry_body(const telemetry::HttpCall& call) {
    const std::string type = lower_case(header_of(call.headers, "content-type"));
    return call.request.path.starts_with("/registry/") &&
           type.substr(0, type.find_first_of("; \t")) == "application/octet-stream";
}

HttpResponse in_registry_form(HttpResponse response, const telemetry::HttpCall& call) {
    // Clients list the types in the order of their preference.
    const std::string accepted = lower_case(header_of(call.headers, "accept"));
    for (const std::string_view type : split(accepted, ",; \t")) {
        if (response.content_type != "application/json" || type == "application/json") break;
        if (type == "application/vnd.schemaregistry.v1+json" || type == "application/vnd.schemaregistry+json")
            response.content_type = type;
    }
    if (response.status >= 400 && response.body.starts_with("{\"message\"")) {
        response.body.insert(1, "\"error_code\":" + std::to_string(response.status) + ",");
    }
    return response;
}

Task<Result<SchemaReply>> ask_registry(Call& call, SchemaRequest request) {
    return ask_registry(call.client, call.scope(), std::move(request));
}

Task<Result<SchemaReply>> ask_registry(client::ClientCore& client, std::string scope, SchemaRequest request) {
    request.set_scope(std::move(scope));
    return client::ask(client.controller, proto::call_for(request), request);
}

Answer list_schema_types(Call&) { co_return json_text_reply(R"(["AVRO","JSON","PROTOBUF"])"); }
Answer set_registry_mode(Call& call) { return serve(call, SchemaRequest::SET_MODE, mode_reply); }

Answer get_registry_mode(Call& call) {
    return serve(call, SchemaRequest::GET_COMPATIBILITY,
                 [](const Call& asked, const SchemaReply& reply) -> Result<HttpResponse> {
                     if (!asked.path.contains("subject") || is_set(asked, "defaultToGlobal"))
                         return mode_reply(asked, reply);
                     if (reply.own_mode() == schema::kNoMode)
                         return refusal_reply(schema::kNoOwnMode, "the subject has the mode of its scope");
                     return json_reply({{"mode", schema::mode_name(reply.own_mode())}});
                 });
}

Answer get_registry_version(Call&) { co_return json_reply({{"version", kVersion}, {"commitId", ""}}); }

Answer get_registry_id(Call& call) {
    const Json clusters{{"schema-registry-cluster", call.scope()}};
    co_return json_reply({{"scope", {{"path", Json::array()}, {"clusters", clusters}}}, {"id", ""}});
}

Answer list_contexts(Call& call) {
    const std::string prefix = call.text("contextPrefix");
    co_return list_reply(call, prefix.empty() || prefix == "." ? Json::array({"."}) : Json::array());
}

// Clients test their URL with this route, so a missing scope must fail.
Answer get_registry(Call& call) {
    return serve(call, SchemaRequest::LIST_SUBJECTS,
                 [](const Call&, const SchemaReply&) { return json_text_reply("{}"); });
}

Answer list_schemas(Call& call) {
    SchemaRequest unused;
    if (std::optional<HttpResponse> refused = read_request(call, unused)) co_return std::move(*refused);
    BlockingPool& pool = call.client.runtime.blocking;
    MR_CO_TRY(const SchemaReply all, co_await all_versions(call));
    MR_CO_TRY(const Json versions, co_await run_blocking(pool, [&] { return chosen_versions(call, all); }));
    MR_CO_TRY(const auto schemas, co_await fetch_schemas(call, versions));
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(pool, [&] { return schemas_reply(versions, schemas); });
}

Answer get_schema(Call& call) {
    Json start = Json::object();
    if (is_set(call, "fetchMaxId")) {
        MR_CO_TRY(const SchemaReply all, co_await all_versions(call));
        std::uint32_t highest = 0;
        for (const SchemaReply::Version& version : all.versions()) highest = std::max(highest, version.id());
        start["maxId"] = highest;
    }
    const Wording wording = [&start](const Call& asked, const SchemaReply& reply) -> Result<HttpResponse> {
        MR_TRY(const Json json, with_schema(asked, reply, start));
        return json_reply(json);
    };
    co_return co_await serve(call, SchemaRequest::GET_SCHEMA, wording);
}

Answer get_schema_text(Call& call) { return serve(call, SchemaRequest::GET_SCHEMA, text_reply); }
Answer list_schema_subjects(Call& call) { return serve(call, SchemaRequest::GET_SCHEMA, subjects_reply); }
Answer list_subjects(Call& call) { return serve(call, SchemaRequest::LIST_SUBJECTS, subjects_reply); }
Answer look_up_schema(Call& call) { return serve(call, SchemaRequest::LOOK_UP, schema_reply); }
Answer get_version(Call& call) { return serve(call, SchemaRequest::GET_VERSION, schema_reply); }
Answer get_version_text(Call& call) { return serve(call, SchemaRequest::GET_VERSION, text_reply); }
Answer reset_compatibility(Call& call) { return serve(call, SchemaRequest::SET_COMPATIBILITY, level_reply); }

Answer delete_subject(Call& call) {
    return serve(call, SchemaRequest::DELETE, [](const Call&, const SchemaReply& reply) {
        Json numbers = Json::array();
        for (const SchemaReply::Version& version : reply.versions()) numbers.push_back(version.number());
        return json_reply(numbers);
    });
}

Answer list_versions(Call& call) {
    return serve(call, SchemaRequest::LIST_VERSIONS, [](const Call& asked, const SchemaReply& reply) {
        Json numbers = Json::array();
        for (const SchemaReply::Version& version : reply.versions()) {
            const std::int64_t sign = version.deleted() && is_set(asked, "deletedAsNegative") ? -1 : 1;
            if (is_wanted(asked, version)) numbers.push_back(sign * version.number());
        }
        return list_reply(asked, numbers);
    });
}

Answer list_schema_versions(Call& call) {
    return serve(call, SchemaRequest::GET_SCHEMA, [](const Call& asked, const SchemaReply& reply) {
        Json versions = Json::array();
        for (const SchemaReply::Version& version : reply.versions()) {
            if (!is_wanted(asked, version)) continue;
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
    return serve(
        call, SchemaRequest::GET_COMPATIBILITY, [](const Call& asked, SchemaReply reply) -> Result<HttpResponse> {
            if (is_set(asked, "defaultToGlobal")) return level_reply(asked, reply);
            if (reply.inherited() && reply.inherits_normalize()) {
                return refusal_reply(schema::kNoOwnCompatibility, "the subject has the compatibility of its scope");
            }
            if (reply.inherits_normalize()) reply.clear_normalize();
            return level_reply(asked, reply);
        });
}

Answer set_compatibility(Call& call) {
    // Clients need a level in each reply of a GET. If that was the scope's, its return must not make it the subject's.
    const Body* const level = field_of(call.body, "compatibilityLevel");
    if (level != nullptr && field_of(call.body, "normalize") != nullptr && call.path.contains("subject")) {
        SchemaRequest request;
        request.set_subject(call.path.at("subject"));
        const Result<SchemaReply> now = co_await ask_registry(call, std::move(request));
        if (!now && !now.error().is(ErrorCode::kInvalidArgument)) co_return now.error();
        if (now && now->inherited() && !now->inherits_normalize() &&
            *level == std::string{schema::compatibility_name(now->compatibility())})
            call.body.erase("compatibilityLevel");
    }
    co_return co_await serve(call, SchemaRequest::SET_COMPATIBILITY, [](const Call& asked, const SchemaReply& reply) {
        Json json{{"compatibility", schema::compatibility_name(reply.compatibility())}};
        if (field_of(asked.body, "normalize") != nullptr) json["normalize"] = reply.normalize() == schema::kOn;
        return json_reply(json);
    });
}

}  // namespace millrace::server::rest
