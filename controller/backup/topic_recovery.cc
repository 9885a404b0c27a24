// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/topic_recovery.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "common/runtime/mutant.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::backup {

Result<records::StreamRecord> rebuild_topic(const FoundPartitions& found, std::uint32_t next_number,
                                            std::int64_t now_ms) {
    const Error unfit{ErrorCode::kCorrupt, "its partitions do not fit together"};
    const PartitionSpec& any = found.begin()->second;
    // All partitions have equally many keys.
    const double count = std::round(1.0 / (any.keys.high - any.keys.low));
    if (!(count >= 1 && count <= kMaxPartitions)) return unfit;
    stream::Epoch epoch = stream::first_epoch(static_cast<std::size_t>(count), 0, now_ms);
    std::set<std::size_t> known;
    for (const auto& [id, partition] : found) {
        const auto index = static_cast<std::size_t>(partition.index);
        if (index >= epoch.segments.size() || epoch.segments[index].range != partition.keys ||
            !known.insert(index).second) {
            return unfit;
        }
        epoch.segments[index].id = id;
    }
    for (std::size_t index = 0; index < epoch.segments.size(); ++index) {
        if (!known.contains(index))
            epoch.segments[index].id = SegmentId::of(static_cast<std::int32_t>(next_number++), StreamEpoch{0});
    }

    records::StreamRecord record;
    record.set_state(records::StreamRecord::ACTIVE);
    record.set_created_ms(now_ms);
    record.set_next_number(next_number);
    record.mutable_config()->set_min_segments(static_cast<std::int32_t>(count));
    *record.mutable_current() = store::to_record(epoch, {});
    record.mutable_topic()->set_version(store::kTopicVersion);
    record.mutable_topic()->set_name(any.topic);
    record.mutable_topic()->set_id(any.topic_id);
    store::list_partitions(record);
    return record;
}

void follow_settings(records::StreamRecord& record, const FoundPartitions& found) {
    if (found.empty() || MR_MUTANT("recover.topic_keeps_old_settings")) return;
    const auto version_of = [](const auto& one) { return one.second.settings.version; };
    const PartitionSettings& newest = std::ranges::max_element(found, {}, version_of)->second.settings;
    records::TopicRecord& topic = *record.mutable_topic();
    if (newest.version > topic.settings_version()) {
        // With the old ones, retention might delete the records of a topic that only compacts by now.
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
