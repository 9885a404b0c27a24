// SPDX-License-Identifier: Apache-2.0
#include "server/queues/growth_order.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::kafka::queue_service {

std::int32_t generation_of(const Topic& topic, std::int32_t index, std::int64_t offset) {
    for (const std::vector<std::int64_t>& ends : topic.growths) {
        if (index < std::ssize(ends) && offset < ends[static_cast<std::size_t>(index)])
            return static_cast<std::int32_t>(ends.size());
    }
    return static_cast<std::int32_t>(topic.partitions.size());
}

// Each reset has a higher number than all earlier ones of its group.
GroupRun run_of(const ShareTerms& terms, const Topic& topic) {
    GroupRun run{terms.nonce};
    if (const auto starts = terms.topics.find(topic.id); starts != terms.topics.end()) {
        for (const auto& [index, reset] : starts->second.partitions) run.reset = std::max(run.reset, reset.number);
    }
    return run;
}

OldKeys OldKeys::of(const Topic& topic, GroupRun run, const records::KafkaGroups& answers) {
    OldKeys all{run, static_cast<std::int32_t>(topic.partitions.size())};
    std::vector<std::int64_t> known(topic.growths.empty() ? 0 : topic.growths.back().size());
    for (const records::KafkaGroups::OldKeys& one : answers.old_keys()) {
        const auto index = static_cast<std::size_t>(one.index());
        if (GroupRun{one.nonce(), one.reset()} != run || index >= known.size() || one.keys_size() != one.offsets_size())
            continue;
        // During a failover, two nodes may answer for a partition.
        known[index] = std::max(known[index], one.known_until());
        for (int i = 0; i < one.keys_size(); ++i) {
            const std::int32_t generation = generation_of(topic, one.index(), one.offsets(i));
            std::int32_t& oldest = all.oldest.try_emplace(one.keys(i), generation).first->second;
            oldest = std::min(oldest, generation);
        }
    }
    for (std::int32_t index = 0; const std::int64_t offset : known)
        all.known_until = std::min(all.known_until, generation_of(topic, index++, offset));
    return all;
}

// A growth seals every segment before it ends, so none has ended while a segment from before is open.
void GrowthOrder::follow_partition(std::int64_t settings_version, std::optional<container::SegmentKey> oldest_open,
                                   std::int64_t end) {
    if (!MR_MUTANT("queues.misses_a_growth")) settings_version_ = settings_version;
    if (!is_outdated()) described_segment_ = oldest_open;
    if (!is_outdated() || (oldest_open && oldest_open == described_segment_)) described_until_ = end;
}

void GrowthOrder::follow_group(GroupRun run) {
    if (std::exchange(run_, run) != run && !MR_MUTANT("queues.old_keys_outlive_a_reset")) keys_.reset();
}

void GrowthOrder::follow_topic(TopicHandle topic) {
    if (topic->id == topic_->id && topic->applied.version > topic_->applied.version) topic_ = std::move(topic);
}

// A partition that does not answer must not stop the records that an earlier answer has freed.
bool GrowthOrder::follow_keys(std::shared_ptr<const OldKeys> keys) {
    if (keys->run != run_ || (keys_ && keys->known_until < keys_->known_until)) return false;
    const bool differs = !keys_ || *keys != *keys_;
    keys_ = std::move(keys);
    return differs;
}

std::int64_t GrowthOrder::limit() const {
    const std::int64_t described = is_outdated() ? described_until_ : INT64_MAX;
    const std::vector<std::vector<std::int64_t>>& growths = topic_->growths;
    if (growths.empty() || MR_MUTANT("queues.ignores_growth")) return described;
    const std::ptrdiff_t known = std::max<std::ptrdiff_t>(keys_ ? keys_->known_until : 0, std::ssize(growths.front()));
    if (known >= std::ssize(topic_->partitions)) return described;
    const auto is_known = [known](const auto& ends) { return std::ssize(ends) <= known; };
    const std::vector<std::int64_t>& ends = *std::prev(std::ranges::partition_point(growths, is_known));
    return index_ < std::ssize(ends) ? std::min(described, ends[static_cast<std::size_t>(index_)]) : 0;
}

bool GrowthOrder::holds(std::int64_t offset, std::uint64_t key) const {
    if (offset >= limit()) return true;
    if (!keys_) return false;
    const auto found = keys_->oldest.find(key);
    return found != keys_->oldest.end() && found->second < generation_of(*topic_, index_, offset);
}

}  // namespace millrace::kafka::queue_service
