// SPDX-License-Identifier: Apache-2.0
//
// Says what the caller's rules allow, so that the console offers no action that must fail. It enforces nothing.
#include "client/bookmark/bookmark_calls.h"
#include "client/group/group_admin.h"
#include "common/auth/rules.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/review.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

// These rules depend on the object's owner or its streams, so the server must decide.
Task<Result<void>> dry_run_deletion(Call& call, std::string name) {
    const Review dry_run{call.client, Review::Step::kDryRun};
    if (!call.text("bookmark").empty()) co_return co_await client::delete_bookmark(call.client, {call.scope(), name});
    if (!call.text("group").empty()) {
        client::group::GroupAdmin groups{call.client};
        co_return co_await groups.remove({call.scope(), name});
    }
    if (!call.text("subject").empty()) {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::DELETE);
        request.set_subject(name);
        MR_CO_TRY_VOID(co_await ask_registry(call, std::move(request)));
        co_return ok();
    }
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::DELETE);
    request.set_scope(call.scope());
    request.set_group(name);
    MR_CO_TRY_VOID(co_await ask_kafka_groups(call.client.controller, std::move(request)));
    co_return ok();
}

}  // namespace

Answer get_permissions(Call& call) {
    const std::string name =
        call.text("group") + call.text("kafka_group") + call.text("bookmark") + call.text("subject");
    if (!name.empty()) {
        if (!call.caller) co_return json_reply({{"change", true}});
        const Result<void> tried = co_await dry_run_deletion(call, name);
        if (!tried && (tried.error().is(ErrorCode::kNotFound) || client::is_worth_retry(tried.error())))
            co_return tried.error();
        co_return json_reply({{"change", tried || !tried.error().is(ErrorCode::kPermissionDenied)}});
    }
    const std::string stream = call.text("stream");
    if (stream.empty())
        co_return json_reply({{"change", !call.caller || call.caller->may(Permission::kReadUpdate,
                                                                          auth::scope_resource(call.scope()))}});
    const auto may = [&](Permission permission) {
        return !call.caller ||
               call.caller->may(permission, auth::stream_resource(call.scope(), stream), auth::Spelling::kEither);
    };
    co_return json_reply({{"change", may(Permission::kReadUpdate)}, {"append", may(Permission::kAppend)}});
}

}  // namespace millrace::server::rest
