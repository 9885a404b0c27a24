// SPDX-License-Identifier: Apache-2.0
//
// Keeps a key in order in a queue whose topic has gained partitions
// (docs/internals/decisions/elastic-topics.md#key-order-across-new-partitions). A record's *generation* is the number
// of partitions that its topic had when it was stored. A record waits while any partition has an unfinished record of
// its key in an earlier generation. Pure; any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>

#include "proto/records/kafka_groups.pb.h"
#include "segmentstore/state/operation.h"
#include "server/queues/share_terms.h"

namespace millrace::kafka::queue_service {

std::int32_t generation_of(const Topic& topic, std::int32_t index, std::int64_t offset);

// Names a share group between two of its resets. Meanwhile a finished record stays finished, so an old answer about
// unfinished records is still a safe one.
struct GroupRun {
    std::uint64_t nonce = 0;
    std::int64_t reset = 0;
    auto operator<=>(const GroupRun&) const = default;
};
GroupRun run_of(const ShareTerms& terms, const Topic& topic);

// The keys that have unfinished records before the topic's newest generation, in all its partitions.
struct OldKeys {
    // Joins the answers to FIND_OLD_KEYS. A partition that has not answered for this run may have any key.
    static OldKeys of(const Topic& topic, GroupRun run, const records::KafkaGroups& answers);

    GroupRun run{};
    std::int32_t known_until = 0;                              // `oldest` is complete for the generations below
    std::unordered_map<std::uint64_t, std::int32_t> oldest{};  // the earliest generation, by the key's hash
    bool operator==(const OldKeys&) const = default;
};

// Decides which records of one partition must wait.
class GrowthOrder {
public:
    GrowthOrder(TopicHandle topic, std::int32_t index) : topic_{std::move(topic)}, index_{index} {}

    const TopicHandle& topic() const { return topic_; }
    GroupRun run() const { return run_; }
    // The partition has newer settings than topic(), so the topic may have grown.
    bool is_outdated() const { return settings_version_ > topic_->applied.version; }

    // Call this before the window gets records. `oldest_open` is a segment of the partition, if any is open.
    void follow_partition(std::int64_t settings_version, std::optional<container::SegmentKey> oldest_open,
                          std::int64_t end);
    // These three change the answers of holds() for the records in the window.
    // follow_keys() returns whether the keys differ from the last ones.
    void follow_group(GroupRun run);
    void follow_topic(TopicHandle topic);
    bool follow_keys(std::shared_ptr<const OldKeys> keys);

    // All records from this offset on must wait.
    std::int64_t limit() const;
    bool holds(std::int64_t offset, std::uint64_t key) const;

private:
    TopicHandle topic_;
    const std::int32_t index_;
    GroupRun run_;
    std::shared_ptr<const OldKeys> keys_;
    std::int64_t settings_version_ = 0;
    // While topic_ is outdated, it still gives the generations of the records before this offset.
    std::int64_t described_until_ = 0;
    std::optional<container::SegmentKey> described_segment_;
};

}  // namespace millrace::kafka::queue_service
