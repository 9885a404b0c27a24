// SPDX-License-Identifier: Apache-2.0
#include "server/rest/pravega_config.h"

#include "controller/stream/epoch.h"

namespace millrace::server::rest {
namespace {

constexpr std::int64_t kMebibyte = 1024 * 1024;
constexpr std::int64_t kMinuteMs = 60'000;
constexpr std::int64_t kHourMs = 60 * kMinuteMs;
constexpr std::int64_t kDayMs = 24 * kHourMs;
constexpr std::int64_t kInt32Max = std::numeric_limits<std::int32_t>::max();

Result<void> read_scaling(const Body& json, pb::ScalingPolicy& policy) {
    MR_TRY_VOID(check_fields(json, "it", "type minSegments targetRate scaleFactor"));
    const Result<std::string> name = text_in(json, "type");
    pb::ScalingPolicy::ScalingPolicyType type{};
    if (!name || !pb::ScalingPolicy::ScalingPolicyType_Parse(*name, &type)) {
        return bad_input("type must be FIXED_NUM_SEGMENTS, BY_RATE_IN_KBYTES_PER_SEC or BY_RATE_IN_EVENTS_PER_SEC");
    }
    policy.set_scaletype(type);
    MR_TRY(const auto segments, number_in(json, "minSegments", 1, controller::stream::kMaxSegments, std::nullopt));
    policy.set_minnumsegments(static_cast<std::int32_t>(segments));
    if (type == pb::ScalingPolicy::FIXED_NUM_SEGMENTS) return ok();
    MR_TRY(const auto rate, number_in(json, "targetRate", 1, kInt32Max, std::nullopt));
    MR_TRY(const auto factor, number_in(json, "scaleFactor", 1, kInt32Max, std::nullopt));
    policy.set_targetrate(static_cast<std::int32_t>(rate));
    policy.set_scalefactor(static_cast<std::int32_t>(factor));
    return ok();
}

// Reads a number of days. If that is 0, it reads the object `parts_name` instead.
Result<std::int64_t> read_period_ms(const Body& json, const std::string& days_name, const std::string& parts_name) {
    MR_TRY(const auto whole_days, number_in(json, days_name, 0, kInt32Max, 0));
    const Body* const parts = field_of(json, parts_name);
    if (whole_days != 0 || parts == nullptr) return whole_days * kDayMs;
    MR_TRY_VOID(check_fields(*parts, parts_name, "days hours minutes"));
    MR_TRY(const auto days, number_in(*parts, "days", 0, kInt32Max, 0));
    MR_TRY(const auto hours, number_in(*parts, "hours", 0, kInt32Max, 0));
    MR_TRY(const auto minutes, number_in(*parts, "minutes", 0, kInt32Max, 0));
    return days * kDayMs + hours * kHourMs + minutes * kMinuteMs;
}

Result<void> read_retention(const Body& json, pb::RetentionPolicy& policy) {
    MR_TRY_VOID(check_fields(json, "it", "type value timeBasedRetention maxValue maxTimeBasedRetention"));
    const Result<std::string> type = text_in(json, "type");
    std::int64_t least = 0;
    std::int64_t most = 0;
    if (type && *type == "LIMITED_DAYS") {
        policy.set_retentiontype(pb::RetentionPolicy::TIME);
        MR_TRY(least, read_period_ms(json, "value", "timeBasedRetention"));
        MR_TRY(most, read_period_ms(json, "maxValue", "maxTimeBasedRetention"));
    } else if (type && *type == "LIMITED_SIZE_MB") {
        policy.set_retentiontype(pb::RetentionPolicy::SIZE);
        MR_TRY(least, number_in(json, "value", 0, kAnyNumber / kMebibyte, std::nullopt));
        MR_TRY(most, number_in(json, "maxValue", 0, kAnyNumber / kMebibyte, 0));
        least *= kMebibyte;
        most *= kMebibyte;
    } else {
        return bad_input("type must be LIMITED_DAYS or LIMITED_SIZE_MB");
    }
    if (most != 0 && most < least) return bad_input("the maximum to keep is less than the minimum");
    policy.set_retentionparam(least);
    policy.set_retentionmax(most);
    return ok();
}

Json retention_property(const pb::RetentionPolicy& policy) {
    const std::int64_t least = policy.retentionparam();
    if (policy.retentiontype() == pb::RetentionPolicy::SIZE) {
        return {{"type", "LIMITED_SIZE_MB"}, {"value", least / kMebibyte}};
    }
    if (policy.retentiontype() != pb::RetentionPolicy::TIME) return nullptr;
    return {
        {"type", "LIMITED_DAYS"},
        {"value", least % kDayMs == 0 ? least / kDayMs : 0},
        {"timeBasedRetention",
         {{"days", least / kDayMs}, {"hours", least % kDayMs / kHourMs}, {"minutes", least % kHourMs / kMinuteMs}}}};
}

}  // namespace

pb::StreamInfo stream_info(const StreamName& stream) {
    pb::StreamInfo info;
    info.set_scope(stream.scope);
    info.set_stream(stream.stream);
    return info;
}

Result<pb::StreamConfig> read_stream_request(const StreamName& stream, const Body& body) {
    pb::StreamConfig config;
    *config.mutable_streaminfo() = stream_info(stream);
    const Body* const scaling = field_of(body, "scalingPolicy");
    if (scaling == nullptr) return bad_input("the body needs the object scalingPolicy");
    if (auto read = read_scaling(*scaling, *config.mutable_scalingpolicy()); !read) {
        return std::move(read).error().while_doing("scalingPolicy");
    }
    if (const Body* const retention = field_of(body, "retentionPolicy")) {
        if (auto read = read_retention(*retention, *config.mutable_retentionpolicy()); !read) {
            return std::move(read).error().while_doing("retentionPolicy");
        }
    }
    if (const Body* const scope = field_of(body, "scopeName"); scope != nullptr && *scope != stream.scope)
        return bad_input("scopeName differs from the scope in the path; leave it out");
    // A reply has the second name.
    if (const Body* const tags = field_of(body, field_of(body, "streamTags") != nullptr ? "streamTags" : "tags")) {
        for (const Body& tag : *tags) {
            if (!tags->is_array() || !tag.is_string()) return bad_input("streamTags must be an array of strings");
            config.mutable_tags()->add_tag(tag.get<std::string>());
        }
    }
    MR_TRY(const auto timeout, number_in(body, "timestampAggregationTimeout", 0, kAnyNumber, 0));
    MR_TRY(const auto rollover, number_in(body, "rolloverSizeBytes", 0, kAnyNumber, 0));
    config.set_timestampaggregationtimeout(timeout);
    config.set_rolloversizebytes(rollover);
    return config;
}

Json stream_property(const StreamName& stream, const pb::StreamConfig& config) {
    const pb::ScalingPolicy& policy = config.scalingpolicy();
    Json scaling{{"type", pb::ScalingPolicy::ScalingPolicyType_Name(policy.scaletype())}};
    if (policy.scaletype() != pb::ScalingPolicy::FIXED_NUM_SEGMENTS) {
        scaling["targetRate"] = policy.targetrate();
        scaling["scaleFactor"] = policy.scalefactor();
    }
    scaling["minSegments"] = policy.minnumsegments();
    return {{"scopeName", stream.scope},
            {"streamName", stream.stream},
            {"scalingPolicy", std::move(scaling)},
            {"retentionPolicy", retention_property(config.retentionpolicy())},
            {"tags", std::vector<std::string>{config.tags().tag().begin(), config.tags().tag().end()}},
            {"timestampAggregationTimeout", config.timestampaggregationtimeout()},
            {"rolloverSizeBytes", config.rolloversizebytes()}};
}

}  // namespace millrace::server::rest
