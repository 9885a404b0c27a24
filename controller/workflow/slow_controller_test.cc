// SPDX-License-Identifier: Apache-2.0
//
// A controller pauses in the middle of a step, while another one finishes the workflow and the stream changes further.
// The delayed step must do no harm.
#include <gtest/gtest.h>

#include "common/telemetry/log.h"
#include "controller/store/records.h"
#include "controller/testing/cluster.h"

namespace millrace::controller {
namespace {

class SlowController : public ::testing::Test {
protected:
    SlowController() { cluster_.make_scope(name_.scope); }

    template <class F>
    auto run(F call) {
        return cluster_.world().run(std::move(call));
    }
    void scale_to_next_epoch(std::int32_t number) {
        pb::ScaleRequest request;
        *request.mutable_streaminfo() = Cluster::info(name_);
        request.add_sealedsegments(cluster_.record(name_)->current().segments(0).number());
        request.add_newkeyranges()->set_end(1.0);
        ASSERT_EQ(cluster_.ask(&service::Service::scale, request).status(), pb::ScaleResponse::STARTED);
        ASSERT_TRUE(cluster_.settle());
        ASSERT_TRUE(cluster_.segments.segments.contains(segment_name(name_, SegmentId::of(number, StreamEpoch{1}))));
    }
    void create_copy() {
        ASSERT_TRUE(
            run([this] { return slow_.create_copy(name_, original_, store::to_epoch(original_.current())); }).ok());
    }
    void delete_stream() {
        original_ = *cluster_.record(name_);
        ASSERT_EQ(cluster_.ask(&service::Service::seal_stream, Cluster::info(name_)).status(),
                  pb::UpdateStreamStatus::SUCCESS);
        ASSERT_EQ(cluster_.ask(&service::Service::delete_stream, Cluster::info(name_)).status(),
                  pb::DeleteStreamStatus::SUCCESS);
    }
    void delete_and_create_again() {
        delete_stream();
        ASSERT_EQ(cluster_.create(name_, 1), pb::CreateStreamStatus::SUCCESS);
    }
    // Both controllers begin to create the stream's segment. The slow one's call arrives only after `meanwhile`.
    // Returns how many segments the slow one leaves behind.
    std::size_t create_late(const std::function<void()>& meanwhile) {
        return step_late(meanwhile, [this](service::Service& service) -> Task<void> {
            EXPECT_TRUE((co_await service.create_stream(Cluster::config(name_, 1))).ok());
        });
    }
    // Likewise for a deletion. Returns whether the slow one reports harm.
    bool delete_late(const std::function<void()>& meanwhile) {
        cluster_.create(name_, 1);
        original_ = *cluster_.record(name_);
        cluster_.ask(&service::Service::seal_stream, Cluster::info(name_));
        bool reports = false;
        log_line::set_log_observer([&reports](log_line::Level, std::string_view line) {
            reports = reports || line.find("a delayed deletion") != std::string_view::npos;
        });
        step_late(meanwhile, [this](service::Service& service) -> Task<void> {
            EXPECT_TRUE((co_await service.delete_stream(Cluster::info(name_))).ok());
        });
        log_line::set_log_observer({});
        return reports;
    }
    std::size_t step_late(const std::function<void()>& meanwhile,
                          const std::function<Task<void>(service::Service&)>& change) {
        segments::FakeSegments late;
        workflow::Steps steps{cluster_.node().runtime(), slow_, late};
        late.hold = cluster_.segments.hold = true;
        cluster_.begin(change);
        EXPECT_TRUE(cluster_.run_until([this] { return cluster_.segments.held > 0; }));
        cluster_.begin([&](service::Service&) -> Task<void> { (void)co_await steps.next(name_); });
        EXPECT_TRUE(cluster_.run_until([&] { return late.held > 0; }));
        cluster_.segments.hold = false;
        cluster_.segments.released.notify_all();
        EXPECT_TRUE(cluster_.settle());
        meanwhile();
        late.hold = false;
        late.released.notify_all();
        EXPECT_TRUE(cluster_.run_until([this] { return cluster_.ended(); }));
        return late.segments.size();
    }

    const StreamName name_{"s", "x"};
    records::StreamRecord original_;  // of the deleted stream
    Cluster cluster_;
    store::StreamStore slow_{cluster_.metadata, cluster_.world().clock()};
};

TEST_F(SlowController, DoesNotTakeANewStreamForTheDeletedOne) {
    cluster_.create(name_, 1);
    scale_to_next_epoch(1);
    const store::StoredStream old = run([this] { return slow_.load(name_); }).value();
    delete_and_create_again();
    scale_to_next_epoch(3);
    ASSERT_EQ(run([this] { return slow_.load(name_); })->version, old.version);

    const auto is_refused = [](const Result<void>& result) {
        return !result && result.error().is(ErrorCode::kVersionMismatch);
    };
    EXPECT_TRUE(
        is_refused(run([&] { return slow_.update(name_, old, old.record, store::StreamStore::Intent::kAsItIs); })));
    EXPECT_TRUE(is_refused(run([&] { return slow_.advance_epoch(name_, old, old.record); })));
    EXPECT_TRUE(is_refused(run([&] { return slow_.remove_history(name_, old.created); })));
    EXPECT_TRUE(is_refused(run([&] { return slow_.remove(name_, old); })));
    EXPECT_FALSE(run([&] { return slow_.epoch(name_, std::make_shared<store::StoredStream>(old), 0); }).ok());
}

TEST_F(SlowController, KeepsSegmentsThatTheStreamStillHas) {
    EXPECT_EQ(create_late([this] { scale_to_next_epoch(1); }), 1u);
}

TEST_F(SlowController, DeletesWhatItMadeForADeletedStream) {
    EXPECT_EQ(create_late([this] { delete_and_create_again(); }), 0u);
}

TEST_F(SlowController, KeepsTheSegmentsOfACopyWithTheSameName) {
    const auto replace = [this] {
        delete_stream();
        create_copy();
    };
    EXPECT_EQ(create_late(replace), 1u);
}

TEST_F(SlowController, ReportsALateDeletionBesideACopy) {
    EXPECT_TRUE(delete_late([this] { create_copy(); }));
}

TEST_F(SlowController, ReportsNoLateDeletionBesideANewStream) {
    EXPECT_FALSE(delete_late([this] { cluster_.create(name_, 1); }));
}

TEST_F(SlowController, DeletesWhatItMadeBehindATruncation) {
    const auto truncate = [this] {
        scale_to_next_epoch(1);
        EXPECT_EQ(cluster_.truncate(name_, {{SegmentId::of(1, StreamEpoch{1}).value, 0}}),
                  pb::UpdateStreamStatus::SUCCESS);
    };
    EXPECT_EQ(create_late(truncate), 0u);
}

}  // namespace
}  // namespace millrace::controller
