// SPDX-License-Identifier: Apache-2.0
//
// Says what the caller's rules allow, so that the console offers no action that must fail. It enforces nothing.
#include <algorithm>

#include "client/control/call_into.h"
#include "common/auth/rules.h"
#include "server/frontend/kafka_groups.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

bool may_on_stream(const Call& call, Permission permission, const std::string& scope, const std::string& stream) {
    return !call.caller || call.caller->may(permission, auth::stream_resource(scope, stream), auth::Spelling::kEither);
}

// Its owner may reset and delete a group, and so may a user who could delete all its streams.
Task<Result<bool>> may_change_group(Call& call, std::string group) {
    std::optional<std::string> owner;
    std::vector<StreamName> streams;
    if (call.query.contains("kafka_group")) {
        records::KafkaGroupsRequest request;
        request.set_action(records::KafkaGroupsRequest::DESCRIBE);
        request.set_scope(call.scope());
        request.set_group(group);
        MR_CO_TRY(const records::KafkaGroups reply, co_await ask_kafka_groups(call.client.controller, request));
        owner = reply.groups(0).owner();
        for (const auto& topic : reply.groups(0).topics()) streams.push_back({call.scope(), topic.name()});
        // Rules spell such an id with escapes, so the attempt must show.
        if (std::ranges::any_of(group, [](char c) {
                return c <= ' ' || c > '~' || auth::kEscapedInIds.find(c) != std::string_view::npos;
            }))
            co_return true;
    } else {
        namespace api = io::pravega::controller::stream::api::grpc::v1;
        api::ReaderGroupInfo request;
        request.set_scope(call.scope());
        request.set_readergroup(group);
        request.set_owner("");  // asks for it
        api::ReaderGroupConfigResponse reply;
        MR_CO_TRY_VOID(co_await client::call_into(call.client.controller, proto::kGetReaderGroupConfigMethod,
                                                  call.client.controller.normally(), request, reply));
        if (reply.has_owner()) owner = reply.owner();
        for (const auto& cut : reply.config().startingstreamcuts())
            streams.push_back({cut.streaminfo().scope(), cut.streaminfo().stream()});
    }
    const auto may_delete = [&](const StreamName& one) {
        return may_on_stream(call, Permission::kReadUpdate, one.scope, one.stream);
    };
    co_return !owner || call.caller->owns_group(auth::reader_group_resource(call.scope(), group), *owner) ||
        (!streams.empty() && std::ranges::all_of(streams, may_delete));
}

}  // namespace

Answer get_permissions(Call& call) {
    if (const std::string group = call.text("group") + call.text("kafka_group"); !group.empty()) {
        if (!call.caller) co_return json_reply({{"change", true}});
        MR_CO_TRY(const bool may_change, co_await may_change_group(call, group));
        co_return json_reply({{"change", may_change}});
    }
    const std::string stream = call.text("stream");
    if (stream.empty())
        co_return json_reply({{"change", !call.caller || call.caller->may(Permission::kReadUpdate,
                                                                          auth::scope_resource(call.scope()))}});
    co_return json_reply({{"change", may_on_stream(call, Permission::kReadUpdate, call.scope(), stream)},
                          {"append", may_on_stream(call, Permission::kAppend, call.scope(), stream)}});
}

}  // namespace millrace::server::rest
