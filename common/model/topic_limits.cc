// SPDX-License-Identifier: Apache-2.0
#include "common/model/topic_limits.h"

#include <algorithm>

namespace millrace {

TopicLimits limits_in(const TopicSettings& settings) {
    const auto limit = [&settings](const char* name) {
        const std::int64_t value = number_of(settings, name);
        return value < 0 ? std::nullopt : std::optional{value};
    };
    return {limit(kAgeSetting), limit(kPartitionSizeSetting), limit(kWholeSizeSetting), limit(kMaxAgeSetting),
            limit(kMaxSizeSetting)};
}

std::int64_t size_of_all(std::int64_t partition_bytes, std::int64_t partitions) {
    return partition_bytes > INT64_MAX / std::max<std::int64_t>(partitions, 1) ? INT64_MAX
                                                                               : partition_bytes * partitions;
}

}  // namespace millrace
