// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/topic_recovery.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "common/runtime/mutant.h"
#include "controller/store/records.h"
#include "controller/store/topic_limits.h"
#include "controller/store/topics.h"

namespace millrace::controller::backup {

namespace {

// The lower bounds of the partitions' keys, by index. They never change.
using LowerBounds = std::map<std::size_t, double>;

// A new topic's partitions have equally many keys.
bool fill_evenly(LowerBounds& lows, const FoundPartitions& found) {
    const KeyRange& any = found.begin()->second.keys;
    const double count = std::round(1.0 / (any.high - any.low));
    if (!(count >= 1 && count <= kMaxPartitions)) return false;
    const std::vector<KeyRange> even = stream::even_ranges(static_cast<std::size_t>(count));
    for (const auto& [id, partition] : found) {
        const auto index = static_cast<std::size_t>(partition.index);
        if (index >= even.size() || even[index] != partition.keys) return false;
    }
    for (std::size_t index = 0; index < even.size(); ++index) lows[index] = even[index].low;
    return true;
}

// A lost partition begins where a found one ends. Further lost ones take half of the widest, as they once did.
void fill_gaps(LowerBounds& lows, const FoundPartitions& found) {
    std::set<double> bounds{1.0};
    for (const auto& [index, low] : lows) bounds.insert(low);
    std::set<double> unowned{0.0};
    for (const auto& [id, partition] : found) unowned.insert(partition.keys.high);
    std::erase_if(unowned, [&bounds](double bound) { return !bounds.insert(bound).second; });
    for (std::size_t index = 0; index < lows.rbegin()->first || !unowned.empty(); ++index) {
        if (lows.contains(index)) continue;
        if (!unowned.empty()) {
            lows[index] = unowned.extract(unowned.begin()).value();
            continue;
        }
        KeyRange widest{0.0, 0.0};
        for (auto high = std::next(bounds.begin()); high != bounds.end(); ++high) {
            if (*high - *std::prev(high) > widest.high - widest.low) widest = {*std::prev(high), *high};
        }
        bounds.insert(lows[index] = (widest.low + widest.high) / 2);
    }
}

// A lost partition began only after the last segment in which a lower one had its keys.
StreamEpoch first_epoch_with(double low, StreamEpoch earliest, const FoundPartitions& found) {
    for (const auto& [id, partition] : found) {
        if (partition.keys.low < low && partition.segment_keys.high > low)
            earliest = std::max(earliest, next(id.epoch()));
    }
    return earliest;
}

}  // namespace

Result<void> follow_partitions(records::StreamRecord& record, const FoundPartitions& found, std::uint32_t containers) {
    const Error unfit{ErrorCode::kCorrupt, "its partitions do not fit together"};
    const int known = record.topic().partitions_size();
    LowerBounds lows;
    for (const records::PartitionRecord& one : record.topic().partitions()) lows.emplace(lows.size(), one.low());
    std::map<std::size_t, SegmentId> names;
    StreamEpoch oldest{stream::kMaxEpoch};
    for (const auto& [id, partition] : found) {
        const auto index = static_cast<std::size_t>(partition.index);
        if (partition.index >= kMaxPartitions || partition.first_segment.epoch() > id.epoch() ||
            lows.emplace(index, partition.keys.low).first->second != partition.keys.low ||
            names.emplace(index, partition.first_segment).first->second != partition.first_segment) {
            return unfit;
        }
        oldest = std::min(oldest, partition.first_segment.epoch());
        for (const SegmentId used : {id, partition.first_segment})
            record.set_next_number(std::max(record.next_number(), static_cast<std::uint32_t>(used.number()) + 1));
    }
    if (known > 0 || oldest > StreamEpoch{0} || !fill_evenly(lows, found)) fill_gaps(lows, found);
    std::set<double> bounds{1.0};
    for (const auto& [index, low] : lows) bounds.insert(low);
    if (bounds.size() != lows.size() + 1 || std::ssize(lows) > kMaxPartitions) return unfit;

    records::TopicRecord& topic = *record.mutable_topic();
    if (known == 0) {
        topic.set_version(store::kTopicVersion);
        topic.set_name(found.begin()->second.topic);
        topic.set_id(found.begin()->second.topic_id);
        topic.set_containers(containers);
        topic.set_kafka_hash(found.begin()->second.settings.kafka_hash);
        topic.set_enforces_hash(found.begin()->second.settings.enforces_hash);
    }
    const StreamEpoch born = known == 0 ? oldest : StreamEpoch{static_cast<std::int32_t>(record.current().epoch()) + 1};
    for (const auto& [index, low] : lows) {
        if (std::cmp_less(index, known)) {
            topic.mutable_partitions(static_cast<int>(index))->set_high(*bounds.upper_bound(low));
            continue;
        }
        if (!names.contains(index)) {
            names[index] =
                SegmentId::of(static_cast<std::int32_t>(record.next_number()), first_epoch_with(low, born, found));
            record.set_next_number(record.next_number() + 1);
        }
        records::PartitionRecord& partition = *topic.add_partitions();
        partition.set_first_segment(names[index].value);
        partition.set_low(low);
        partition.set_high(*bounds.upper_bound(low));
        // Only a conversion makes a topic's first partitions in a later epoch.
        if (known == 0 && oldest > StreamEpoch{0} && names[index].epoch() == oldest)
            partition.set_first_offset(kOffsetAfterPrelude);
    }
    const auto count = static_cast<std::int32_t>(lows.size());
    const auto most = static_cast<std::int32_t>(std::min(lows.size() * kMaxPartitionSegments, kMaxTopicSegments));
    record.mutable_config()->set_min_segments(std::clamp(record.config().min_segments(), count, most));
    return ok();
}

void follow_settings(records::StreamRecord& record, const FoundPartitions& found) {
    if (found.empty() || MR_MUTANT("recover.topic_keeps_old_settings")) return;
    const auto version_of = [](const auto& one) { return one.second.settings.version; };
    const PartitionSettings& newest = std::ranges::max_element(found, {}, version_of)->second.settings;
    records::TopicRecord& topic = *record.mutable_topic();
    if (newest.version > topic.settings_version()) {
        // With the old ones, retention might delete the records of a topic that only compacts by now.
        store::convert_limits(record);
        TopicSettings settings = store::settings_of(topic);
        for (const auto& [name, value] : to_topic_settings(store::partition_settings(topic))) settings.erase(name);
        for (const auto& [name, value] : to_topic_settings(newest)) settings[name] = value;
        store::change_settings(record, settings);
        topic.set_settings_version(newest.version);
    }
    const TopicSettings wanted = to_topic_settings(store::partition_settings(topic));
    const auto is_behind = [&wanted](const auto& one) { return to_topic_settings(one.second.settings) != wanted; };
    if (record.state() == records::StreamRecord::SEALED || std::ranges::none_of(found, is_behind)) return;
    topic.set_settings_version(topic.settings_version() + 1);
    record.set_state(records::StreamRecord::UPDATING);
    record.mutable_update()->set_new_settings(true);
}

}  // namespace millrace::controller::backup
