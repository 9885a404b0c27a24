// SPDX-License-Identifier: Apache-2.0
#include "controller/store/topics.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "common/runtime/mutant.h"
#include "controller/store/records.h"
#include "controller/store/stream_store.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using records::StreamRecord;
using stream::RetentionPolicy;

// A node that restarts often wastes few ids, and a busy one writes rarely.
constexpr std::int64_t kProducerIdsPerBlock = 1000;
constexpr int kProducerIdAttempts = 64;

std::optional<RetentionPolicy> size_policy(const TopicSettings& settings, std::int64_t partitions) {
    const std::int64_t bytes = number_of(settings, "retention.bytes");
    if (bytes < 0) return std::nullopt;
    // A policy takes 0 for "no bound".
    const std::int64_t total = std::min(bytes, INT64_MAX / partitions) * partitions;
    return RetentionPolicy{.by = RetentionPolicy::By::kSize, .least = std::max<std::int64_t>(total, 1)};
}

std::optional<RetentionPolicy> policy_of(const TopicSettings& settings, std::int64_t partitions) {
    if (!to_partition_settings(settings, 0).deletes && !MR_MUTANT("topic.retains_compacted")) return std::nullopt;
    const std::int64_t ms = number_of(settings, "retention.ms");
    if (ms < 0) return size_policy(settings, partitions);
    return RetentionPolicy{.by = RetentionPolicy::By::kTime, .least = std::max<std::int64_t>(ms, 1)};
}

void put_settings(records::TopicRecord& topic, const TopicSettings& settings) {
    if (settings == settings_of(topic)) return;
    topic.set_settings_version(topic.settings_version() + 1);
    topic.clear_settings();
    for (const auto& [name, value] : settings) {
        records::TopicSettingRecord& one = *topic.add_settings();
        one.set_name(name);
        one.set_value(value);
    }
}

std::string only_compacts(const records::TopicRecord& topic) {
    return "topic '" + topic.name() + "' deletes no old records. Add delete to its cleanup.policy first";
}

}  // namespace

stream::Epoch spread_partitions(const StreamName& name, std::size_t partitions, std::uint32_t first_number,
                                std::uint32_t containers, std::int64_t created_ms) {
    stream::Epoch epoch = stream::first_epoch(partitions, first_number, created_ms);
    const std::size_t share = partitions / containers;
    std::size_t extras = partitions % containers;  // so many more containers may exceed the share by one
    std::vector<std::size_t> placed(containers);
    auto number = static_cast<std::int32_t>(first_number);
    for (auto segment = epoch.segments.begin(); segment != epoch.segments.end();) {
        const SegmentId id = SegmentId::of(number++, StreamEpoch{0});
        std::size_t& count = placed[container_of(segment_name(name, id), containers).number()];
        if (count > share || (count == share && extras == 0)) continue;
        if (count++ == share) --extras;
        (segment++)->id = id;
    }
    return epoch;
}

void list_partitions(StreamRecord& record) {
    for (const stream::Segment& segment : to_segments(record.current().segments())) {
        records::PartitionRecord& partition = *record.mutable_topic()->add_partitions();
        partition.set_first_segment(segment.id.value);
        partition.set_low(segment.range.low);
        partition.set_high(segment.range.high);
    }
}

Result<void> check_sound_topic(const StreamRecord& record) {
    const records::TopicRecord& topic = record.topic();
    if (topic.version() > kTopicVersion) {
        return Error{ErrorCode::kUnsupported, "its topic has version " + std::to_string(topic.version()) +
                                                  kThisOneKnows + std::to_string(kTopicVersion)};
    }
    const auto is_its_segment = [](const records::PartitionRecord& partition, const records::SegmentRecord& segment) {
        return to_segment(segment) ==
               stream::Segment{SegmentId{partition.first_segment()}, {partition.low(), partition.high()}};
    };
    if (!check_topic_name(topic.name()) || topic.id() == 0 || topic.settings_version() < 0 ||
        topic.settings_version() > INT64_MAX / 2 || record.has_scale() ||
        record.config().min_segments() != topic.partitions_size() ||
        !std::ranges::equal(topic.partitions(), record.current().segments(), is_its_segment)) {
        return Error{ErrorCode::kCorrupt, "its topic is malformed, or does not fit its segments"};
    }
    return ok();
}

bool is_visible_topic(const StreamRecord& record) {
    return record.has_topic() && record.state() != StreamRecord::CREATING && !record.has_remove() &&
           !record.topic().deleting();
}

bool changes_topic(const StreamRecord& was, const StreamRecord& now) {
    const auto seen = [](const StreamRecord& record) {
        return std::tuple{is_visible_topic(record), record.state() == StreamRecord::SEALED,
                          record.topic().settings_version()};
    };
    return (is_visible_topic(was) || is_visible_topic(now)) && seen(was) != seen(now);
}

TopicSettings settings_of(const records::TopicRecord& topic) {
    TopicSettings settings;
    for (const records::TopicSettingRecord& one : topic.settings()) settings.emplace(one.name(), one.value());
    return settings;
}

PartitionSettings partition_settings(const records::TopicRecord& topic) {
    return to_partition_settings(settings_of(topic), topic.settings_version());
}

PartitionSpec partition_spec(const records::TopicRecord& topic, int index) {
    const records::PartitionRecord& partition = topic.partitions(index);
    const KeyRange keys{partition.low(), partition.high()};
    return {
        topic.name(), topic.id(), index, SegmentId{partition.first_segment()}, keys, keys, partition_settings(topic)};
}

void change_settings(StreamRecord& record, const TopicSettings& settings) {
    records::ConfigRecord& config = *record.mutable_config();
    const std::optional<RetentionPolicy> policy = policy_of(settings, config.min_segments());
    // A policy from updateStream has more detail than the settings, and stays while they mean the same.
    if (policy != policy_of(settings_of(record.topic()), config.min_segments())) {
        // The protocol's enum values.
        config.set_retention_type(!policy ? 0 : policy->by == RetentionPolicy::By::kTime ? 1 : 2);
        config.set_retention_param(policy ? policy->least : 0);
        config.set_retention_max(0);
    }
    put_settings(*record.mutable_topic(), settings);
}

Result<void> change_config(StreamRecord& record, records::ConfigRecord config) {
    const std::int64_t partitions = record.config().min_segments();
    if (config.scale_type() != 0 || config.min_segments() != partitions) {
        return Error{ErrorCode::kInvalidArgument, "topic '" + record.topic().name() +
                                                      "' does not scale: each partition has one segment. Use a " +
                                                      "fixed number of " + std::to_string(partitions) + " segments"};
    }
    const std::optional<RetentionPolicy> policy = retention_policy(config);
    if (policy != retention_policy(record.config())) {
        if (!partition_settings(record.topic()).deletes)
            return Error{ErrorCode::kInvalidArgument, only_compacts(record.topic())};
        TopicSettings settings = settings_of(record.topic());
        settings.erase("retention.bytes");
        settings.erase("retention.ms");
        if (policy) {
            const std::int64_t bound = policy->least > 0 ? policy->least : policy->most;
            if (policy->by == RetentionPolicy::By::kTime)
                settings["retention.ms"] = std::to_string(bound);
            else
                settings["retention.bytes"] = std::to_string((bound - 1) / partitions + 1);
        }
        put_settings(*record.mutable_topic(), settings);
    }
    *record.mutable_config() = std::move(config);
    return ok();
}

bool stores_must_learn(const StreamRecord& was, const StreamRecord& now) {
    return to_partition_settings(settings_of(was.topic()), 0) != to_partition_settings(settings_of(now.topic()), 0);
}

std::optional<RetentionPolicy> size_limit(const StreamRecord& record) {
    const std::optional<RetentionPolicy> policy = retention_policy(record.config());
    if (!record.has_topic() || !policy || policy->by != RetentionPolicy::By::kTime) return std::nullopt;
    return size_policy(settings_of(record.topic()), record.config().min_segments());
}

Result<void> check_truncatable(const StreamRecord& record) {
    if (!record.has_topic() || partition_settings(record.topic()).deletes) return ok();
    return Error{ErrorCode::kFailedPrecondition, only_compacts(record.topic())};
}

// ---- The nodes ----

Task<Result<std::uint64_t>> StreamStore::topics_version() {
    MR_CO_TRY(const auto stat, co_await metadata_.stat(std::string{kTopics}, metadata::Freshness::kLatest));
    co_return stat ? stat->changed.number() : 0;
}

Task<Result<metadata::Set>> StreamStore::raise_topics_version() {
    MR_CO_TRY(const auto stat, co_await metadata_.stat(std::string{kTopics}));
    if (!stat) MR_CO_TRY_VOID(co_await ensure({std::string{kTopics}}, Purpose::kMakesRoom));
    co_return metadata::Set{std::string{kTopics}, ""};
}

Task<Result<std::pair<std::int64_t, std::int64_t>>> StreamStore::take_producer_ids(std::int64_t lowest) {
    const std::string path{kProducers};
    for (int attempt = 0; attempt < kProducerIdAttempts; ++attempt) {
        const Result<metadata::Node> node = co_await metadata_.get(path, metadata::Freshness::kLatest);
        if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
        MR_CO_TRY(auto record, parsed<records::ProducerIdsRecord>(path, node ? node->value : ""));
        const std::int64_t first = std::max({record.next(), lowest, std::int64_t{0}});
        if (first > INT64_MAX / 2) co_return Error{ErrorCode::kCorrupt, kRecordAt + path + " is out of range"};
        record.set_next(first + kProducerIdsPerBlock);
        std::vector<metadata::Operation> operations;
        if (node)
            operations.emplace_back(metadata::Set{path, stored(record), node->stat.version});
        else
            operations.emplace_back(metadata::Create{path, stored(record)});
        const Result<void> taken = co_await change(std::move(operations));
        if (taken) co_return std::pair{first, kProducerIdsPerBlock};
        if (!taken.error().is(ErrorCode::kVersionMismatch) && !taken.error().is(ErrorCode::kAlreadyExists))
            co_return taken.error();
    }
    co_return Error{ErrorCode::kUnavailable, "other nodes keep taking producer ids first. Try again"};
}

}  // namespace millrace::controller::store
