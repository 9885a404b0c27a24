// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/topic_rules.h"

#include <algorithm>
#include <numeric>

namespace millrace::controller::retention {

namespace {

// A partition keeps between `low` and `high` bytes.
struct SizeRange {
    std::int64_t low = 0;
    std::int64_t high = 0;
};

// Returns the smallest size to which the largest partitions can shrink, so that all together still keep `bytes`.
std::int64_t common_size(const std::vector<SizeRange>& ranges, std::int64_t bytes) {
    std::int64_t too_small = -1;
    std::int64_t enough = bytes;
    while (enough - 1 > too_small) {
        const std::int64_t size = std::midpoint(too_small + 1, enough);
        std::int64_t total = 0;
        for (const SizeRange& one : ranges) total += std::clamp(size, one.low, one.high);
        (total >= bytes ? enough : too_small) = size;
    }
    return enough;
}

std::int64_t highest_offset(const std::vector<OffsetMark>& marks, std::optional<std::int64_t> amount) {
    std::int64_t offset = kKeepAll;
    for (const OffsetMark& mark : marks) {
        if (amount && mark.amount >= *amount) offset = std::max(offset, mark.offset);
    }
    return offset;
}

}  // namespace

std::vector<SizesToKeep> sizes_to_keep(const TopicLimits& limits, const std::vector<PartitionFacts>& partitions) {
    std::vector<SizeRange> all;
    std::vector<SizeRange> read;
    std::vector<SizeRange> unread;
    std::int64_t unread_bytes = 0;
    for (const PartitionFacts& one : partitions) {
        const std::int64_t needed = std::min(one.unread_bytes, one.bytes);
        all.push_back({0, one.bytes});
        read.push_back({needed, one.bytes});
        unread.push_back({0, needed});
        unread_bytes += needed;
    }
    std::int64_t each = limits.partition_bytes.value_or(INT64_MAX);
    if (limits.topic_bytes) each = std::min(each, common_size(all, *limits.topic_bytes));
    // "At most" takes all records that the subscribers have read, before it takes an unread one.
    const std::vector<SizeRange>& ranges = unread_bytes > limits.max_bytes.value_or(0) ? unread : read;
    const std::int64_t most = limits.max_bytes ? common_size(ranges, *limits.max_bytes) : 0;

    std::vector<SizesToKeep> sizes(partitions.size());
    for (std::size_t index = 0; index < partitions.size(); ++index) {
        const std::int64_t allowed =
            limits.max_bytes ? std::clamp(most, ranges[index].low, ranges[index].high) : INT64_MAX;
        if (const std::int64_t bytes = std::min(each, allowed); bytes < all[index].high) sizes[index].when_read = bytes;
        if (allowed < unread[index].high) sizes[index].at_most = allowed;
    }
    return sizes;
}

std::vector<ChosenOffset> choose_offsets(const TopicLimits& limits, const std::vector<PartitionFacts>& partitions) {
    const std::vector<SizesToKeep> sizes = sizes_to_keep(limits, partitions);
    std::vector<ChosenOffset> chosen;
    for (std::size_t index = 0; index < partitions.size(); ++index) {
        const PartitionFacts& one = partitions[index];
        const auto reach = [&one](std::optional<std::int64_t> age_ms, std::optional<std::int64_t> bytes) {
            return std::min(std::max(highest_offset(one.ages, age_ms), highest_offset(one.sizes, bytes)), one.stable);
        };
        const std::int64_t wanted = reach(limits.age_ms, sizes[index].when_read);
        const std::int64_t forced = reach(limits.max_age_ms, sizes[index].at_most);
        const std::int64_t offset = std::max(std::min(wanted, one.released), forced);
        chosen.push_back({offset, offset < wanted});
    }
    return chosen;
}

}  // namespace millrace::controller::retention
