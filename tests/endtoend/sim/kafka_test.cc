// SPDX-License-Identifier: Apache-2.0
//
// Goal: whatever happens to a cluster, a topic keeps each acknowledged record once, in order and at one offset, and its
// groups keep their commits and their members. Method: KafkaWorkload, by seed.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>

#include "common/sim/probes.h"
#include "common/telemetry/log.h"
#include "tests/endtoend/sim/kafka_workload.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

const bool kLogsOnlyInReplays = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

class SimKafka : public sim::SeededTest {};

TEST_P(SimKafka, KeepsRecordsOffsetsAndGroups) {
    KafkaWorkload workload{seed()};
    EXPECT_EQ(workload.run(), "");
    for (const char* line : {"process is dead", "the storage is away"}) expect_error_lines(line);
    if (workload.disks_fail()) expect_error_lines("i/o error");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimKafka, sim::seeds(10), sim::seed_name);

TEST(SimKafkaRun, EndsOnTheSameDigestForTheSameSeed) {
    for (const std::uint64_t seed : {2, 3}) {
        KafkaWorkload first{seed};
        KafkaWorkload second{seed};
        EXPECT_EQ(first.run(), second.run());
        EXPECT_EQ(first.digest(), second.digest()) << "seed " << seed;
    }
}

TEST(SimKafkaRun, ReachesRetriesFencesAndFailovers) {
    std::vector<std::string> missing{"cluster.node_evicted",
                                     "endtoend.batch_followed_a_refused_one",
                                     "endtoend.batch_has_unknown_outcome",
                                     "endtoend.clock_years_ahead",
                                     "endtoend.commit_was_fenced",
                                     "endtoend.consumer_was_out_of_range",
                                     "endtoend.group_never_rebalanced",
                                     "endtoend.producer_hung_up",
                                     "endtoend.records_deleted",
                                     "sim.node.paused",
                                     "storage.call_failed",
                                     "topics.loads_frames"};
    for (std::uint64_t seed = 1; seed <= 100 && !missing.empty(); ++seed) {
        EXPECT_EQ(KafkaWorkload{seed}.run(), "") << "seed " << seed;
        std::erase_if(missing, [](const std::string& probe) { return sim::probe_count(probe.c_str()) > 0; });
    }
    EXPECT_EQ(missing, std::vector<std::string>{});
}

// Whether a node that has lost its partition, and cannot learn that, tells a consumer that no record exists.
bool replaced_owner_reports_its_end() {
    using namespace std::chrono_literals;
    using namespace kafka;
    sim::World world{1};
    SimNodes nodes{world, {.containers = 1, .log = cluster::LogKind::kBuiltIn, .serves_kafka = true}};
    const Runtime runtime = world.add_node("client").runtime();
    const auto call = [&]<class Reply>(std::uint32_t node, const auto& request, Reply) {
        return world.run([&]() -> Task<Result<Reply>> {
            const Endpoint address{nodes.machine(node).name(), SimNodes::kKafkaPort};
            const auto client = (co_await KafkaCaller::Client::connect(runtime, address)).value();
            Result<Reply> reply = co_await client->template call<Reply>(request);
            co_await client->close();
            co_return reply;
        });
    };
    const auto finds_nothing = [&](std::uint32_t node) {
        const auto reply = call(node, kafka::testing::fetch_request("t", 0, 0), FetchResponse{});
        return reply && reply->responses.at(0).partitions.at(0).high_watermark == 0;
    };
    const auto owner = [&] {
        const cluster::Member* const server = nodes.state().server(ContainerId{0});
        return server != nullptr ? server->id : cluster::kNoNode;
    };
    nodes.start();
    world.run_for(20s);
    const cluster::NodeId first = owner();
    EXPECT_EQ(call(first, CreateTopicsRequest{{{"t", 1, 3}}}, CreateTopicsResponse{}).value().topics.at(0).error_code,
              Code::kNone);
    EXPECT_TRUE(finds_nothing(first));

    nodes.cut_from_zookeeper(first, 1min);
    for (const std::uint32_t other : {first % 3 + 1, (first + 1) % 3 + 1})
        world.network().partition(nodes.machine(first).name(), nodes.machine(other).name());
    EXPECT_TRUE(world.run_until([&] { return owner() != first && owner() != cluster::kNoNode; }, 1min));
    const auto written =
        call(owner(), kafka::testing::produce_request("t", 0, kafka::testing::batch_of({"a"})), ProduceResponse{});
    EXPECT_EQ(written.value().responses.at(0).partition_responses.at(0).base_offset, 0);
    const bool reports_its_end = finds_nothing(first);
    world.heal();
    nodes.stop();
    return reports_its_end;
}

TEST(KafkaFailover, AnEmptyFetchNeedsAProofOfOwnership) {
    EXPECT_FALSE(replaced_owner_reports_its_end());
    const sim::ScopedMutant mutant{"kafka.empty_fetch_without_proof"};
    EXPECT_TRUE(replaced_owner_reports_its_end());
}

// No planted mistake needs these rules, because another rule sees it first.
class KafkaCheckers : public ::testing::Test {
protected:
    void expect_violation(const char* text) { EXPECT_THAT(violations_.text(), ::testing::HasSubstr(text)); }

    sim::World world_{1};
    Violations violations_{world_.clock()};
    TopicChecker topic_{violations_, 1};
    GroupChecker group_{violations_, world_.clock(), 1};
    const std::string first_ = topic_.next_value("w");
    const std::string second_ = topic_.next_value("w");
};

TEST_F(KafkaCheckers, NoticeDoubledChangedAndReplacedRecords) {
    topic_.saw_record("r", 0, 0, first_);
    topic_.saw_record("r", 0, 1, first_);
    expect_violation("w 1 has two offsets");
    topic_.saw_record("r", 0, 0, second_);
    expect_violation("names two records");
    topic_.saw_record("r", 0, 2, second_ + "x");
    expect_violation("nobody wrote");
}

TEST_F(KafkaCheckers, AllowASkipOnlyInTheEmptyGapOfAnAcceptedLoss) {
    constexpr std::int64_t kFar = std::int64_t{1} << 40;
    topic_.saw_record("r", 0, 0, first_);
    topic_.saw_skip("r", 0, 2, kFar);
    expect_violation("skipped offset 2 of");
    sim::count_probe("ledger.loss_accepted");
    topic_.saw_skip("r", 0, 3, 1000);
    expect_violation("skipped offset 3 of");
    topic_.saw_skip("r", 0, 0, kFar);
    expect_violation("skipped offset 0 of");
    const std::string before = violations_.text();
    topic_.saw_skip("r", 0, 1, kFar);
    EXPECT_EQ(violations_.text(), before);
    topic_.saw_skip("r", 0, 4, 2 * kFar);
    expect_violation("skipped offset 4 of");
    topic_.saw_record("r", 0, 1, second_);
    expect_violation("skipped offset 1 of");
}

TEST_F(KafkaCheckers, AllowNoNarrowSkipBeforeTheFirstKnownRecord) {
    constexpr std::int64_t kFar = std::int64_t{1} << 40;
    sim::count_probe("ledger.loss_accepted");
    topic_.saw_skip("r", 0, kFar, kFar + 5);
    expect_violation("a fetch skipped");
}

TEST_F(KafkaCheckers, NoticeReorderedAndLostRecords) {
    topic_.saw_record("r", 0, 0, second_);
    topic_.saw_record("r", 0, 1, first_);
    topic_.next_value("w");
    topic_.check_order_and_losses();
    expect_violation("w 1 is out of order");
    expect_violation("w 3 is lost");
}

TEST_F(KafkaCheckers, AllowOutOfRangeOnlyForDeletedRecords) {
    topic_.will_delete_before(0, 5);
    topic_.saw_out_of_range("r", 0, 4);
    EXPECT_TRUE(violations_.empty());
    topic_.saw_out_of_range("r", 0, 5);
    expect_violation("OFFSET_OUT_OF_RANGE");
}

TEST_F(KafkaCheckers, AllowALateCommitOnlyWithinItsGeneration) {
    const std::string late = std::to_string(group_.will_commit(0, 10, 1));
    group_.saw_acknowledged("m", group_.will_commit(0, 20, 1));
    group_.saw_offset("m", 0, group_.known(), 10, late);
    EXPECT_TRUE(violations_.empty());
    const std::string fenced = std::to_string(group_.will_commit(0, 30, 1));
    group_.saw_acknowledged("m", group_.will_commit(0, 40, 2));
    group_.saw_offset("m", 0, group_.known(), 30, fenced);
    expect_violation("commit 4 is lost");
}

// Whether one of 200 seeds reports a violation.
bool seeds_catch(const char* mistake, std::uint64_t first = 1) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = first; seed < first + 200; ++seed) {
        const std::string violations = KafkaWorkload{seed}.run();
        if (violations.empty()) continue;
        std::fprintf(stderr, "seed %s: %.200s\n", std::to_string(seed).c_str(), violations.c_str());
        return true;
    }
    return false;
}

TEST(SimKafkaMutants, AcknowledgingBeforeTheSync) { EXPECT_TRUE(seeds_catch("kafka.acknowledge_before_sync")); }
// Fewer than one seed in a hundred shows this mistake, so the search begins near one that does.
TEST(SimKafkaMutants, AnEndOffsetWithoutProof) { EXPECT_TRUE(seeds_catch("topics.offsets_without_proof", 601)); }
TEST(SimKafkaMutants, ADuplicateBeforeItsOriginal) { EXPECT_TRUE(seeds_catch("topics.duplicate_does_not_wait")); }
TEST(SimKafkaMutants, ACommittedOffsetWithoutProof) { EXPECT_TRUE(seeds_catch("groups.answer_without_proof")); }
TEST(SimKafkaMutants, ACommitInMemoryOnly) { EXPECT_TRUE(seeds_catch("groups.commit_not_stored")); }
TEST(SimKafkaMutants, SessionsThatEndWithAFailover) { EXPECT_TRUE(seeds_catch("groups.sessions_not_renewed")); }

}  // namespace
}  // namespace millrace::testing
