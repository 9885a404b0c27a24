// SPDX-License-Identifier: Apache-2.0
//
// Retention of streams with a subscriber: a reader group whose unread events must be kept.
#include <gtest/gtest.h>

#include "controller/testing/audit.h"
#include "controller/testing/retention_rounds.h"

namespace millrace::controller {
namespace {

using namespace std::chrono_literals;
using service::Service;

const std::string kFirstId = "0123abcd-0000-4000-8000-000000000001";

class Subscribed : public RetentionRounds {
protected:
    const StreamName read_{"s", "read"};

    static pb::ReaderGroupConfiguration group(std::vector<pb::StreamCut> from, int retention_type = 2) {
        pb::ReaderGroupConfiguration config = Cluster::group_config("g", from);
        config.set_readergroupid(kFirstId);
        config.set_generation(0);
        config.set_retentiontype(retention_type);
        return config;
    }
    void subscribe(const pb::ReaderGroupConfiguration& config) {
        ASSERT_EQ(cluster_.ask(&Service::create_reader_group, config).status(), pb::CreateReaderGroupResponse::SUCCESS);
    }
    void update(pb::ReaderGroupConfiguration config, std::int64_t generation) {
        config.set_generation(generation);
        ASSERT_EQ(cluster_.ask(&Service::update_reader_group, config).status(), pb::UpdateReaderGroupResponse::SUCCESS);
    }
    void unsubscribe() {
        ASSERT_EQ(cluster_.ask(&Service::delete_reader_group, Cluster::group_info("g", kFirstId)).status(),
                  pb::DeleteReaderGroupStatus::SUCCESS);
    }
    pb::UpdateSubscriberStatus::Status has_read(const Cluster::Offsets& until, std::int64_t generation = 0) {
        pb::SubscriberStreamCut request;
        request.set_subscriber("s/g");
        request.set_readergroupid(kFirstId);
        request.set_generation(generation);
        *request.mutable_streamcut() = Cluster::cut(read_, until);
        return cluster_.ask(&Service::update_subscriber_stream_cut, request).status();
    }
    // Writes 100 bytes and runs a round, `times` times.
    void write_and_look(int times, const StreamName& name, std::int64_t to = 0) {
        for (int i = 0; i < times; ++i) {
            write(name, to, 100);
            round();
        }
    }
    std::int64_t begin(std::int64_t number = 0) { return segment(read_, number).start; }
};

TEST_F(Subscribed, EventsStayUntilTheyWereRead) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    subscribe(group({Cluster::cut(read_, {})}));
    const LoggedLines logged{"a reader group has not read them"};
    write_and_look(10, read_);
    EXPECT_EQ(begin(), 0);
    EXPECT_EQ(logged.lines.size(), 1u);
    EXPECT_EQ(retention::RetentionMetrics{}.kept_for_readers.value(), 1.0);
    cluster_.restart();
    write_and_look(10, read_);
    EXPECT_EQ(begin(), 0);

    EXPECT_EQ(has_read({{0, 450}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(begin(), 400) << "the fake store cannot show that an event begins at 450";
    cluster_.restart();
    round();
    EXPECT_EQ(begin(), 400);
    EXPECT_EQ(has_read({{0, 2000}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(begin(), 1900) << "what the policy keeps stays";
    EXPECT_EQ(retention::RetentionMetrics{}.kept_for_readers.value(), 0.0);
}

TEST_F(Subscribed, NoMoreStaysThanMay) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100, 1000));
    subscribe(group({Cluster::cut(read_, {})}, 1));
    write_and_look(10, read_);
    EXPECT_EQ(begin(), 0);
    write_and_look(10, read_);
    EXPECT_EQ(begin(), 1000);
    EXPECT_EQ(has_read({{0, 1500}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(begin(), 1500);
}

TEST_F(Subscribed, OnlyWhileAGroupWantsThat) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    subscribe(group({Cluster::cut(read_, {})}, 0));
    write_and_look(2, read_);
    EXPECT_EQ(begin(), 100) << "type 0 wants nothing";
    update(group({Cluster::cut(read_, {})}), 0);
    write_and_look(2, read_);
    EXPECT_EQ(begin(), 100);
    update(group({Cluster::cut({"s", "other"}, {})}), 1);
    round();
    EXPECT_EQ(begin(), 300);
    update(group({Cluster::cut(read_, {}), Cluster::cut({"s", "other"}, {})}), 2);
    write_and_look(2, read_);
    EXPECT_EQ(begin(), 300);
    update(group({Cluster::cut(read_, {})}, 0), 3);
    round();
    EXPECT_EQ(begin(), 500);
    update(group({Cluster::cut(read_, {})}), 4);
    write_and_look(2, read_);
    EXPECT_EQ(begin(), 500);
    unsubscribe();
    round();
    EXPECT_EQ(begin(), 700);
    EXPECT_EQ(audit(cluster_), std::vector<std::string>{});
}

TEST_F(Subscribed, AGroupThatWasMadeAgainHasReadNothing) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    subscribe(group({Cluster::cut(read_, {})}));
    write_and_look(5, read_);
    EXPECT_EQ(has_read({{0, 300}}), pb::UpdateSubscriberStatus::SUCCESS);
    unsubscribe();
    subscribe(group({Cluster::cut(read_, {})}));
    round();
    EXPECT_EQ(begin(), 0);
    // A reset to another position also discards the group's earlier progress.
    EXPECT_EQ(has_read({{0, 300}}), pb::UpdateSubscriberStatus::SUCCESS);
    update(group({Cluster::cut(read_, {{0, 200}})}), 0);
    round();
    EXPECT_EQ(begin(), 200) << "where it begins now";
}

TEST_F(Subscribed, AStreamThatWasMadeAgainWasNotRead) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    subscribe(group({Cluster::cut(read_, {{0, 0}})}));
    write_and_look(5, read_);
    EXPECT_EQ(has_read({{0, 500}}), pb::UpdateSubscriberStatus::SUCCESS);
    ASSERT_EQ(cluster_.seal(read_), pb::UpdateStreamStatus::SUCCESS);
    ASSERT_EQ(cluster_.remove(read_), pb::DeleteStreamStatus::SUCCESS);
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    write_and_look(5, read_, 1);
    EXPECT_EQ(begin(1), 0);
    EXPECT_EQ(has_read({{1, 300}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(begin(1), 300);
}

TEST_F(Subscribed, TheSlowestOfSeveralGroupsCounts) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    subscribe(group({Cluster::cut(read_, {})}));
    pb::ReaderGroupConfiguration other = group({Cluster::cut(read_, {{0, 200}})});
    other.set_readergroupname("h");
    other.set_readergroupid("0123abcd-0000-4000-8000-000000000002");
    subscribe(other);
    write_and_look(6, read_);
    EXPECT_EQ(has_read({{0, 400}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(begin(), 200);
    const auto subscribers = cluster_.ask(&Service::list_subscribers, Cluster::info(read_));
    EXPECT_EQ(std::set<std::string>(subscribers.subscribers().begin(), subscribers.subscribers().end()),
              (std::set<std::string>{"s/g", "s/h"}));
}

TEST_F(Subscribed, ReadersMayBeInTheMidstOfAScale) {
    create(config(read_, 2, pb::RetentionPolicy::SIZE, 10));
    subscribe(group({Cluster::cut(read_, {})}));
    write_and_look(1, read_, 0);
    write_and_look(1, read_, 1);
    ASSERT_EQ(cluster_.scale(read_, {0}, {{0.0, 0.25}, {0.25, 0.5}})->status(), pb::ScaleResponse::STARTED);
    ASSERT_TRUE(cluster_.settle());
    const std::int64_t left = SegmentId::of(2, StreamEpoch{1}).value;
    const std::int64_t right = SegmentId::of(3, StreamEpoch{1}).value;
    write_and_look(1, read_, left);
    write_and_look(1, read_, right);
    // The group has read all of the first segment, and has started on its successors.
    EXPECT_EQ(has_read({{1, 50}, {left, 100}, {right, 0}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(cluster_.head(read_), (Cluster::Offsets{{1, 0}, {left, 100}, {right, 0}})) << "no event is known at 50";
    EXPECT_EQ(has_read({{1, 100}, {left, 100}, {right, 50}}), pb::UpdateSubscriberStatus::SUCCESS);
    round();
    EXPECT_EQ(cluster_.head(read_), (Cluster::Offsets{{1, 100}, {left, 100}, {right, 0}}));
}

TEST_F(Subscribed, AGroupThatComesBetweenDecisionAndTruncationKeepsItsEvents) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    write_and_look(1, read_);
    write(read_, 0, 100);
    cluster_.segments.hold_lengths = true;
    cluster_.begin_retaining();
    cluster_.world().run_for(1s);
    subscribe(group({Cluster::cut(read_, {})}));
    cluster_.segments.hold_lengths = false;
    cluster_.segments.released.notify_all();
    cluster_.world().run_for(1s);
    EXPECT_EQ(begin(), 0);
    round();
    EXPECT_EQ(begin(), 0);
}

TEST_F(Subscribed, GroupsOfAnOlderFormatCount) {
    create(config(read_, 1, pb::RetentionPolicy::SIZE, 100));
    subscribe(group({Cluster::cut(read_, {})}));
    ASSERT_TRUE(cluster_.world()
                    .run([&]() -> Task<Result<metadata::ChangeId>> {
                        const store::BucketedPath listed = store::subscriber_path({"s", "g"});
                        records::FormatRecord format;
                        format.set_version(2);
                        std::vector<metadata::Operation> forget;
                        forget.emplace_back(metadata::Remove{listed.node});
                        forget.emplace_back(metadata::Remove{listed.bucket});
                        forget.emplace_back(metadata::Remove{std::string{store::kSubscribers}});
                        forget.emplace_back(metadata::Set{std::string{store::kRoot}, format.SerializeAsString()});
                        return cluster_.metadata.multi(std::move(forget));
                    })
                    .ok());
    cluster_.restart();
    write_and_look(5, read_);
    EXPECT_EQ(begin(), 0);
    EXPECT_EQ(audit(cluster_), std::vector<std::string>{});
}

TEST_F(Subscribed, OneGroupMayReadTenThousandStreams) {
    std::vector<pb::StreamCut> from;
    for (int i = 0; i < 10'000; ++i) from.push_back(Cluster::cut({"s", "x" + std::to_string(i)}, {}));
    subscribe(group(from));
    const LoggedLines logged{"a reader group has not read them"};
    for (int i = 0; i < 10'000; i += 50)
        create(config({"s", "x" + std::to_string(i)}, 1, pb::RetentionPolicy::SIZE, 10));
    for (int round_number = 0; round_number < 3; ++round_number) {
        for (auto& [name, segment] : cluster_.segments.segments) segment.length += 100;
        round();
    }
    for (const auto& [name, segment] : cluster_.segments.segments) EXPECT_EQ(segment.start, 0) << name;
    EXPECT_EQ(logged.lines.size(), 200u);
    unsubscribe();
    round();
    for (const auto& [name, segment] : cluster_.segments.segments) EXPECT_EQ(segment.start, 200) << name;
}

TEST_F(Subscribed, UpdatesAnswerEveryStatus) {
    using Status = pb::UpdateSubscriberStatus;
    EXPECT_EQ(has_read({}), Status::STREAM_NOT_FOUND);
    EXPECT_EQ(cluster_.ask(&Service::list_subscribers, Cluster::info(read_)).status(),
              pb::SubscribersResponse::STREAM_NOT_FOUND);
    create(Cluster::config(read_, 1));
    EXPECT_EQ(has_read({{0, 0}}), Status::SUBSCRIBER_NOT_FOUND);
    subscribe(group({Cluster::cut(read_, {})}, 0));
    EXPECT_EQ(has_read({{0, 0}}), Status::SUBSCRIBER_NOT_FOUND) << "it wants nothing to stay";
    EXPECT_EQ(cluster_.ask(&Service::list_subscribers, Cluster::info(read_)).subscribers_size(), 0);
    update(group({Cluster::cut(read_, {})}), 0);
    EXPECT_EQ(has_read({{0, 0}}), Status::GENERATION_MISMATCH);
    EXPECT_EQ(has_read({{0, 70}}, 1), Status::SUCCESS) << "without a policy it makes no difference";
    ASSERT_EQ(cluster_.update(config(read_, 1, pb::RetentionPolicy::SIZE, 100)), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_EQ(has_read({{0, 70}}, 1), Status::SUCCESS);
    cluster_.count_effects();
    EXPECT_EQ(has_read({{0, 70}}, 1), Status::SUCCESS);
    EXPECT_EQ(cluster_.effects(), 0u) << "nothing new";
    EXPECT_EQ(has_read({{0, 69}}, 1), Status::STREAM_CUT_NOT_VALID) << "back";
    EXPECT_EQ(has_read({{5, 80}}, 1), Status::STREAM_CUT_NOT_VALID);
    EXPECT_EQ(has_read({}, 1), Status::STREAM_CUT_NOT_VALID);
    pb::SubscriberStreamCut request;
    *request.mutable_streamcut() = Cluster::cut(read_, {{0, 80}});
    request.set_subscriber("s/g");
    EXPECT_TRUE(cluster_.call(&Service::update_subscriber_stream_cut, request).error().is(ErrorCode::kInvalidArgument));
}

}  // namespace
}  // namespace millrace::controller
