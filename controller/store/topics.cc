// SPDX-License-Identifier: Apache-2.0
#include "controller/store/topics.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "common/model/container_count.h"
#include "controller/store/partitions.h"
#include "controller/store/records.h"
#include "controller/store/stream_store.h"
#include "controller/store/topic_limits.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using records::StreamRecord;
using stream::RetentionPolicy;

// A node that restarts often wastes few ids, and a busy one writes rarely.
constexpr std::int64_t kProducerIdsPerBlock = 1000;
constexpr int kProducerIdAttempts = 64;
// Hundreds of names. The nodes look every second.
constexpr std::size_t kTopicChangesBytes = 8 * 1024;
constexpr int kTopicChangeAttempts = 16;

// `segments` are sorted by their keys.
Result<void> check_partitions(const records::TopicRecord& topic, const std::vector<stream::Segment>& segments) {
    if (topic.version() > kTopicVersion) {
        return Error{ErrorCode::kUnsupported, "its topic has version " + std::to_string(topic.version()) +
                                                  kThisOneKnows + std::to_string(kTopicVersion)};
    }
    bool is_sound = check_topic_name(topic.name()) && topic.id() != 0 && topic.settings_version() >= 0 &&
                    topic.settings_version() <= INT64_MAX / 2 && topic.containers() > 0 &&
                    topic.containers() <= kContainerCount.max;
    std::vector<stream::Segment> partitions;
    for (const records::PartitionRecord& one : topic.partitions()) {
        is_sound = is_sound && one.low() < one.high() && one.first_segment() >= 0 && one.prelude_bytes() >= 0 &&
                   one.prelude_bytes() <= one.first_offset() && one.first_offset() <= kOffsetAfterPrelude;
        partitions.push_back({SegmentId{one.first_segment()}, {one.low(), one.high()}});
    }
    if (is_sound) std::ranges::sort(partitions, {}, &stream::Segment::range);
    const auto is_a_border = [&segments](const stream::Segment& partition) {
        return std::ranges::binary_search(segments, partition.range.low, {}, [](auto& one) { return one.range.low; });
    };
    if (is_sound && stream::check_tiles(partitions) &&
        (segments.empty() || std::ranges::all_of(partitions, is_a_border)))
        return ok();
    return Error{ErrorCode::kCorrupt, "its topic is malformed, or does not fit its segments"};
}

std::string only_compacts(const records::TopicRecord& topic) {
    return "topic '" + topic.name() + "' deletes no old records. Add delete to its cleanup.policy first";
}

}  // namespace

stream::Epoch spread_partitions(const StreamName& name, std::size_t partitions, std::uint32_t first_number,
                                const Owners& owners, std::int64_t created_ms) {
    stream::Epoch epoch = stream::first_epoch(partitions, first_number, created_ms);
    const auto containers = static_cast<std::uint32_t>(owners.size());
    struct Node {
        std::size_t containers = 0;
        std::size_t partitions = 0;
        std::size_t extras = 0;  // so many of its containers exceed their share by one
    };
    std::map<std::uint64_t, Node> nodes;
    for (const std::uint64_t owner : owners) ++nodes[owner].containers;
    // The hash chooses the nodes that get one more, so that small topics do not all meet on one.
    std::size_t rest = partitions % nodes.size();
    for (auto number = static_cast<std::int32_t>(first_number); rest > 0; ++number) {
        const std::string segment = segment_name(name, SegmentId::of(number, StreamEpoch{0}));
        if (std::exchange(nodes[owners[container_of(segment, containers).number()]].partitions, 1) == 0) --rest;
    }
    for (auto& [owner, node] : nodes) node.partitions += partitions / nodes.size();
    std::vector<std::size_t> placed(containers);
    auto number = static_cast<std::int32_t>(first_number);
    for (auto segment = epoch.segments.begin(); segment != epoch.segments.end();) {
        const SegmentId id = SegmentId::of(number++, StreamEpoch{0});
        const std::uint32_t container = container_of(segment_name(name, id), containers).number();
        Node& node = nodes[owners[container]];
        const std::size_t share = node.partitions / node.containers;
        std::size_t& count = placed[container];
        if (count > share || (count == share && node.extras == node.partitions % node.containers)) continue;
        if (count++ == share) ++node.extras;
        (segment++)->id = id;
    }
    return epoch;
}

void list_partitions(StreamRecord& record, std::uint32_t containers) {
    record.mutable_topic()->set_containers(containers);
    for (const stream::Segment& segment : to_segments(record.current().segments())) {
        records::PartitionRecord& partition = *record.mutable_topic()->add_partitions();
        partition.set_first_segment(segment.id.value);
        partition.set_low(segment.range.low);
        partition.set_high(segment.range.high);
    }
}

Result<void> check_sound_topic(const StreamRecord& record) {
    const Error malformed{ErrorCode::kCorrupt, "its topic is malformed, or does not fit its segments"};
    if (record.has_partitioning()) {
        const records::PartitioningRecord& intent = record.partitioning();
        MR_TRY_VOID(check_partitions(intent.topic(), {}));
        if (!(record.has_update() ? intent.has_scale() : record.has_scale()) || intent.until_ms() < 0 ||
            intent.min_segments() < intent.topic().partitions_size()) {
            return malformed;
        }
    }
    if (record.truncate().starts_size() > record.topic().partitions_size()) return malformed;
    if (!record.has_topic()) return ok();
    MR_TRY_VOID(check_partitions(record.topic(), to_segments(record.current().segments())));
    return record.config().min_segments() >= record.topic().partitions_size() ? ok() : malformed;
}

bool is_visible_topic(const StreamRecord& record) {
    return record.has_topic() && record.state() != StreamRecord::CREATING && !record.has_remove() &&
           !record.topic().deleting();
}

bool changes_topic(const StreamRecord& was, const StreamRecord& now) {
    const auto seen = [](const StreamRecord& record) {
        std::vector<std::int64_t> preludes;
        for (const auto& one : record.topic().partitions()) preludes.push_back(one.prelude_bytes());
        return std::tuple{is_visible_topic(record), record.state() == StreamRecord::SEALED,
                          record.topic().settings_version(), std::move(preludes)};
    };
    // Queues keep a prelude's records in memory, and a truncation can take some without moving its start.
    const bool has_cut_prelude = was.topic().has_prelude() && was.has_truncate() && !now.has_truncate();
    return (is_visible_topic(was) || is_visible_topic(now)) && (has_cut_prelude || seen(was) != seen(now));
}

std::vector<SegmentId> segment_for_each_partition(const StreamRecord& record) {
    std::vector<SegmentId> ids(static_cast<std::size_t>(record.topic().partitions_size()));
    const PartitionIndex partitions{record.topic()};
    for (const auto& segments : {to_segments(record.current().segments()), unlisted_segments(record)}) {
        for (const stream::Segment& one : segments) ids[static_cast<std::size_t>(partitions.of(one))] = one.id;
    }
    return ids;
}

TopicSettings settings_of(const records::TopicRecord& topic) {
    TopicSettings settings;
    for (const records::TopicSettingRecord& one : topic.settings()) settings.emplace(one.name(), one.value());
    return settings;
}

PartitionSettings partition_settings(const records::TopicRecord& topic) {
    PartitionSettings settings = to_partition_settings(settings_of(topic), topic.settings_version());
    settings.kafka_hash = topic.kafka_hash();
    settings.enforces_hash = topic.enforces_hash();
    return settings;
}

std::int64_t partition_count(const StreamRecord& record) {
    const int listed = record.topic().partitions_size();
    return listed > 0 ? listed : record.config().min_segments();
}

Result<void> change_config(StreamRecord& record, records::ConfigRecord config,
                           const std::optional<RetentionPolicy>& shown) {
    const std::int64_t partitions = partition_count(record);
    if (config.scale_type() != 0 || config.min_segments() != partitions) MR_TRY_VOID(check_scalable(record));
    MR_TRY_VOID(divide_partitions(std::vector<KeyRange>(static_cast<std::size_t>(partitions)),
                                  static_cast<std::size_t>(config.min_segments())));
    const std::optional<RetentionPolicy> policy = retention_policy(config);
    if (policy != shown && !partition_settings(record.topic()).deletes)
        return Error{ErrorCode::kInvalidArgument, only_compacts(record.topic())};
    *record.mutable_config() = std::move(config);
    policy == shown ? change_settings(record, settings_of(record.topic())) : change_policy(record, shown, policy);
    return ok();
}

bool stores_must_learn(const StreamRecord& was, const StreamRecord& now) {
    return to_partition_settings(settings_of(was.topic()), 0) != to_partition_settings(settings_of(now.topic()), 0);
}

Result<void> check_scalable(const StreamRecord& record) {
    if (!record.has_topic() || !partition_settings(record.topic()).compacts) return ok();
    return Error{
        ErrorCode::kInvalidArgument,
        "topic '" + record.topic().name() + "' is compacted, so it does not scale. Give it more partitions instead"};
}

Result<void> check_compactable(const StreamRecord& record) {
    std::vector<SegmentId> current;
    for (const stream::Segment& segment : to_segments(record.current().segments())) current.push_back(segment.id);
    std::vector<SegmentId> head = to_ids(record.head().segments());
    std::ranges::sort(current);
    std::ranges::sort(head);
    const int partitions = record.topic().partitions_size();
    const auto refusal = [&record](const std::string& why) {
        return Error{ErrorCode::kInvalidArgument,
                     "topic '" + record.topic().name() + "' cannot be compacted, because " + why};
    };
    if (record.config().scale_type() != 0 || record.config().min_segments() != partitions ||
        std::ssize(current) != partitions)
        return refusal(
            "it scales. Give each partition one segment first, with 'millrace stream update --scaling fixed "
            "--min-segments " +
            std::to_string(partitions) + "'");
    if (record.current().epoch() == 0 || head == current) return ok();
    if (std::ranges::any_of(record.topic().partitions(), [](auto& one) { return one.prelude_bytes() > 0; }))
        return refusal("it keeps events from before it became a topic, which have no keys. Truncate those first");
    return ok();
}

Result<void> check_truncatable(const StreamRecord& record) {
    if (!record.has_topic() || partition_settings(record.topic()).deletes) return ok();
    return Error{ErrorCode::kFailedPrecondition, only_compacts(record.topic())};
}

// ---- The nodes ----

Task<Result<TopicChanges>> StreamStore::topic_changes(TopicChanges seen) {
    const std::string path{kTopics};
    MR_CO_TRY(const auto stat, co_await metadata_.stat(path, metadata::Freshness::kLatest));
    if (!stat) co_return TopicChanges{};
    if (stat->changed.number() == seen.version)
        co_return TopicChanges{seen.version, stat->version.number(), std::vector<std::string>{}};
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(path));
    TopicChanges now{node.stat.changed.number(), node.stat.version.number()};
    const auto record = parsed<records::TopicChangesRecord>(path, node.value);
    const bool is_same_node = node.stat.created.number() <= seen.version;
    if (record && is_same_node && seen.count < now.count && seen.count >= now.count - record->streams_size())
        now.streams.emplace(record->streams().end() - (now.count - seen.count), record->streams().end());
    co_return now;
}

Task<Result<void>> StreamStore::change_topic(StreamName name, std::vector<metadata::Operation> operations,
                                             Purpose purpose) {
    const std::string path{kTopics};
    MR_CO_TRY(const auto stat, co_await metadata_.stat(path));
    if (!stat) MR_CO_TRY_VOID(co_await ensure({path}, Purpose::kMakesRoom));
    operations.emplace_back();
    // So only the writes of different controllers race for the list.
    const Permits::Permit turn = co_await changing_topics_.take();
    MR_CO_TRY(metadata::Node node, co_await metadata_.get(path));
    for (int attempt = 0; attempt < kTopicChangeAttempts; ++attempt) {
        auto record = parsed<records::TopicChangesRecord>(path, node.value);
        if (!record) break;
        auto& streams = *record->mutable_streams();
        streams.Add(name.to_string());
        while (record->ByteSizeLong() > kTopicChangesBytes) streams.erase(streams.begin());
        const metadata::Version expected = node.stat.version;
        operations.back() = metadata::Set{path, stored(std::move(*record)), expected};
        Result<void> changed = co_await change(operations, purpose);
        if (changed || !changed.error().is(ErrorCode::kVersionMismatch)) co_return changed;
        MR_CO_TRY(node, co_await metadata_.get(path, metadata::Freshness::kLatest));
        if (node.stat.version == expected) co_return changed;
    }
    // An empty list is always right: it makes the nodes read all their topics again.
    operations.back() = metadata::Set{path, ""};
    co_return co_await change(std::move(operations), purpose);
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
