// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <deque>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/kafka/messages/codec.h"
#include "segmentstore/groups/group.h"
#include "segmentstore/groups/topic_ids.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

class KafkaAssignment : public ::testing::Test {
protected:
    Context context() {
        Context step{rules, random, now, room, room};
        step.expulsions = &expulsions;
        return step;
    }
    // The members that were expelled since the last call, each with the reason.
    std::string expelled() {
        std::string all;
        for (const auto& [member, reason] : std::exchange(expulsions, {})) all += member.id + ": " + reason + ";";
        return all;
    }
    void store() {
        if (Change change = group.take_change(); !change.is_empty()) log.push_back(std::move(change));
    }
    BeatReply send(const Beat& beat) {
        StepInputs inputs;
        BeatReply reply = group.heartbeat(type, beat, origin, inputs, context());
        if (std::exchange(inputs.need, StepInputs::Need::kNothing) == StepInputs::Need::kTopics) {
            inputs.lookup = StepInputs::Lookup::kDone;
            inputs.topics = inputs.classic_topics = {{1, {"t", 2}}};
            inputs.starts = {{1, {"t", {{0, {0, 7}}}}}};
            reply = group.heartbeat(type, beat, origin, inputs, context());
        }
        store();
        return reply;
    }
    BeatReply join(const std::string& id, const NullableString& instance = {}) {
        return send({"g", id, 0, instance, {}, 20'000, {{"t"}}});
    }
    static std::size_t count(const BeatReply& reply) {
        const auto& topics = reply.assignment.value().topic_partitions;
        return topics.empty() ? 0 : topics[0].partitions.size();
    }
    void pass(Time time) {
        now += time;
        group.tick(context());
        store();
    }
    Code commit(const Claim& claim, std::int32_t index = 0) {
        OffsetEdit edit{"t", {1, index}, {5}};
        const Code code = group.commit(claim, {&edit, 1}, context());
        store();
        return code;
    }

    Rules rules{.initial_delay = 0s};
    SeededRandom random{1};
    Time now{0};
    std::size_t room = SIZE_MAX;
    GroupType type = GroupType::kConsumer;
    Group group;
    std::vector<Change> log;
    Origin origin;
    std::vector<Expulsion> expulsions;
};

TEST_F(KafkaAssignment, AMemberThatKeepsARevokedPartitionIsRemoved) {
    EXPECT_EQ(count(join("a")), 2u);
    EXPECT_EQ(join("b").heartbeat_interval_ms, 200);
    EXPECT_EQ(group.state(), "Assigning");
    pass(1s);
    EXPECT_EQ(count(send({"g", "a", 1})), 1u);
    EXPECT_EQ(count(send({"g", "b", 1})), 0u);
    EXPECT_EQ(send({"g", "a", 2}).error_code, Code::kFencedMemberEpoch);
    EXPECT_EQ(expelled(), "a: its heartbeat has an outdated epoch;");
    pass(19s);
    EXPECT_EQ(send({"g", "a", 1}).member_epoch, 1);
    pass(1s);
    EXPECT_EQ(send({"g", "a", 1}).error_code, Code::kUnknownMemberId);
    EXPECT_EQ(count(send({"g", "b", 2})), 2u);
    EXPECT_EQ(expelled(), "a: it has not given up its partitions within its max.poll.interval.ms;");
    pass(45s);
    EXPECT_EQ(expelled(), std::string{"b: "} + kSilentReason + ";");
}

TEST_F(KafkaAssignment, ALostReplyFencesNoMemberWhosePartitionsAreUnchanged) {
    const auto raise_epoch = [this](const std::string& id) {
        join(id);
        send({"g", id, kLeaveEpoch});
        pass(1s);
    };
    join("a");
    raise_epoch("b");
    const std::int32_t old = send({"g", "a", 1}).member_epoch;
    raise_epoch("c");
    const std::int32_t lost = send({"g", "a", old}).member_epoch;
    ASSERT_GT(lost, old);
    const BeatReply repeated = send({"g", "a", old});
    EXPECT_EQ(repeated.member_epoch, lost);
    EXPECT_EQ(count(repeated), 2u);

    // A heartbeat that the client has given up runs late.
    raise_epoch("d");
    const std::int32_t newest = send({"g", "a", old}).member_epoch;
    ASSERT_GT(newest, lost);
    EXPECT_EQ(send({"g", "a", lost}).member_epoch, newest);
    EXPECT_EQ(expelled(), "");
    EXPECT_EQ(send({"g", "a", 1}).error_code, Code::kFencedMemberEpoch);
}

TEST_F(KafkaAssignment, AMemberThatConnectsAgainLearnsOfAPartitionWhoseReplyWasLost) {
    join("a");
    join("b");
    pass(1s);
    ASSERT_EQ(count(send({"g", "a", 1})), 1u);
    ASSERT_EQ(count(send({"g", "b", 1})), 0u);
    send({.member_id = "a", .member_epoch = 1, .topic_partitions = {{{to_topic_id(1), {0}}}}});
    const BeatReply lost = send({"g", "b", 2});
    ASSERT_EQ(lost.member_epoch, 2);
    ASSERT_EQ(count(lost), 1u);
    ++origin.connection;
    EXPECT_EQ(count(send({"g", "b", 2})), 1u);
    EXPECT_FALSE(send({"g", "b", 2}).assignment);
}

TEST_F(KafkaAssignment, TheServersDefaultsApplyUntilTheGroupHasItsOwn) {
    rules.defaults = {{"consumer.heartbeat.interval.ms", "3000"}};
    rules.members_max = 1;
    EXPECT_EQ(join("a").heartbeat_interval_ms, 3000);
    EXPECT_EQ(join("b").error_code, Code::kGroupMaxSizeReached);
    ASSERT_FALSE(group.configure({{"consumer.heartbeat.interval.ms", "500"}}, context()));
    EXPECT_EQ(send({"g", "a", 1}).heartbeat_interval_ms, 500);
    EXPECT_TRUE(checked_group_default("share.delivery.count.limit", "7"));
    EXPECT_FALSE(checked_group_default("share.delivery.count.limit", "0"));
    EXPECT_FALSE(checked_group_default(kDeadLettersSetting, "dead"));
}

TEST_F(KafkaAssignment, AnOldEpochCommitsOnlyWhatTheMemberHasKept) {
    join("a");
    join("b");
    pass(1s);
    ASSERT_EQ(send({.member_id = "a", .member_epoch = 1, .topic_partitions = {{{to_topic_id(1), {0}}}}}).member_epoch,
              2);
    EXPECT_EQ(commit({"a", {}, 1}, 0), Code::kNone);
    EXPECT_EQ(commit({"a", {}, 1}, 1), Code::kStaleMemberEpoch);
    EXPECT_EQ(commit({"a", {}, 3}), Code::kStaleMemberEpoch);
    EXPECT_EQ(commit({}), Code::kUnknownMemberId);
    ASSERT_EQ(group.perform({MarkerType::kBegin, {9, 0}, 1}, context()), Code::kNone);
    for (const std::int32_t index : {0, 1}) {
        OffsetEdit edit{"t", {1, index}, {6}};
        EXPECT_EQ(group.commit_later({9, 0}, 0, {"a", {}, 1}, {&edit, 1}, context()),
                  index == 0 ? Code::kNone : Code::kIllegalGeneration);
        EXPECT_EQ(group.commit_later({9, 0}, 0, {}, {&edit, 1}, context()), Code::kNone);
    }
}

TEST_F(KafkaAssignment, AStaticMemberKeepsItsPartitionsForOneSession) {
    join("a", "pod");
    EXPECT_EQ(join("b", "pod").error_code, Code::kUnreleasedInstanceId);
    send({"g", "a", kAwayEpoch, "pod"});
    pass(44s);
    EXPECT_EQ(count(join("b", "pod")), 2u);
    EXPECT_EQ(group.server_assignment().head().epoch, 1);
    EXPECT_EQ(send({"g", "a", 1, "pod"}).error_code, Code::kFencedInstanceId);
    send({"g", "b", kAwayEpoch, "pod"});
    pass(45s);
    EXPECT_EQ(group.state(), "Empty");
}

TEST_F(KafkaAssignment, OffsetsExpireOnlyAWeekAfterTheLastMember) {
    rules.keeps_offsets = false;
    join("a");
    ASSERT_EQ(commit({"a", {}, 1}), Code::kNone);
    now += std::chrono::days{30};
    send({"g", "a", 1});
    for (const Time time : {Time{0}, Time{1min}, Time{std::chrono::days{7}}}) {
        pass(time);
        EXPECT_NE(group.find({1, 0}), nullptr);
    }
    pass(2h);
    EXPECT_FALSE(group.exists());
}

TEST_F(KafkaAssignment, AClassicGroupWithItsOwnDataIsNotConverted) {
    group.members().join(
        {"g", 10'000, 10'000, "", {}, "consumer", {{"stream", encode_consumer_data(Subscription{{"t"}}, 0)}}}, {1},
        context());
    const std::string id = group.head().leader;
    EXPECT_EQ(join("a").error_code, Code::kCoordinatorLoadInProgress);
    group.sync(
        {"g", 1, id, {}, {}, {}, {{id, encode_consumer_data(ConsumerAssignment{{}, Bytes::copy_of("tasks")}, 0)}}}, 2,
        context());
    EXPECT_EQ(join("a").error_code, Code::kGroupIdNotFound);
    EXPECT_EQ(group.type(), GroupType::kClassic);
}

TEST_F(KafkaAssignment, AShareGroupKeepsItsStartsAndItsIdForEver) {
    type = GroupType::kShare;
    join("a");
    pass(1s);
    EXPECT_EQ(count(join("b")), 2u);
    EXPECT_EQ(group.reset_starts({}, context()).code, Code::kNonEmptyGroup);
    for (int year = 0; year < 2; ++year) pass(std::chrono::days{365});
    EXPECT_EQ(group.starts().at(1).partitions.at(0), (Reset{1, 7}));
    EXPECT_EQ(commit({}), Code::kGroupIdNotFound);
    type = GroupType::kConsumer;
    EXPECT_EQ(join("a").error_code, Code::kGroupIdNotFound);
    ASSERT_EQ(group.remove(), Code::kNone);
    store();
    ASSERT_EQ(commit({}), Code::kNone);
    type = GroupType::kShare;
    EXPECT_EQ(join("a").error_code, Code::kGroupIdNotFound);
}

TEST_F(KafkaAssignment, NothingGrowsWithoutRoom) {
    room = 100;
    for (const GroupType one : {GroupType::kConsumer, GroupType::kShare}) {
        type = one;
        EXPECT_EQ(join("a").error_code, Code::kGroupMaxSizeReached);
    }
    EXPECT_EQ(group.configure({{"millrace.share.order", "key"}}, context()).code, Code::kGroupMaxSizeReached);
    EXPECT_FALSE(group.exists());
}

// A recovery may keep any of the changes. Their bytes are garbled here too, under a valid checksum.
TEST_F(KafkaAssignment, WorksOnAfterAnyPartOfItsChanges) {
    for (const GroupType one : {GroupType::kShare, GroupType::kConsumer}) {
        type = one;
        group = {};
        (void)group.configure({{"share.session.timeout.ms", "9000"}}, context());
        for (const char* id : {"a", "b", "a", "b", "c", "b"}) {
            join(id, id);
            pass(1s);
        }
    }
    const std::vector<Change> written = log;
    for (int round = 0; round < 2000; ++round) {
        group = {};
        for (Change change : std::span{written}.first(random.between(1, written.size() + 1))) {
            ByteBuffer bytes;
            change.key = {"s", "g"};
            encode_change(change, bytes);
            if (random.one_in(3))
                bytes[random.between(12, bytes.size())] = static_cast<std::byte>(random.between(0, 4));
            BigEndianWriter{bytes}.patch_u32(8, crc32c(bytes.view().subspan(12)));
            if (!random.one_in(4) && decode_change(bytes, change) && !change.deletes()) group.apply(change);
        }
        group.resume(context());
        type = group.type() == GroupType::kShare ? GroupType::kShare : GroupType::kConsumer;
        for (const char* id : {"a", "b"}) join(id);
        (void)group.server_assignment().describe();
        pass(1h);
        pass(1s);
        ASSERT_EQ(count(join("z")), 2u) << round;
        log.clear();
    }
}

TEST(KafkaAssignors, CoverEachPartitionEvenlyWithTheFewestMoves) {
    SeededRandom random{1};
    const SubscribedTopics topics{{1, {"a", 12}}, {2, {"b", 12}}, {3, {"c", 5}}};
    std::deque<AssignedMember> members;
    for (int round = 0; round < 400; ++round) {
        const bool are_alike = round < 200;
        const bool joins = members.size() < 2 || random.one_in(2);
        if (!joins) members.pop_front();
        if (joins) members.push_back({.client = {}, .topics = {1, 2, 3}});
        if (joins && !are_alike && random.one_in(2)) members.back().topics = {random.between(1, 4)};
        std::vector<const AssignedMember*> all;
        std::set<PartitionKey> left;
        for (const AssignedMember& member : members) {
            all.push_back(&member);
            for (const std::uint64_t id : member.topics) {
                for (std::int32_t index = 0; index < topics.at(id).partitions; ++index) left.insert({id, index});
            }
        }
        const Targets targets = assign_uniform(all, topics);
        const Targets ranges = assign_ranges(all, topics);
        std::size_t moves = 0;
        for (std::size_t place = 0; place < all.size(); ++place) {
            for (const PartitionKey& one : std::exchange(members[place].target, targets[place]))
                moves += std::ranges::binary_search(targets[place], one) ? 0 : 1;
            for (const PartitionKey& one : targets[place]) {
                ASSERT_TRUE(left.erase(one) == 1 && std::ranges::count(all[place]->topics, one.topic_id) == 1);
                for (std::size_t other = 0; other < all.size(); ++other)
                    ASSERT_TRUE(targets[other].size() + 1 >= targets[place].size() ||
                                std::ranges::count(all[other]->topics, one.topic_id) == 0);
            }
            for (const PartitionKey& one : ranges[place])
                ASSERT_TRUE(!are_alike || one.topic_id != 1 ||
                            std::ranges::binary_search(ranges[place], PartitionKey{2, one.index}));
        }
        ASSERT_TRUE(left.empty());
        if (are_alike && round > 0) ASSERT_EQ(moves, joins ? 29 / all.size() : 0);
    }
}

TEST(KafkaAssignors, SlicesOfALargeShareGroupCoverItsTopics) {
    const AssignedMember member{.client = {}, .topics = {1, 2}};
    const SubscribedTopics topics{{1, {"a", 4096}}, {2, {"b", 1}}};
    std::set<PartitionKey> covered;
    std::size_t pairs = 0;
    for (const auto& slices : assign_slices(std::vector(1000, &member), topics)) {
        for (const Slice& one : slices) {
            for (std::int32_t step = 0; step < one.count; ++step, ++pairs)
                covered.insert({one.topic_id, (one.first + step) % topics.at(one.topic_id).partitions});
        }
    }
    EXPECT_EQ(covered.size(), 4097u);
    EXPECT_LE(pairs, kSharePairsMax + 1000);
}

TEST(KafkaGroupSettings, HaveKafkasDefaultsAndDurations) {
    const std::string name = "share.auto.offset.reset";
    EXPECT_EQ(share_settings({}), ShareSettings{});
    EXPECT_EQ(share_settings({{name, "by_duration:P1DT2H3M0.5S"}}).start_before, 26h + 3min + 500ms);
    for (const std::string bad : {"", "P", "PT", "P1H", "P1M", "PT-1S", "PT1S1M", "PTnanS", "P1e99D", "1h"})
        EXPECT_FALSE(checked_group_setting(name, "by_duration:" + bad)) << bad;
    SeededRandom random{1};
    for (int round = 0; round < 3000; ++round) {
        std::string text = "by_duration:P";
        while (!random.one_in(5))
            text += std::array{"T", "9", "9D", "9H", "9M", "9S", "e9", "-", "."}[random.between(0, 9)];
        const ShareSettings parsed = share_settings({{name, text}});
        ASSERT_EQ(checked_group_setting(name, text).ok(), parsed.start == ShareSettings::Start::kByDuration);
        ASSERT_GE(parsed.start_before, 0s);
    }
}

}  // namespace
}  // namespace millrace::kafka::groups
