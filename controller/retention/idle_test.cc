// SPDX-License-Identifier: Apache-2.0
//
// Goal: idle streams cost no requests, and a lost report or a change of unknown fate never hides work.
// Method: one controller with a change log and scripted load reports, on stores that count their calls.
#include <gtest/gtest.h>

#include "controller/retention/retention.h"
#include "controller/testing/retention_rounds.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller {
namespace {

using namespace std::chrono_literals;

class IdleStreams : public RetentionRounds {
protected:
    ~IdleStreams() override {
        cluster_.world().run([this]() -> Task<void> {
            co_await retention_.close();
            co_await engine_.close();
        });
    }

    void report(std::optional<StreamName> grown = {}) {
        cluster::LoadReport report{.containers = {ContainerId{0}}, .streams = {}, .sequence = ++sequence_};
        if (grown) report.streams[*grown].segments.push_back({SegmentId{0}, 1, 1});
        retention_.report(report);
    }
    void rounds(int count, std::chrono::minutes apart = 1min) {
        for (; count > 0; --count) {
            cluster_.world().run_for(apart);
            report();
            cluster_.world().run([this] { return retention_.round(); });
            ASSERT_TRUE(cluster_.settle());
        }
    }
    std::int64_t gone_after_a_lost_report() {
        create(config(name_, 1, pb::RetentionPolicy::TIME, 1000));
        rounds(4);
        write(name_, 0, 100);
        ++sequence_;
        rounds(3);
        return segment(name_, 0).start;
    }
    // The write comes long before the next cut is due.
    std::int64_t gone_after_an_early_write() {
        create(config(name_, 1, pb::RetentionPolicy::TIME, std::chrono::milliseconds{640min}.count()));
        rounds(1);
        write(name_, 0, 100);
        report(name_);
        rounds(15);
        rounds(2, 320min);
        return segment(name_, 0).start;
    }

    const StreamName name_{"s", "idle"};
    const Runtime runtime_ = cluster_.node().runtime();
    store::ChangeLog log_{cluster_.metadata};
    store::OwnChanges changes_{runtime_.clock, log_};
    store::StreamStore store_{log_, runtime_.clock};
    workflow::Engine engine_{runtime_, store_, cluster_.segments};
    retention::Retention retention_{runtime_, store_, cluster_.segments, engine_, workflow::Share::everything(),
                                    changes_, 1};
    std::uint64_t sequence_ = 7;
};

TEST_F(IdleStreams, AreCheckedOnceADay) {
    constexpr std::uint64_t kStreams = 20;
    for (std::uint64_t i = 0; i < kStreams; ++i) {
        const auto type = i % 2 == 0 ? pb::RetentionPolicy::TIME : pb::RetentionPolicy::SIZE;
        const StreamName name{"s", "x" + std::to_string(i)};
        create(config(name, 1, type, i % 4 < 2 ? 1000 : 0, 2000));
        write(name, 0, 500);
    }
    rounds(6);
    const retention::RetentionMetrics metrics;
    const std::uint64_t before = metrics.checks.value();
    rounds(23, 60min);
    EXPECT_EQ(metrics.checks.value(), before);
    rounds(2, 60min);
    EXPECT_EQ(metrics.checks.value(), before + kStreams);
    EXPECT_EQ(metrics.streams.value(), kStreams);
}

TEST_F(IdleStreams, LeaveNoBucketBehind) {
    const StreamName other{"s", "other"};
    for (const StreamName& name : {name_, other}) create(config(name, 1, pb::RetentionPolicy::SIZE, 10));
    ASSERT_EQ(cluster_.seal(name_), pb::UpdateStreamStatus::SUCCESS);
    ASSERT_EQ(cluster_.remove(name_), pb::DeleteStreamStatus::SUCCESS);
    EXPECT_EQ(cluster_.metadata.peek(store::retention_path(name_).bucket), nullptr);
    ASSERT_EQ(cluster_.update(Cluster::config(other, 1)), pb::UpdateStreamStatus::SUCCESS);
    rounds(1);
    EXPECT_EQ(cluster_.metadata.peek(store::retention_path(other).bucket), nullptr);
}

TEST_F(IdleStreams, ALostReportHidesNoEvents) { EXPECT_EQ(gone_after_a_lost_report(), 100); }

TEST_F(IdleStreams, AnIgnoredGapWould) {
    const sim::ScopedMutant mutant{"retention.ignore_lost_reports"};
    EXPECT_EQ(gone_after_a_lost_report(), 0);
}

TEST_F(IdleStreams, TheLastEventsGetACut) { EXPECT_EQ(gone_after_an_early_write(), 100); }

TEST_F(IdleStreams, AForgottenTailWouldKeepThem) {
    const sim::ScopedMutant mutant{"retention.forget_tail"};
    EXPECT_EQ(gone_after_an_early_write(), 0);
}

TEST_F(IdleStreams, TheChangeLogNamesWritesOfUnknownFateAndAdmitsWhatItForgot) {
    const auto poll = [this] { return cluster_.world().run([this] { return changes_.poll(); }); };
    const auto create_node = [this](std::string path) {
        return cluster_.world().run([&] { return log_.create(path, ""); }).ok();
    };
    using Paths = std::vector<std::string>;
    EXPECT_EQ(poll(), std::nullopt);
    EXPECT_TRUE(create_node("/a"));
    EXPECT_EQ(poll(), Paths{"/a"});
    EXPECT_FALSE(create_node("/a"));
    EXPECT_EQ(poll(), Paths{});

    cluster_.count_effects(Cluster::Fault{.done = true, .dies = false});
    EXPECT_FALSE(create_node("/b"));
    EXPECT_EQ(poll(), Paths{"/b"});
    {
        const sim::ScopedMutant mutant{"changes.omit_pending"};
        EXPECT_EQ(poll(), Paths{});
    }

    std::string parent;
    for (int depth = 0; depth < 7; ++depth) ASSERT_TRUE(create_node(parent += "/" + std::string(1000, 'p')));
    for (std::size_t i = 0; i * parent.size() <= store::ChangeLog::kBytesMax; ++i)
        ASSERT_TRUE(create_node(parent + "/" + std::to_string(i)));
    EXPECT_EQ(poll(), std::nullopt);
}

}  // namespace
}  // namespace millrace::controller
