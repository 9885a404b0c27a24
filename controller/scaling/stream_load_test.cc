// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/stream_load.h"

#include <gtest/gtest.h>

#include "controller/store/records.h"

namespace millrace::controller::scaling {
namespace {

TEST(StreamLoad, AChangeThatIsReportedDuringAReadCausesAnotherRead) {
    records::StreamRecord record;
    record.set_state(records::StreamRecord::ACTIVE);
    record.mutable_current()->set_full(true);
    cluster::LoadReport::Stream change;
    change.reshaped = true;

    StreamLoad load;
    load.begin_read();
    load.add(change);
    load.follow({"s", "t"}, record, {}, 1, 0);
    EXPECT_TRUE(load.is_stale());

    load.begin_read();
    load.follow({"s", "t"}, record, {}, 1, 0);
    EXPECT_FALSE(load.is_stale());
}

class TransactionLoad : public ::testing::Test {
protected:
    void follow(const stream::Epoch& epoch) {
        records::StreamRecord record;
        record.set_state(records::StreamRecord::ACTIVE);
        record.mutable_config()->set_scale_type(2);  // events per second
        record.mutable_config()->set_target_rate(100);
        record.mutable_config()->set_min_segments(1);
        *record.mutable_current() = store::to_record(epoch, {});
        load.follow({"s", "t"}, record, {}, 1, now_ms);
    }
    // Returns the first plan within a minute in which segment 0 of epoch 0 gets this rate.
    std::optional<Plan> run(std::uint64_t events) {
        for (int second = 0; second < 60; ++second) {
            load.add({false, {{SegmentId{}, events, events}}});
            if (auto plan = load.end_round(std::vector{1.0}, now_ms += 1000, 10)) return plan;
        }
        return std::nullopt;
    }

    StreamLoad load;
    std::int64_t now_ms = 0;
    stream::Epoch first = stream::first_epoch(1, 0, 0);
};

TEST_F(TransactionLoad, ALongTransactionDoesNotUndoTheSplitThatItCaused) {
    follow(first);
    const std::optional<Plan> split = run(400);
    ASSERT_TRUE(split);
    follow(std::get<stream::ScalePlan>(stream::plan_scale(first, split->request, 1, 0, 0)).next);
    EXPECT_FALSE(run(400));
    EXPECT_NEAR(load.highest_load(), Planner::kSplitTo, 0.1);
    const std::optional<Plan> merge = run(1);
    EXPECT_TRUE(merge && merge->merges == 1);
}

TEST_F(TransactionLoad, CountsForTheSegmentThatARollHasBroughtBack) {
    follow(first);
    stream::Epoch rolled = first;
    rolled.epoch = StreamEpoch{2};
    rolled.segments[0].id = SegmentId::of(0, rolled.epoch);
    follow(rolled);
    const std::optional<Plan> split = run(400);
    ASSERT_TRUE(split);
    EXPECT_EQ(split->request.sealed, std::vector{rolled.segments[0].id});
}

}  // namespace
}  // namespace millrace::controller::scaling
