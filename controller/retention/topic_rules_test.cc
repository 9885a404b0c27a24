// SPDX-License-Identifier: Apache-2.0
//
// Goal: the offsets that the limits choose are those that a plain list of records demands. Method: a seed draws small
// topics, subscribers and limits, and the list checks each record against each limit.
#include "controller/retention/topic_rules.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>

#include "common/sim/world.h"
#include "tests/sim/seeded_test.h"

namespace millrace::controller::retention {
namespace {

class TopicRules : public sim::SeededTest {
protected:
    static constexpr int kTopics = 200;
    static constexpr std::array kLimits{&TopicLimits::age_ms, &TopicLimits::partition_bytes, &TopicLimits::topic_bytes,
                                        &TopicLimits::max_age_ms, &TopicLimits::max_bytes};
    struct Record {
        std::int64_t bytes = 0;
        std::int64_t age_ms = 0;
    };
    // A record's offset is its place.
    struct Partition {
        std::vector<Record> records;
        std::int64_t stable = 0;
        std::int64_t released = INT64_MAX;

        std::int64_t bytes_from(std::int64_t offset) const {
            std::int64_t bytes = 0;
            for (; offset < std::ssize(records); ++offset) bytes += records[static_cast<std::size_t>(offset)].bytes;
            return bytes;
        }
    };
    using Offsets = std::vector<std::int64_t>;

    std::int64_t below(std::int64_t bound) {
        return static_cast<std::int64_t>(world_.random().next() % static_cast<std::uint64_t>(bound));
    }
    void draw() {
        topic_.assign(static_cast<std::size_t>(1 + below(4)), {});
        const bool has_subscriber = below(2) == 0;
        for (Partition& one : topic_) {
            std::int64_t age_ms = 100;
            for (std::int64_t count = below(12); count > 0; --count)
                one.records.push_back({1 + below(20), age_ms -= below(9)});
            const std::int64_t end = std::ssize(one.records);
            one.stable = below(4) == 0 ? below(end + 1) : end;
            if (has_subscriber) one.released = below(end + 1);
        }
        limits_ = {};
        for (const auto limit : kLimits) {
            if (below(3) == 0) limits_.*limit = below(160);
        }
    }
    std::vector<PartitionFacts> facts() const {
        std::vector<PartitionFacts> all;
        for (const Partition& one : topic_) {
            PartitionFacts facts{.stable = one.stable, .bytes = one.bytes_from(0), .released = one.released};
            facts.unread_bytes = one.bytes_from(one.released);
            for (std::int64_t offset = 0; const Record& record : one.records) {
                facts.ages.push_back({++offset, record.age_ms});
                facts.sizes.push_back({offset, one.bytes_from(offset)});
            }
            all.push_back(std::move(facts));
        }
        return all;
    }
    static Offsets starts(const TopicLimits& limits, const std::vector<PartitionFacts>& facts) {
        Offsets offsets;
        for (const ChosenOffset& one : choose_offsets(limits, facts))
            offsets.push_back(std::max<std::int64_t>(one.offset, 0));
        return offsets;
    }
    // The topic's bytes if each partition kept at most `size`, of all its records or of the unread ones.
    std::int64_t total_at(std::int64_t size, bool only_unread) const {
        std::int64_t total = 0;
        for (const Partition& one : topic_) total += std::min(size, one.bytes_from(only_unread ? one.released : 0));
        return total;
    }
    // The same, but each partition keeps its unread records.
    std::int64_t total_with_unread(std::int64_t size) const {
        std::int64_t total = 0;
        for (const Partition& one : topic_)
            total += std::max(std::min(size, one.bytes_from(0)), one.bytes_from(one.released));
        return total;
    }
    bool must_go(const Partition& one, std::int64_t offset) const {
        const auto reaches = [](std::int64_t amount, std::optional<std::int64_t> limit) {
            return limit && amount >= *limit;
        };
        const std::int64_t age_ms = one.records[static_cast<std::size_t>(offset)].age_ms;
        const std::int64_t later = one.bytes_from(offset + 1);
        if (offset >= one.stable) return false;
        if (reaches(age_ms, limits_.max_age_ms)) return true;
        if (offset >= one.released) return reaches(total_at(later, true), limits_.max_bytes);
        return reaches(age_ms, limits_.age_ms) || reaches(later, limits_.partition_bytes) ||
               reaches(total_at(later, false), limits_.topic_bytes) ||
               reaches(total_with_unread(later), limits_.max_bytes);
    }

    sim::World world_{seed()};
    std::vector<Partition> topic_;
    TopicLimits limits_;
};

TEST_P(TopicRules, DeleteExactlyWhatTheListDemands) {
    for (int round = 0; round < kTopics; ++round) {
        draw();
        const Offsets chosen = starts(limits_, facts());
        for (std::size_t index = 0; index < topic_.size(); ++index) {
            for (std::int64_t offset = 0; offset < std::ssize(topic_[index].records); ++offset)
                ASSERT_EQ(offset < chosen[index], must_go(topic_[index], offset)) << round << " " << index;
        }
    }
}

TEST_P(TopicRules, KeepASupersetUnderAHigherLimitOrNone) {
    for (int round = 0; round < kTopics; ++round) {
        draw();
        for (const auto limit : kLimits) {
            if (!(limits_.*limit)) continue;
            TopicLimits raised = limits_;
            raised.*limit = below(4) == 0 ? std::nullopt : std::optional{*(limits_.*limit) + below(40)};
            ASSERT_TRUE(std::ranges::equal(starts(raised, facts()), starts(limits_, facts()), std::less_equal{}));
        }
    }
}

TEST_P(TopicRules, KeepMoreIfFactsAreMissing) {
    for (int round = 0; round < kTopics; ++round) {
        draw();
        std::vector<PartitionFacts> fewer = facts();
        for (PartitionFacts& one : fewer) {
            std::erase_if(one.ages, [this](const OffsetMark&) { return below(2) == 0; });
            std::erase_if(one.sizes, [this](const OffsetMark&) { return below(2) == 0; });
            if (below(4) == 0) one.bytes = 0;
            if (below(4) == 0) one.unread_bytes = 0;
        }
        ASSERT_TRUE(std::ranges::equal(starts(limits_, fewer), starts(limits_, facts()), std::less_equal{})) << round;
    }
}

INSTANTIATE_TEST_SUITE_P(Seeds, TopicRules, sim::seeds(), sim::seed_name);

TEST(TopicRuleSizes, MayBeAsLargeAsTheirType) {
    const std::vector<PartitionFacts> facts{{.stable = 9, .bytes = 900, .sizes = {{5, 400}}}};
    for (const auto limit : {&TopicLimits::partition_bytes, &TopicLimits::topic_bytes, &TopicLimits::max_bytes}) {
        TopicLimits limits;
        limits.*limit = INT64_MAX;
        EXPECT_EQ(choose_offsets(limits, facts).at(0).offset, kKeepAll);
        limits.*limit = 400;
        EXPECT_EQ(choose_offsets(limits, facts).at(0).offset, 5);
    }
}

}  // namespace
}  // namespace millrace::controller::retention
