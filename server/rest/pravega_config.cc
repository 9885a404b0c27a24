// SPDX-License-Identifier: Apache-2.0
#include "server/rest/pravega_config.h"

#include <algorithm>

#include "controller/stream/epoch.h"

namespace millrace::server::rest {
namespace {

constexpr std::int64_t kMebibyte = 1024 * 1024;
constexpr std::int64_t kMinuteMs = 60'000;
constexpr std::int64_t kDayMinutes = 1440;
constexpr std::int64_t kDaysMax = kAnyNumber / kMinuteMs / kDayMinutes;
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

// A reply rounds a maximum up, which can take it beyond the largest amount.
std::int64_t amount_of(std::int64_t count, std::int64_t unit) {
    return count > kAnyNumber / unit ? kAnyNumber : count * unit;
}

// Reads a number of days. If that is 0, it reads the object `parts_name` instead.
Result<std::int64_t> read_minutes(const Body& json, const std::string& days_name, const std::string& parts_name) {
    MR_TRY(const auto whole_days, number_in(json, days_name, 0, kDaysMax, 0));
    const Body* const parts = field_of(json, parts_name);
    if (whole_days != 0 || parts == nullptr) return whole_days * kDayMinutes;
    MR_TRY_VOID(check_fields(*parts, parts_name, "days hours minutes"));
    MR_TRY(const auto days, number_in(*parts, "days", 0, kDaysMax, 0));
    MR_TRY(const auto hours, number_in(*parts, "hours", 0, kInt32Max, 0));
    MR_TRY(const auto minutes, number_in(*parts, "minutes", 0, kInt32Max, 0));
    return days * kDayMinutes + hours * 60 + minutes;
}

// A policy as the JSON has it, in whole minutes or MiB.
struct ShownRetention {
    static ShownRetention of(const pb::RetentionPolicy& policy) {
        const std::int64_t unit = policy.retentiontype() == pb::RetentionPolicy::SIZE ? kMebibyte : kMinuteMs;
        // A maximum of 0 means none, and a maximum below the minimum counts as the minimum.
        const std::int64_t most = std::max(policy.retentionmax(), policy.retentionparam());
        return {policy.retentionparam() / unit, policy.retentionmax() > 0 ? (most - 1) / unit + 1 : 0};
    }

    std::int64_t least = 0;
    std::int64_t most = 0;
};

// A bound that the request repeats from a reply keeps its exact value in `present`.
Result<void> read_retention(const Body& json, const pb::RetentionPolicy& present, pb::RetentionPolicy& policy) {
    MR_TRY_VOID(check_fields(json, "it", "type value timeBasedRetention maxValue maxTimeBasedRetention"));
    const Result<std::string> type = text_in(json, "type");
    ShownRetention given;
    std::int64_t unit = kMinuteMs;
    if (type && *type == "LIMITED_DAYS") {
        policy.set_retentiontype(pb::RetentionPolicy::TIME);
        MR_TRY(given.least, read_minutes(json, "value", "timeBasedRetention"));
        MR_TRY(given.most, read_minutes(json, "maxValue", "maxTimeBasedRetention"));
    } else if (type && *type == "LIMITED_SIZE_MB") {
        policy.set_retentiontype(pb::RetentionPolicy::SIZE);
        unit = kMebibyte;
        MR_TRY(given.least, number_in(json, "value", 0, kAnyNumber / kMebibyte, std::nullopt));
        MR_TRY(given.most, number_in(json, "maxValue", 0, kAnyNumber / kMebibyte + 1, 0));
    } else {
        return bad_input("type must be LIMITED_DAYS or LIMITED_SIZE_MB");
    }
    if (given.most != 0 && given.most < given.least) return bad_input("the maximum to keep is less than the minimum");
    const bool has_same_unit = present.retentiontype() == policy.retentiontype();
    const ShownRetention shown = ShownRetention::of(present);
    policy.set_retentionparam(has_same_unit && given.least == shown.least ? present.retentionparam()
                                                                          : amount_of(given.least, unit));
    policy.set_retentionmax(has_same_unit && given.most == shown.most ? present.retentionmax()
                                                                      : amount_of(given.most, unit));
    return ok();
}

Json retention_property(const pb::RetentionPolicy& policy) {
    const bool by_size = policy.retentiontype() == pb::RetentionPolicy::SIZE;
    if (!by_size && policy.retentiontype() != pb::RetentionPolicy::TIME) return nullptr;
    Json json{{"type", by_size ? "LIMITED_SIZE_MB" : "LIMITED_DAYS"}};
    const auto add = [&](const char* name, const char* parts_name, std::int64_t count) {
        json[name] = count;
        if (by_size) return;
        json[name] = count % kDayMinutes == 0 ? count / kDayMinutes : 0;
        json[parts_name] = {
            {"days", count / kDayMinutes}, {"hours", count % kDayMinutes / 60}, {"minutes", count % 60}};
    };
    const ShownRetention shown = ShownRetention::of(policy);
    add("value", "timeBasedRetention", shown.least);
    if (shown.most > 0) add("maxValue", "maxTimeBasedRetention", shown.most);
    return json;
}

}  // namespace

pb::StreamInfo stream_info(const StreamName& stream) {
    pb::StreamInfo info;
    info.set_scope(stream.scope);
    info.set_stream(stream.stream);
    return info;
}

Result<pb::StreamConfig> read_stream_request(const StreamName& stream, const Body& body,
                                             const pb::StreamConfig& present) {
    pb::StreamConfig config;
    *config.mutable_streaminfo() = stream_info(stream);
    const Body* const scaling = field_of(body, "scalingPolicy");
    if (scaling == nullptr) return bad_input("the body needs the object scalingPolicy");
    if (auto read = read_scaling(*scaling, *config.mutable_scalingpolicy()); !read) {
        return std::move(read).error().while_doing("scalingPolicy");
    }
    if (const Body* const retention = field_of(body, "retentionPolicy")) {
        if (auto read = read_retention(*retention, present.retentionpolicy(), *config.mutable_retentionpolicy());
            !read) {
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
