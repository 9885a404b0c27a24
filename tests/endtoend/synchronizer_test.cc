// SPDX-License-Identifier: Apache-2.0
#include <future>
#include <set>

#include "tests/endtoend/one_stream.h"
#include "tests/endtoend/shared_counter.h"

namespace millrace {
namespace {

class Synchronizers : public testing::OneStream {
protected:
    using Counter = testing::SharedCounter;

    Counter mine_;
    Counter theirs_;
    std::unique_ptr<StateSynchronizer> me_ = client_->create_synchronizer(stream_, mine_).value();
    std::unique_ptr<StateSynchronizer> them_ = client_->create_synchronizer(stream_, theirs_).value();
};

TEST_F(Synchronizers, ConcurrentUpdatesDrawDistinctNumbersAcrossCompactions) {
    const auto draw = [this] {
        Counter counter;
        counter.value = 1000;  // the stored state overrides this value
        const auto synchronizer = client_->create_synchronizer(stream_, counter).value();
        std::set<std::int64_t> numbers;
        for (int i = 1; i <= 30; ++i) {
            EXPECT_TRUE(*synchronizer->update(Counter::increment));
            numbers.insert(counter.value);
            if (i % 7 == 0) synchronizer->compact().value();
        }
        return numbers;
    };
    auto other = std::async(std::launch::async, draw);
    std::set<std::int64_t> numbers = draw();
    numbers.merge(other.get());
    EXPECT_EQ(numbers.size(), 60U);
    EXPECT_GT(streams().describe(stream_)->segments[0].start_offset, me_->revision());
    EXPECT_TRUE(*me_->fetch());
    EXPECT_EQ(mine_.value, 60);
}

TEST_F(Synchronizers, AStaleStateNeverDecides) {
    const auto take_one = [this] { return std::vector<std::string>(mine_.value > 0 ? 1 : 0, Counter::encode(-1)); };
    ASSERT_TRUE(them_->update_unconditionally({Counter::encode(3), Counter::encode(-1)}));
    EXPECT_TRUE(*me_->update(take_one));
    ASSERT_TRUE(them_->update_unconditionally({Counter::encode(-1)}));
    EXPECT_FALSE(*me_->update(take_one));
    EXPECT_EQ(mine_.value, 0);
}

TEST_F(Synchronizers, WaitForAChangeAcrossARestart) {
    EXPECT_FALSE(*me_->wait_for_change(std::chrono::milliseconds{1}));
    auto changed =
        std::async(std::launch::async, [this] { return *me_->wait_for_change(std::chrono::milliseconds::max()); });
    cluster_.stop();
    cluster_.start();
    them_->update(Counter::increment).value();
    EXPECT_TRUE(changed.get());
    EXPECT_EQ(mine_.value, 1);
    EXPECT_EQ(me_->revision(), them_->revision());
}

TEST_F(Synchronizers, KeepTheirStreamFromBecomingATopic) {
    for (int step = 0; step < 3; ++step) {
        EXPECT_TRUE(fails(streams().set_partitions(stream_, 1), ErrorCode::kFailedPrecondition)) << step;
        if (step == 1) me_->compact().value();
        EXPECT_TRUE(*me_->update(Counter::increment));
        if (step == 1) me_->compact().value();
    }
    // Ordinary events may begin like a snapshot.
    recreate();
    const auto writer = client_->create_writer(stream_).value();
    for (int i = 0; i < 2; ++i) ASSERT_TRUE(writer->write("key", std::string{"\0\0\0\1event", 9}));
    ASSERT_TRUE(writer->flush());
    EXPECT_TRUE(streams().set_partitions(stream_, 1).ok());
    EXPECT_TRUE(fails(client_->create_synchronizer(stream_, mine_), ErrorCode::kFailedPrecondition));
}

TEST_F(Synchronizers, Failures) {
    EXPECT_TRUE(fails(them_->update_unconditionally({std::string(8 << 20, 'x')}), ErrorCode::kTooLarge));
    ASSERT_TRUE(them_->update_unconditionally({"short"}));
    EXPECT_TRUE(fails(me_->fetch(), ErrorCode::kCorrupt));
    EXPECT_TRUE(fails(me_->compact(), ErrorCode::kCorrupt));
    recreate({.retention = {RetentionPolicy::By::kBytes, 100, 0}});
    EXPECT_TRUE(fails(them_->fetch(), ErrorCode::kNotFound));
    EXPECT_TRUE(fails(client_->create_synchronizer(stream_, mine_), ErrorCode::kFailedPrecondition));
}

}  // namespace
}  // namespace millrace
