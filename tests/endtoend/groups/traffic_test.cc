// SPDX-License-Identifier: Apache-2.0
//
// Goal: the bytes that workers fetch do not grow with their number, and the calls of a reader's start do not grow with
// the number of segments. Method: count the stores' replies on a simulated cluster.
#include <gtest/gtest.h>

#include "client/reader/reader_core.h"
#include "client/streams/segment_questions.h"
#include "tests/endtoend/groups/workers_world.h"

namespace millrace::testing {
namespace {

using namespace std::literals;
using wire::FrameType;

struct ReplyCounts {
    void watch(WorkerApp& app) {
        app.reply_faults->lose_if = [this](ByteView frame) {
            ++frames[wire::read_frame_header(frame).type];
            bytes[wire::read_frame_header(frame).type] += frame.size();
            return false;
        };
    }

    std::map<FrameType, std::size_t> frames;
    std::map<FrameType, std::size_t> bytes;
};

// A first backlog gives each worker a range, and the count covers a second one.
double bytes_fetched_by(int workers, int segments, Producer producer) {
    ReplyCounts counts;
    WorkersWorld test{{.on_nodes = true, .is_topic = true, .segments = segments}};
    const std::vector<std::string> keys = WorkersWorld::plain_keys(1'000);
    test.must(test.produce(keys, producer, 4));
    for (int i = 0; i < workers; ++i) test.start_worker().work = workers * 2ms;
    EXPECT_TRUE(test.world.run_until([&] { return std::ranges::all_of(test.workers, &WorkerApp::handled); }, 20s));
    test.world.run_for(1s);
    EXPECT_EQ(test.ranges().record().ranges_size(), workers);
    for (WorkerApp& app : test.workers) counts.watch(app);
    test.must(test.produce(keys, producer, 4));
    test.world.run_for(1s);
    const auto bytes = static_cast<double>(counts.bytes[FrameType::kSegmentRead]);
    for (WorkerApp& app : test.workers) app.work = {};
    EXPECT_EQ(test.finish_and_check(), "");
    return bytes;
}

TEST(Traffic, EightWorkersFetchLittleMoreThanOne) {
    for (const auto& [segments, producer] : {std::pair{1, Producer::kByKey}, std::pair{3, Producer::kAtRandom}}) {
        const double one = bytes_fetched_by(1, segments, producer);
        const double eight = bytes_fetched_by(8, segments, producer);
        std::printf("eight workers fetch %.2f times the bytes of one\n", eight / one);
        EXPECT_GE(eight, one);
        EXPECT_LE(eight, 1.5 * one) << segments;
    }
}

// Each call has a new client, which knows no segment's store.
class WideStreamTraffic : public ::testing::Test {
protected:
    static constexpr std::size_t kNodes = 3;

    WideStreamTraffic() { test_.must(test_.produce(WorkersWorld::plain_keys(300))); }

    template <class Work>
    ReplyCounts count(Work work) {
        ReplyCounts counts;
        WorkerApp& app = apps_.emplace_back(test_.world, test_.cluster, "app" + std::to_string(apps_.size()));
        counts.watch(app);
        work(app.core);
        test_.world.run([&] { return app.core.close(); });
        return counts;
    }

    WorkersWorld test_{{.on_nodes = true, .segments = 60}};
    std::list<WorkerApp> apps_;
};

TEST_F(WideStreamTraffic, AReadersStartAsksEachNodeOnce) {
    const Position tail = test_.must(test_.streams.tail(kFirst));
    for (const ReaderOptions& options :
         std::vector<ReaderOptions>{{}, {.from = ReaderOptions::From::kTail}, {.position = tail}}) {
        ReplyCounts counts = count([&](client::ClientCore& core) {
            const auto reader = test_.must(client::ReaderCore::open(core, kFirst, options));
            test_.world.run_for(1s);
            test_.world.run([&] { return reader->stop(); });
        });
        EXPECT_EQ(counts.frames[FrameType::kSegmentInfos], kNodes);
        EXPECT_EQ(counts.frames[FrameType::kStreamSegmentInfo], 0U);
    }
}

TEST_F(WideStreamTraffic, AGroupsDescriptionAsksEachNodeOnce) {
    std::int64_t written = 0;
    client::SegmentQuestions questions{test_.operator_process.core};
    const Position tail = test_.must(test_.streams.tail(kFirst));
    for (const auto& [segment, length] : tail.offsets) {
        EXPECT_EQ(test_.must(questions.info(kFirst, segment)).write_offset, length);
        written += length;
    }
    ReplyCounts counts = count([&](client::ClientCore& core) {
        client::group::GroupAdmin groups{core};
        EXPECT_EQ(test_.must(groups.describe(kGroup)).unread_bytes, written);
    });
    EXPECT_EQ(counts.frames[FrameType::kSegmentInfos], kNodes);
    // The group's own stream.
    EXPECT_LE(counts.frames[FrameType::kStreamSegmentInfo], 2U);
}

}  // namespace
}  // namespace millrace::testing
