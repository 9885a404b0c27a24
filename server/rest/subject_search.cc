// SPDX-License-Identifier: Apache-2.0
//
// The routes that search the subjects of all scopes' schema registries, and delete one.
#include <set>

#include "client/streams/stream_admin.h"
#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "common/schema/registry_terms.h"
#include "server/frontend/previews.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

// A user with a rule for one stream may read its subjects, but may not list its scope.
Task<Result<std::set<std::string>>> scopes_with_subjects(Call& call) {
    if (!call.text("scope").empty()) {
        MR_CO_TRY_VOID(check_internal_name("scope", call.text("scope")));
        co_return std::set{call.text("scope")};
    }
    client::StreamAdmin admin{call.client};
    MR_CO_TRY(const std::vector<std::string> listed, co_await admin.list_scopes());
    std::set<std::string> scopes{listed.begin(), listed.end()};
    if (!call.caller || !call.caller->user) co_return scopes;
    const std::string start = auth::scope_resource("");
    for (const auth::Rule& rule : call.caller->user->rules) {
        if (!rule.pattern.starts_with(start)) continue;
        std::string_view rest = std::string_view{rule.pattern}.substr(start.size());
        if (const std::string scope{take_until(rest, '/')}; check_user_name("scope", scope)) scopes.insert(scope);
    }
    co_return scopes;
}

}  // namespace

Answer search_subjects(Call& call) {
    MR_CO_TRY(const std::int64_t offset, call.number("offset", 0, kAnyNumber, 0));
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 0, 500, 50));
    MR_CO_TRY(const std::set<std::string> scopes, co_await scopes_with_subjects(call));
    const std::string search = lower_case(call.text("search"));
    std::int64_t total = 0;
    std::vector<Json> page;
    // One scope at a time, so that only one index is in memory.
    for (const std::string& scope : scopes) {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::LIST_SCHEMAS);
        const Result<records::SchemaReply> reply = co_await ask_registry(call.client, scope, std::move(request));
        if (!reply && reply.error().is(ErrorCode::kNotFound) && call.text("scope").empty()) continue;
        if (!reply) co_return reply.error();
        std::map<std::string, std::set<std::uint32_t>> subjects;
        for (const records::SchemaReply::Version& version : reply->versions()) {
            if (!version.deleted()) subjects[version.subject()].insert(version.number());
        }
        for (const auto& [subject, versions] : subjects) {
            if (lower_case(scope + "/" + subject).find(search) == std::string::npos) continue;
            if (total++ >= offset && std::ssize(page) < limit)
                page.push_back({{"scope", scope}, {"subject", subject}, {"versions", versions}});
        }
    }
    const auto add_compatibility = [&](std::size_t i) -> Task<Result<void>> {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::GET_COMPATIBILITY);
        request.set_subject(page[i].at("subject").get<std::string>());
        MR_CO_TRY(const records::SchemaReply reply,
                  co_await ask_registry(call.client, page[i].at("scope").get<std::string>(), std::move(request)));
        page[i]["compatibility"] = schema::compatibility_name(reply.compatibility());
        page[i]["inherited"] = reply.inherited();
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, page.size(), add_compatibility));
    co_return json_reply({{"total", total}, {"subjects", std::move(page)}});
}

// A server of 0.7 would skip dry_run on the registry's own route, and delete.
Answer remove_subject(Call& call) {
    MR_CO_TRY_VOID(schema::check_subject(call.path.at("subject")));
    MR_CO_TRY(const bool is_permanent, flag_in(call, "permanent"));
    records::SchemaRequest request;
    request.set_action(records::SchemaRequest::DELETE);
    request.set_scope(call.scope());
    request.set_subject(call.path.at("subject"));
    request.set_permanent(is_permanent);
    MR_CO_TRY(const records::SchemaReply reply, co_await delete_schemas(*call.review, std::move(request)));
    if (reply.refusal() == 0) co_return no_content();
    co_return error_reply(reply.refusal() / 100 == 404 ? 404 : 412,
                          join({reply.reasons().begin(), reply.reasons().end()}, "; "));
}

}  // namespace millrace::server::rest
