// SPDX-License-Identifier: Apache-2.0
//
// The routes that reset a reader group, and that change some policies of a stream while the rest stays.

#include "client/group/group_admin.h"
#include "client/streams/stream_admin.h"
#include "common/model/topic_limits.h"
#include "controller/stream/epoch.h"
#include "server/frontend/previews.h"
#include "server/frontend/state_previews.h"
#include "server/os/wall_time.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

Result<ScalingPolicy> scaling_in(const Body& json) {
    MR_TRY_VOID(check_fields(json, "scaling", "type target_rate scale_factor"));
    MR_TRY(const std::string type, text_in(json, "type"));
    if (type == "fixed") return ScalingPolicy{};
    if (type != "events" && type != "kib") return bad_input("the type of scaling must be fixed, events or kib");
    MR_TRY(const std::int64_t rate, number_in(json, "target_rate", 1, INT32_MAX, std::nullopt));
    MR_TRY(const std::int64_t factor, number_in(json, "scale_factor", 1, INT32_MAX, 2));
    return ScalingPolicy{type == "events" ? ScalingPolicy::By::kEvents : ScalingPolicy::By::kKibibytes,
                         static_cast<std::int32_t>(rate), static_cast<std::int32_t>(factor)};
}

Result<RetentionPolicy> retention_in(const Body& json) {
    const Result<std::string> type = text_in(json, "type");
    if (!type || (*type != "none" && *type != "time" && *type != "size"))
        return bad_input("the type of retention must be none, time or size");
    if (*type == "none") {
        MR_TRY_VOID(check_fields(json, "retention of the type none", "type"));
        return RetentionPolicy{};
    }
    const std::string unit = *type == "time" ? "_ms" : "_bytes";
    MR_TRY_VOID(check_fields(json, "retention by " + *type, "type keep_at_least" + unit + " keep_at_most" + unit));
    MR_TRY(const std::int64_t least, number_in(json, "keep_at_least" + unit, 0, kAnyNumber, 0));
    MR_TRY(const std::int64_t most, number_in(json, "keep_at_most" + unit, 0, kAnyNumber, 0));
    if (least == 0 && most == 0) return bad_input("retention needs keep_at_least" + unit + " or keep_at_most" + unit);
    if (most != 0 && most < least) return bad_input("the maximum to keep is less than the minimum");
    return RetentionPolicy{*type == "time" ? RetentionPolicy::By::kMilliseconds : RetentionPolicy::By::kBytes, least,
                           most};
}

}  // namespace

Task<Result<void>> review_policy(Call& call, RetentionPolicy policy) {
    MR_CO_TRY(const client::StreamKind now, co_await call.client.controller.kind(call.stream()));
    // A topic has settings for the bounds. The limits that a new policy lifts delete nothing, so they can stay out.
    TopicSettingChanges changes;
    const auto add = [&](std::int64_t RetentionPolicy::* bound, const char* age, const char* size) {
        const bool is_new = policy.by != now.config.retention.by || policy.*bound != now.config.retention.*bound;
        if (!now.topic.empty() && is_new && policy.*bound > 0)
            changes[policy.by == RetentionPolicy::By::kBytes ? size : age] = std::to_string(policy.*bound);
    };
    add(&RetentionPolicy::least, kAgeSetting, kWholeSizeSetting);
    add(&RetentionPolicy::most, kMaxAgeSetting, kMaxSizeSetting);
    co_return co_await review_limits(*call.review, call.stream(), policy, std::move(changes));
}

Answer update_policies(Call& call) {
    const ConfigChange change = [&call](StreamConfig& config) -> Result<void> {
        MR_TRY(const std::int64_t segments,
               number_in(call.body, "min_segments", 1, controller::stream::kMaxSegments, config.min_segments));
        config.min_segments = static_cast<std::int32_t>(segments);
        if (const Body* const scaling = field_of(call.body, "scaling")) {
            MR_TRY(config.scaling, scaling_in(*scaling));
        }
        if (const Body* const retention = field_of(call.body, "retention")) {
            MR_TRY(config.retention, retention_in(*retention));
        }
        return ok();
    };
    client::StreamAdmin admin{call.client};
    MR_CO_TRY(StreamConfig next, co_await admin.configuration(call.stream()));
    MR_CO_TRY_VOID(change(next));
    MR_CO_TRY_VOID(co_await review_policy(call, next.retention));
    MR_CO_TRY_VOID(co_await admin.change_configuration(call.stream(), change));
    co_return no_content();
}

Answer reset_group(Call& call) {
    MR_CO_TRY(const std::string to, text_in(call.body, "to"));
    const Result<ParsedTime> time = parse_time(to, Instant{std::chrono::milliseconds{call.now_ms()}});
    const bool is_time = to != "head" && to != "tail";
    if (is_time && !time) co_return bad_input("to must be head, tail or a time: " + time.error().detail());
    const bool is_tail = is_time ? time->time > Instant{std::chrono::milliseconds{call.now_ms()}} : to == "tail";
    const Body* const until = field_of(call.body, "until");
    if (until != nullptr && !until->is_object())
        co_return bad_input("until must be an object with a tail for each stream");
    std::string states;
    if (field_of(call.body, "state") != nullptr) {
        MR_CO_TRY(states, text_in(call.body, "state"));
    }

    const GroupName name{call.scope(), call.path.at("group")};
    client::group::GroupAdmin groups{call.client};
    // This refuses a log that would take the server too much work to replay.
    client::group::ReplayLimits limits;
    MR_CO_TRY(const GroupDescription group, co_await groups.describe_within(name, limits));
    GroupConfig config = group.config;
    config.streams.clear();
    client::StreamAdmin streams{call.client};
    Json dropped = Json::array();
    for (GroupStream one : group.config.streams) {
        Result<Position> from = co_await (is_tail   ? streams.tail(one.stream)
                                          : is_time ? streams.position_at(one.stream, std::max(time->time, Instant{}))
                                                    : streams.head(one.stream));
        if (from && is_tail && until != nullptr) {
            const Result<std::string> seen = text_in(*until, one.stream.to_string());
            if (!seen) {
                co_return Error{ErrorCode::kFailedPrecondition, "the group now reads " + one.stream.to_string() +
                                                                    ", whose tail was not given; try again"};
            }
            if (*seen != from->to_string()) from = Position::parse(*seen);
        }
        if (!from && !from.error().is(ErrorCode::kNotFound)) co_return from.error();
        if (from) {
            one.from = *from;
            config.streams.push_back(std::move(one));
            continue;
        }
        // A truncation can remove a segment during the search, so only the controller shows that the stream is gone.
        const Result<StreamConfig> exists = co_await streams.configuration(one.stream);
        if (exists) co_return Error{ErrorCode::kUnavailable, one.stream.to_string() + " has just changed; try again"};
        if (!exists.error().is(ErrorCode::kNotFound)) co_return exists.error();
        dropped.push_back(one.stream.to_string());
    }
    if (config.streams.empty()) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "all streams of group " + name.to_string() + " were deleted; delete the group"};
    }
    MR_CO_TRY_VOID(co_await review_reset(*call.review, name, config));
    MR_CO_TRY(const auto of_workers, co_await review_states(*call.review, name, group, config, states, false));
    auto reset = of_workers ? groups.reset_workers(name, config, *of_workers) : groups.reset(name, config);
    MR_CO_TRY_VOID(co_await std::move(reset));
    Json reply{{"dropped_streams", std::move(dropped)}};
    if (is_time && !time->remark.empty()) reply["remark"] = time->remark;
    co_return json_reply(reply);
}

}  // namespace millrace::server::rest
