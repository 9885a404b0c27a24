// SPDX-License-Identifier: Apache-2.0
//
// Goal: a fault at any moment of a topic's change leaves the old topic or the new one, and a repeat finishes the
// change. Method: a seed picks calls, and for each the effect that is lost or unanswered and whether the controller
// dies. Its successor may die too. After each fault, and after the repeat, the test compares the topic and its stores
// with a model. A cache that trusts the version of the topics must agree as well.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "controller/testing/audit.h"
#include "controller/testing/topics.h"
#include "tests/sim/seeded_test.h"

namespace millrace::controller {
namespace {

class TopicFaults : public sim::SeededTest {
protected:
    using Call = Task<Result<records::Topic>> (service::Service::*)(records::TopicRequest);
    struct State {
        int partitions = 0;  // 0: no topic
        TopicSettings settings{};
        std::int64_t start = 0;  // of partition 0
        bool operator==(const State&) const = default;
    };

    std::uint64_t below(std::uint64_t count) { return cluster_.world().random().next() % count; }
    Cluster::Fault fault() { return {below(12), below(2) == 0, below(3) != 0}; }

    TopicSettings some_settings() {
        return {{"cleanup.policy", below(2) == 0 ? "delete" : "compact,delete"},
                {"retention.ms", below(2) == 0 ? "-1" : std::to_string(below(9000))}};
    }

    State observe() {
        EXPECT_THAT(audit(cluster_), testing::IsEmpty());
        const auto topic = cluster_.call(&service::Service::describe_topic, topic_request("a_b"));
        const std::uint64_t version = cluster_.ask(&service::Service::topics_version, {}).version();
        const std::string text = topic ? topic->DebugString() : "";
        EXPECT_TRUE(version != cached_version_ || text == cached_) << "a cache would keep " << cached_;
        cached_version_ = version;
        cached_ = text;
        EXPECT_EQ(topic.ok(), cluster_.record(name_).has_value());
        if (!topic) return {};
        EXPECT_FALSE(topic->sealed());
        EXPECT_EQ(wrong_partitions(cluster_, name_), 0);
        return {topic->partitions_size(), settings_in(*topic), cluster_.head(name_).begin()->second};
    }

    void run(Call call, const records::TopicRequest& request, const State& wanted) {
        cluster_.count_effects(fault());
        bool succeeded = false;
        cluster_.begin(
            [&](service::Service& service) -> Task<void> { succeeded = (co_await (service.*call)(request)).ok(); });
        ASSERT_TRUE(cluster_.run_until([this] { return cluster_.ended() || cluster_.crashed(); }));
        while (cluster_.crashed()) {
            cluster_.restart(below(2) == 0 ? std::optional{fault()} : std::nullopt);
            ASSERT_TRUE(cluster_.run_until([this] { return cluster_.at_rest() || cluster_.crashed(); }));
        }
        cluster_.count_effects();
        ASSERT_TRUE(cluster_.settle());
        const State between = observe();
        ASSERT_TRUE(between == wanted || (between == model_ && !succeeded));
        const bool is_gone = wanted.partitions == 0 && between == wanted;
        EXPECT_EQ(cluster_.call(call, request).ok(), !is_gone);
        ASSERT_TRUE(observe() == wanted);
        model_ = wanted;
    }

    void step() {
        State wanted = model_;
        const std::uint64_t kind = below(3);
        if (model_.partitions == 0) {
            wanted = {1 + static_cast<int>(below(5)), some_settings()};
            records::TopicRequest request = topic_request("a_b", wanted.settings, wanted.partitions);
            request.set_request(1 + below(1'000'000'000));
            run(&service::Service::create_topic, request, wanted);
        } else if (kind == 0) {
            wanted.settings = some_settings();
            run(&service::Service::change_topic, topic_request("a_b", wanted.settings), wanted);
        } else if (kind == 1) {
            for (auto& [name, segment] : cluster_.segments.segments) segment.length += 100;
            wanted.start += 50;
            records::TopicRequest request = topic_request("a_b");
            request.add_positions()->set_position(wanted.start);
            run(&service::Service::truncate_topic, request, wanted);
        } else {
            run(&service::Service::delete_topic, topic_request("a_b"), {});
        }
    }

    const StreamName name_{"s", "a.b"};
    Cluster cluster_{seed()};
    State model_;
    std::uint64_t cached_version_ = 0;
    std::string cached_;
};

TEST_P(TopicFaults, LeaveTheOldTopicOrTheNewOne) {
    cluster_.make_scope("s");
    for (int i = 0; i < 30 && !HasFailure(); ++i) step();
}

INSTANTIATE_TEST_SUITE_P(Seeds, TopicFaults, sim::seeds());

}  // namespace
}  // namespace millrace::controller
