// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/topic_account.h"

#include <algorithm>

#include "cli/mirror/copy_calls.h"
#include "common/base/text.h"

namespace millrace::mirror {
namespace {

// Adds what the mirror would find when it copies the rest.
Task<Result<void>> foresee(const TopicCopy& topic, const OffsetsAt& ask, std::int64_t expired_ms, records::Copy& copy) {
    PartitionNumbers times;
    for (const PartitionCopy& partition : topic.partitions) {
        if (topic.is_from_kafka && expired_ms > 0) times[partition.name] = expired_ms;
        const bool has_begun = partition.end > 0 || partition.segment.epoch().number() > 0;
        if (!has_begun || partition.newest->bounds.start <= partition.end) continue;
        records::CopySkip& skip = *copy.add_skipped();
        skip.set_partition(partition.name.index);
        skip.set_begin(partition.end);
        skip.set_end(partition.newest->bounds.start);
    }
    MR_CO_TRY(const PartitionNumbers young, co_await ask(std::move(times)));
    for (const auto& [name, offset] : young)
        copy.set_reaches(name.index, std::max(copy.reaches(name.index), offset < 0 ? INT64_MAX : offset));
    co_return ok();
}

}  // namespace

Task<Result<void>> account_for_topic(const Context& context, const TopicCopy& topic, const OffsetsAt& ask,
                                     std::int64_t now_ms, Account& account) {
    const auto is_unseen = [](const PartitionCopy& one) { return !one.newest; };
    if (!topic.trouble.empty() || topic.partitions.empty() || std::ranges::any_of(topic.partitions, is_unseen)) {
        co_return Error{ErrorCode::kUnavailable,
                        topic.name + ": " + (topic.trouble.empty() ? "a partition has no leader" : topic.trouble)};
    }
    const std::int64_t expired_ms = topic.retention_ms() >= 0 ? now_ms - topic.retention_ms() : 0;
    const TopicLimits limits = topic.limits();
    // The target knows the sizes for the whole topic.
    const std::int64_t bytes = limits.partition_bytes.value_or(-1);
    const bool has_size = bytes >= 0 || limits.topic_bytes || limits.max_bytes;
    records::CopyRequest request;
    for (std::size_t index = 0; index < topic.copied_partitions && (expired_ms > 0 || has_size); ++index) {
        records::CopyLimit& limit = *request.add_limits();
        limit.set_partition(static_cast<std::int32_t>(index));
        limit.set_before_ms(expired_ms);
        if (bytes >= 0) limit.set_bytes(bytes);
    }
    records::Copy copy;
    if (topic.id != 0) {
        MR_CO_TRY(copy, co_await describe_copy(context.target.controller, topic.stream, request));
    }
    copy.mutable_reaches()->Resize(static_cast<int>(topic.partitions.size()), 0);
    if (context.is_dry_run) MR_CO_TRY_VOID(co_await foresee(topic, ask, expired_ms, copy));

    for (const records::CopySkip& skip : copy.skipped())
        account.lacking.emplace(skip.is_cleaned() ? Lack::kTombstones : Lack::kRecords,
                                describe_skip(topic.name, skip));
    std::uint64_t offsets = 0;
    for (const PartitionCopy& partition : topic.partitions) {
        const Bounds held = partition.newest->bounds;
        offsets += static_cast<std::uint64_t>(std::max<std::int64_t>(held.end - held.start, 0));
        if (has_size && partition.end < held.end)
            account.remarks.insert("only a complete mirror topic shows what the retention.bytes of " + topic.name +
                                   " would delete");
        const std::int64_t reach = std::min(copy.reaches(partition.name.index), held.end);
        if (reach <= held.start) continue;
        const char* const advice =
            topic.is_from_kafka ? "raise its retention.ms or retention.bytes" : "raise its limits";
        account.lacking.emplace(Lack::kRetention,
                                "retention would delete " +
                                    offsets_title(topic.name, partition.name.index, held.start, reach) +
                                    ", which the source still holds. To keep them, " + advice);
    }
    if (expired_ms > 0 && !topic.ages_trouble.empty())
        account.lacking.emplace(
            Lack::kSettings, "the records of " + topic.name + " would age from their arrival: " + topic.ages_trouble);
    for (const std::string& setting : topic.left_out)
        account.lacking.emplace(Lack::kSettings, "Millrace does not take the setting " + setting + " of " + topic.name);
    if (topic.has_other_hash) {
        account.remarks.insert("the mirror topic " + topic.name +
                               " was begun by an older version or feature level, so "
                               "Millrace's own writers may choose other partitions for its keys than the source had");
    }
    account.copied.insert("the topic " + topic.name + ", with " + counted(topic.partitions.size(), "partition") + ", " +
                          counted(offsets, "offset") + " and " + counted(topic.settings.size(), "setting"));
    co_return ok();
}

}  // namespace millrace::mirror
