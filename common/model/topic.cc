// SPDX-License-Identifier: Apache-2.0
#include "common/model/topic.h"

#include <algorithm>

#include "common/model/offset_gap.h"
#include "common/model/store_attributes.h"

namespace millrace {

Result<void> check_topic_name(std::string_view topic) {
    const std::string stream = stream_of_topic(topic);
    if (topic.size() <= kMaxTopicNameBytes && stream != "." && stream != ".." && check_user_name("topic", stream))
        return ok();
    std::string shown{topic.substr(0, 80)};
    std::ranges::replace_if(shown, [](char c) { return c < 0x20 || c > 0x7E; }, '?');
    return Error{ErrorCode::kInvalidArgument,
                 "'" + shown + (shown.size() < topic.size() ? "..." : "") + "' is no topic name. Use 1 to " +
                     std::to_string(kMaxTopicNameBytes) +
                     " characters of A-Z a-z 0-9 . _ - that are not just one or two of . and _"};
}

std::string stream_of_topic(std::string_view topic) {
    std::string stream{topic};
    std::ranges::replace(stream, '_', '.');
    return stream;
}

Result<void> check_partition_count(std::int64_t partitions) {
    if (partitions >= 1 && partitions <= kMaxPartitions) return ok();
    return Error{ErrorCode::kInvalidArgument, "a topic cannot have " + std::to_string(partitions) +
                                                  " partitions. Choose 1 to " + std::to_string(kMaxPartitions)};
}

Result<std::vector<KeyRange>> divide_partitions(std::vector<KeyRange> partitions, std::size_t count) {
    const std::size_t most = std::min(partitions.size() * kMaxPartitionSegments, kMaxTopicSegments);
    if (count < partitions.size() || count > most || count == 0) {
        return Error{ErrorCode::kInvalidArgument, "this topic has " + std::to_string(partitions.size()) + " to " +
                                                      std::to_string(most) + " segments, not " + std::to_string(count) +
                                                      ": each partition has at least one, and at most " +
                                                      std::to_string(kMaxPartitionSegments)};
    }
    std::ranges::sort(partitions, {}, &KeyRange::low);
    std::vector<KeyRange> ranges;
    for (std::size_t index = 0; index < partitions.size(); ++index) {
        const KeyRange& keys = partitions[index];
        const std::size_t parts = count / partitions.size() + (index < count % partitions.size() ? 1 : 0);
        const double width = (keys.high - keys.low) / static_cast<double>(parts);
        for (std::size_t next = 1; next <= parts; ++next) {
            ranges.push_back({next == 1 ? keys.low : ranges.back().high,
                              next == parts ? keys.high : keys.low + static_cast<double>(next) * width});
        }
    }
    return ranges;
}

AttributeId start_offset_attribute() { return tagged_attribute("mr-offst", 0); }
AttributeId end_offset_attribute() { return tagged_attribute("mr-offst", 1); }
AttributeId first_position_attribute() { return tagged_attribute("mr-first", 0); }
AttributeId gap_bound_attribute(int index) { return tagged_attribute("mr-offst", 2 + index); }

int offset_attribute_number(const AttributeId& id) {
    BigEndianReader in{id.bytes};
    const bool is_tagged = as_text(in.bytes(8)) == "mr-offst";
    const std::uint64_t number = in.u64();
    return is_tagged && number < 2 + kGapBoundsMax ? static_cast<int>(number) : -1;
}

}  // namespace millrace
