// SPDX-License-Identifier: Apache-2.0
#include "controller/store/topic_limits.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/runtime/mutant.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::store {

namespace {

using records::StreamRecord;
using stream::RetentionPolicy;

struct ConvertedLimits {
    TopicSettings settings;
    std::vector<const char*> carried_over{};
};

// The one place that reads the old form. There the policy holds "at most" and a size for the whole topic, and the two
// settings mirror one of its bounds.
ConvertedLimits from_old_form(const StreamRecord& record, std::int64_t partitions) {
    const records::TopicRecord& topic = record.topic();
    ConvertedLimits now{settings_of(topic)};
    // A compacted topic has always counted such a size as the present form does, unless it had the size as a stream.
    const bool counts_alike =
        to_partition_settings(now.settings, 0).compacts && (topic.is_policy_new() || topic.sizes_by_offset());
    const auto carry_over = [&](const char* limit, std::int64_t value) {
        now.settings[limit] = std::to_string(value);
        if (!counts_alike) now.carried_over.push_back(limit);
    };
    const RetentionPolicy policy = retention_policy(record.config()).value_or(RetentionPolicy{});
    const bool by_size = policy.by == RetentionPolicy::By::kSize;
    const std::int64_t most = std::max(policy.most, policy.least);

    if (const auto share = limits_in(now.settings).partition_bytes; share && !topic.sizes_by_offset()) {
        // Beside an age, only the share tells the size.
        if (!by_size) carry_over(kWholeSizeSetting, size_of_all(*share, partitions));
        if (by_size && policy.least > 0) carry_over(kWholeSizeSetting, policy.least);
        lift_limit(now.settings, topic, kPartitionSizeSetting);
    }
    if (policy.most > 0 && by_size) carry_over(kMaxSizeSetting, most);
    if (policy.most > 0 && !by_size) {
        now.settings[kMaxAgeSetting] = std::to_string(most);
        if (policy.least > 0 || !topic.ages_by_offset()) now.carried_over.push_back(kMaxAgeSetting);
        if (policy.least <= 0) lift_limit(now.settings, topic, kAgeSetting);
    }
    if (limits_in(now.settings).age_ms && !topic.ages_by_offset()) now.carried_over.push_back(kAgeSetting);
    return now;
}

void put_topic_settings(records::TopicRecord& topic, const TopicSettings& settings) {
    topic.clear_settings();
    for (const auto& [name, value] : settings) {
        records::TopicSettingRecord& one = *topic.add_settings();
        one.set_name(name);
        one.set_value(value);
    }
}

void convert_with(StreamRecord& record, std::int64_t partitions) {
    if (record.topic().has_limits()) return;
    const ConvertedLimits now = from_old_form(record, partitions);
    records::TopicRecord& topic = *record.mutable_topic();
    put_topic_settings(topic, now.settings);
    topic.clear_ages_by_offset();
    topic.clear_sizes_by_offset();
    topic.clear_is_policy_new();
    records::LimitsRecord& limits = *topic.mutable_limits();
    for (const char* const limit : now.carried_over) limits.add_carried_over(limit);
}

std::string share_of(std::int64_t bytes, std::int64_t partitions) {
    return std::to_string(bytes <= 0 ? 0 : (bytes - 1) / partitions + 1);
}

// A policy has only one unit, so it shows the ages if there are any. It takes 0 for "no bound".
void show_policy(StreamRecord& record) {
    const TopicSettings settings = settings_of(record.topic());
    const bool deletes = to_partition_settings(settings, 0).deletes || MR_MUTANT("topic.retains_compacted");
    const TopicLimits limits = deletes ? limits_in(settings) : TopicLimits{};
    const bool by_time = limits.age_ms || limits.max_age_ms;
    std::optional<std::int64_t> least = by_time ? limits.age_ms : limits.topic_bytes;
    if (!by_time && !least && limits.partition_bytes)
        least = size_of_all(*limits.partition_bytes, partition_count(record));
    const std::optional<std::int64_t> most = by_time ? limits.max_age_ms : limits.max_bytes;
    if (least && most) least = std::min(*least, *most);
    records::ConfigRecord& config = *record.mutable_config();
    config.set_retention_type(by_time ? 1 : least || most ? 2 : 0);  // the protocol's enum values
    config.set_retention_param(least ? std::max<std::int64_t>(*least, 1) : 0);
    config.set_retention_max(most ? std::max<std::int64_t>(*most, 1) : 0);
}

}  // namespace

TopicSettings present_settings(const StreamRecord& record) {
    if (record.topic().has_limits()) return settings_of(record.topic());
    return from_old_form(record, partition_count(record)).settings;
}

void convert_limits(StreamRecord& record) { convert_with(record, partition_count(record)); }

bool is_carried_over(const records::TopicRecord& topic, std::string_view limit) {
    return std::ranges::count(topic.limits().carried_over(), limit) > 0;
}

void set_carried_over(records::TopicRecord& topic, std::string_view limit, bool is_carried) {
    auto& names = *topic.mutable_limits()->mutable_carried_over();
    names.erase(std::remove(names.begin(), names.end(), limit), names.end());
    if (is_carried) names.Add(std::string{limit});
}

void change_settings(StreamRecord& record, const TopicSettings& settings) {
    records::TopicRecord& topic = *record.mutable_topic();
    const TopicSettings before = settings_of(topic);
    for (const char* const limit : kLimitSettings) {
        // Without the mark, a higher limit could delete what the lower one keeps.
        if (number_of(settings, limit) < number_of(before, limit)) set_carried_over(topic, limit, false);
    }
    // A stream's rule for sizes cannot reach cleaned records.
    if (to_partition_settings(settings, 0).compacts && !to_partition_settings(before, 0).compacts) {
        for (const char* const limit : {kWholeSizeSetting, kMaxSizeSetting}) set_carried_over(topic, limit, false);
    }
    if (settings != before) topic.set_settings_version(topic.settings_version() + 1);
    put_topic_settings(topic, settings);
    show_policy(record);
}

void change_policy(StreamRecord& record, const std::optional<RetentionPolicy>& shown,
                   const std::optional<RetentionPolicy>& policy) {
    TopicSettings settings = settings_of(record.topic());
    const auto lift = [&](std::initializer_list<const char*> limits) {
        for (const char* const limit : limits) lift_limit(settings, record.topic(), limit);
    };
    const RetentionPolicy was = shown.value_or(RetentionPolicy{});
    const RetentionPolicy now = policy.value_or(RetentionPolicy{});
    const auto replaces = [&](std::int64_t RetentionPolicy::* bound) {
        return !policy || was.*bound != now.*bound || (was.by != now.by && now.*bound > 0);
    };
    const bool by_time = now.by == RetentionPolicy::By::kTime;
    if (replaces(&RetentionPolicy::least)) {
        lift({kAgeSetting, kPartitionSizeSetting, kWholeSizeSetting});
        if (now.least > 0) settings[by_time ? kAgeSetting : kWholeSizeSetting] = std::to_string(now.least);
    }
    // In a policy, "at most" never undercuts "at least".
    if (replaces(&RetentionPolicy::most) || (now.most > 0 && now.most < now.least)) {
        // A policy by age does not show the maximum size, so a new maximum age says nothing about it.
        if (now.most <= 0 || was.by != now.by) lift({kMaxAgeSetting, kMaxSizeSetting});
        if (now.most > 0)
            settings[by_time ? kMaxAgeSetting : kMaxSizeSetting] = std::to_string(std::max(now.most, now.least));
    }
    change_settings(record, settings);
}

void lift_limit(TopicSettings& settings, const records::TopicRecord& topic, const char* limit) {
    settings.erase(limit);
    if (std::ranges::count(topic.defaults(), limit, &records::TopicDefaultRecord::name) > 0) settings[limit] = "-1";
}

void adopt_policy(records::TopicRecord& topic, const std::optional<RetentionPolicy>& policy, std::int64_t partitions) {
    if (!policy) return;
    const std::int64_t bound = policy->least > 0 ? policy->least : policy->most;
    topic.set_settings_version(1);
    if (policy->by == RetentionPolicy::By::kTime)
        put_topic_settings(topic, {{kAgeSetting, std::to_string(bound)}});
    else
        put_topic_settings(topic, {{kPartitionSizeSetting, share_of(bound, partitions)}});
}

void follow_partition_count(StreamRecord& record, std::int64_t before) {
    convert_with(record, before);
    show_policy(record);
}

}  // namespace millrace::controller::store
