// SPDX-License-Identifier: Apache-2.0
//
// A controller pauses in the middle of a step, while another one finishes the workflow and the stream changes further.
// The delayed step must do no harm.
#include <gtest/gtest.h>

#include "controller/store/records.h"
#include "controller/testing/cluster.h"
#include "proto/records/copy_calls.pb.h"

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
    // The copy is finished, and has the segment ids of the first epoch of the name's first stream.
    void create_copy() {
        records::CopyRequest request;
        request.set_scope(name_.scope);
        request.set_stream(name_.stream);
        request.set_source("far/x");
        request.set_config(Cluster::config(name_, 1).SerializeAsString());
        request.add_origin()->set_high(1.0);
        request.add_segments()->set_high(1.0);
        request.set_id(cluster_.ask(&service::Service::create_copy, request).id());
        request.set_change(records::CopyRequest::FINISH);
        ASSERT_TRUE(cluster_.ask(&service::Service::change_copy, request).finished());
    }
    void replace_with_copy() {
        delete_stream();
        create_copy();
    }
    void delete_stream() {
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
    std::size_t step_late(const std::function<void()>& meanwhile,
                          const std::function<Task<void>(service::Service&)>& change) {
        workflow::Steps steps{cluster_.node().runtime(), slow_, late_};
        late_.hold = true;
        cluster_.segments.hold = true;
        cluster_.begin(change);
        EXPECT_TRUE(cluster_.run_until([this] { return cluster_.segments.held > 0; }));
        cluster_.begin([&](service::Service&) -> Task<void> { (void)co_await steps.next(name_); });
        EXPECT_TRUE(cluster_.run_until([&] { return late_.held > 0; }));
        cluster_.segments.hold = false;
        cluster_.segments.released.notify_all();
        EXPECT_TRUE(cluster_.settle());
        meanwhile();
        late_.hold = false;
        late_.released.notify_all();
        EXPECT_TRUE(cluster_.run_until([this] { return cluster_.ended(); }));
        return late_.segments.size();
    }

    const StreamName name_{"s", "x"};
    Cluster cluster_;
    segments::FakeSegments late_;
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
    EXPECT_EQ(create_late([this] { replace_with_copy(); }), 1u);
}

TEST_F(SlowController, KeepsTheSegmentsOfACopyWhoseFirstEpochIsUnreadable) {
    const auto replace = [this] {
        replace_with_copy();
        scale_to_next_epoch(1);
        const std::string path = store::epoch_path(name_, 0).node;
        EXPECT_TRUE(run([&] { return cluster_.metadata.set(path, "\xff", metadata::kAnyVersion); }).ok());
    };
    EXPECT_EQ(create_late(replace), 1u);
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
