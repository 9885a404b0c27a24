// SPDX-License-Identifier: Apache-2.0
//
// The routes of Pravega's controller, under /v1.
#include <algorithm>

#include "client/control/call_into.h"
#include "client/group/group_admin.h"
#include "client/streams/stream_admin.h"
#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "server/frontend/json_text.h"
#include "server/frontend/previews.h"
#include "server/rest/pravega_config.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

Error missing(const std::string& what) { return {ErrorCode::kNotFound, what + " does not exist"}; }

RetentionPolicy policy_of(const pb::RetentionPolicy& policy) {
    using By = RetentionPolicy::By;
    if (policy.retentiontype() == pb::RetentionPolicy::UNKNOWN) return {};
    return {policy.retentiontype() == pb::RetentionPolicy::TIME ? By::kMilliseconds : By::kBytes,
            policy.retentionparam(), policy.retentionmax()};
}

// Counts the segments of `from` whose keys lie in several segments of `to`. Both cover all keys in order.
std::int64_t count_divided(const records::History::Epoch& from, const records::History::Epoch& to) {
    std::int64_t divided = 0;
    auto other = to.segments().begin();
    for (const records::History::Segment& segment : from.segments()) {
        while (other != to.segments().end() && other->high() <= segment.low()) ++other;
        if (other != to.segments().end() && other->high() < segment.high()) ++divided;
    }
    return divided;
}

}  // namespace

Task<Result<pb::StreamConfig>> stored_config(client::ControllerClient& controller, StreamName stream) {
    const pb::StreamInfo request = stream_info(stream);
    pb::StreamConfig config;
    const auto called = co_await client::call_into(controller, proto::kGetStreamConfigurationMethod,
                                                   controller.normally(), request, config);
    if (called) co_return config;
    co_return called.error().is(ErrorCode::kNotFound) ? missing("stream " + stream.to_string()) : called.error();
}

Answer list_scopes(Call& call) {
    MR_CO_TRY(std::vector<std::string> names, co_await call.client.controller.list_scopes());
    std::ranges::sort(names);
    Json scopes = Json::array();
    for (const std::string& name : names) scopes.push_back({{"scopeName", name}});
    co_return json_reply({{"scopes", std::move(scopes)}});
}

Answer create_scope(Call& call) {
    MR_CO_TRY(const std::string scope, text_in(call.body, "scopeName"));
    client::StreamAdmin admin{call.client};
    MR_CO_TRY(const bool created, co_await admin.create_scope(scope));
    if (!created) co_return Error{ErrorCode::kAlreadyExists, "scope " + scope + " exists already"};
    co_return json_reply({{"scopeName", scope}}, 201);
}

Answer get_scope(Call& call) {
    client::ControllerClient& controller = call.client.controller;
    pb::ScopeInfo request;
    request.set_scope(call.scope());
    pb::ExistsResponse reply;
    const auto called =
        co_await client::call_into(controller, proto::kCheckScopeExistsMethod, controller.normally(), request, reply);
    if (!called) co_return called.error();
    if (!reply.exists()) co_return missing("scope " + call.scope());
    co_return json_reply({{"scopeName", call.scope()}});
}

Answer delete_scope(Call& call) {
    MR_CO_TRY(const bool is_recursive, flag_in(call, "recursive"));
    MR_CO_TRY_VOID(co_await server::delete_scope(*call.review, call.scope(), is_recursive));
    co_return no_content();
}

Answer list_streams(Call& call) {
    const std::string filter = call.text("filter_type");
    const bool by_tag = filter == "tag";
    if (!filter.empty() && !by_tag && filter != "showInternalStreams")
        co_return bad_input("filter_type must be tag or showInternalStreams");
    if (by_tag ? !call.query.contains("filter_value") : filter.empty() && !call.text("filter_value").empty())
        co_return bad_input("filter_type=tag and filter_value need each other");
    // Pravega's earlier API has a parameter of this name.
    MR_CO_TRY(const bool asks_for_internal, flag_in(call, "showInternalStreams"));
    const bool internal = asks_for_internal || filter == "showInternalStreams";
    const std::string tag = call.text("filter_value");
    MR_CO_TRY(std::vector<std::string> names, co_await call.client.controller.list_streams(call.scope()));
    std::erase_if(names, [&](const std::string& name) { return name.starts_with('_') != internal; });
    std::ranges::sort(names);
    // Each stream becomes text at once, so that a long list never holds up the event loop.
    std::vector<std::string> streams(names.size());
    const auto describe = [&](std::size_t i) -> Task<Result<void>> {
        const StreamName stream{call.scope(), names[i]};
        const Result<pb::StreamConfig> config = co_await stored_config(call.client.controller, stream);
        if (!config && config.error().is(ErrorCode::kNotFound)) co_return ok();  // deleted meanwhile
        if (!config) co_return config.error();
        const auto& tags = config->tags().tag();
        if (!by_tag || std::find(tags.begin(), tags.end(), tag) != tags.end()) {
            streams[i] = json_text(stream_property(stream, *config));
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, names.size(), describe));
    std::erase(streams, "");
    co_return json_text_reply("{\"streams\":[" + join(streams, ",") + "]}");
}

Answer create_stream(Call& call) {
    MR_CO_TRY(const std::string name, text_in(call.body, "streamName"));
    MR_CO_TRY_VOID(check_user_name("stream", name));
    const StreamName stream{call.scope(), name};
    MR_CO_TRY(pb::StreamConfig config, read_stream_request(stream, call.body));
    client::ControllerClient& controller = call.client.controller;
    config.set_create_id(controller.new_create_id());
    pb::CreateStreamStatus reply;
    const auto called =
        co_await client::call_into(controller, proto::kCreateStreamMethod, controller.normally(), config, reply);
    if (!called) co_return called.error();
    switch (reply.status()) {
        case pb::CreateStreamStatus::SUCCESS:
            co_return json_reply(stream_property(stream, config), 201);
        case pb::CreateStreamStatus::STREAM_EXISTS:
            co_return Error{ErrorCode::kAlreadyExists, "stream " + stream.to_string() + " exists already"};
        case pb::CreateStreamStatus::SCOPE_NOT_FOUND:
            co_return missing("scope " + stream.scope);
        case pb::CreateStreamStatus::INVALID_STREAM_NAME:
            co_return bad_input("'" + name + "' is not a legal stream name");
        default:
            co_return Error{ErrorCode::kUnavailable, "the controller cannot create " + stream.to_string() + " now"};
    }
}

Answer get_stream(Call& call) {
    MR_CO_TRY(const pb::StreamConfig config, co_await stored_config(call.client.controller, call.stream()));
    co_return json_reply(stream_property(call.stream(), config));
}

Answer update_stream(Call& call) {
    const StreamName stream = call.stream();
    client::ControllerClient& controller = call.client.controller;
    MR_CO_TRY(const pb::StreamConfig present, co_await stored_config(controller, stream));
    MR_CO_TRY(const pb::StreamConfig config, read_stream_request(stream, call.body, present));
    MR_CO_TRY_VOID(co_await review_policy(call, policy_of(config.retentionpolicy())));
    pb::UpdateStreamStatus reply;
    const auto called =
        co_await client::call_into(controller, proto::kUpdateStreamMethod, controller.normally(), config, reply);
    if (!called) co_return called.error();
    switch (reply.status()) {
        case pb::UpdateStreamStatus::SUCCESS:
            co_return json_reply(stream_property(stream, config));
        case pb::UpdateStreamStatus::STREAM_NOT_FOUND:
        case pb::UpdateStreamStatus::SCOPE_NOT_FOUND:
            co_return missing("stream " + stream.to_string());
        case pb::UpdateStreamStatus::STREAM_SEALED:
            co_return Error{ErrorCode::kSealed, "stream " + stream.to_string() + " is sealed"};
        default:
            co_return Error{ErrorCode::kFailedPrecondition, "another change of " + stream.to_string() + " is running"};
    }
}

Answer delete_stream(Call& call) {
    MR_CO_TRY(const bool seals, flag_in(call, "seal"));
    MR_CO_TRY_VOID(co_await server::delete_stream(*call.review, call.stream(), seals));
    co_return no_content();
}

Answer update_stream_state(Call& call) {
    MR_CO_TRY(const std::string state, text_in(call.body, "streamState"));
    if (state != "SEALED") co_return bad_input("streamState must be SEALED");
    const std::string name = "stream " + call.stream().to_string();
    MR_CO_TRY_VOID(co_await call.review->begin("seal " + name));
    call.review->add("seals " + name + ": it stays readable, but never takes events again, and its writers fail");
    MR_CO_TRY_VOID(co_await call.client.controller.seal(call.stream()));
    co_return json_reply({{"streamState", state}});
}

Answer get_scaling_events(Call& call) {
    MR_CO_TRY(const std::int64_t from, call.number("from", 0, kAnyNumber, std::nullopt));
    MR_CO_TRY(const std::int64_t to, call.number("to", from, kAnyNumber, std::nullopt));
    MR_CO_TRY(const records::History history, co_await fetch_history(call, 10'000, from, to));
    if (history.partial()) {
        co_return Error{ErrorCode::kTooLarge,
                        "this period has over 10,000 epochs, or over 40,000 segments in them; ask for a shorter one"};
    }
    std::vector<std::string> events;
    const records::History::Epoch* before = nullptr;
    for (const records::History::Epoch& epoch : history.epochs()) {
        Json segments = Json::array();
        for (const records::History::Segment& segment : epoch.segments()) {
            const SegmentId id{segment.id()};
            segments.push_back({{"number", id.number()},
                                {"epoch", id.epoch().number()},
                                {"start", segment.created_ms()},
                                {"keyStart", segment.low()},
                                {"keyEnd", segment.high()}});
        }
        events.push_back(json_text({{"timestamp", epoch.created_ms()},
                                    {"segments", std::move(segments)},
                                    {"splits", before != nullptr ? count_divided(*before, epoch) : 0},
                                    {"merges", before != nullptr ? count_divided(epoch, *before) : 0}}));
        before = &epoch;
        co_await yield();
    }
    co_return json_text_reply("[" + join(events, ",") + "]");
}

Answer list_reader_groups(Call& call) {
    client::group::GroupAdmin admin{call.client};
    MR_CO_TRY(const std::vector<std::string> names, co_await admin.list(call.scope()));
    Json groups = Json::array();
    for (const std::string& name : names) groups.push_back({{"readerGroupName", name}});
    co_return json_reply({{"readerGroups", std::move(groups)}});
}

Answer get_reader_group(Call& call) {
    const GroupName name{call.scope(), call.path.at("group")};
    client::group::GroupAdmin admin{call.client};
    client::group::ReplayLimits limits;
    MR_CO_TRY(const GroupDescription group, co_await admin.describe_within(name, limits));
    Json streams = Json::array();
    for (const GroupStream& one : group.config.streams) streams.push_back(one.stream.to_string());
    Json readers = Json::array();
    for (const GroupDescription::Reader& reader : group.readers) readers.push_back(reader.name);
    co_return json_reply({{"scopeName", name.scope},
                          {"readerGroupName", name.group},
                          {"streamList", std::move(streams)},
                          {"onlineReaderIds", std::move(readers)}});
}

Answer delete_reader_group(Call& call) {
    const GroupName name{call.scope(), call.path.at("group")};
    client::group::GroupAdmin admin{call.client};
    MR_CO_TRY_VOID(co_await review_group_deletion(*call.review, name));
    MR_CO_TRY_VOID(co_await admin.remove(name));
    co_return no_content();
}

}  // namespace millrace::server::rest
