// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/group.h"

#include <gtest/gtest.h>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/kafka/messages/codec.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

class KafkaGroup : public ::testing::Test {
protected:
    struct Sent {
        std::string member{};
        std::optional<std::string> instance{};
        std::vector<std::string> topics{"t"};
        std::vector<std::string> protocols{"range"};
        std::string type = "consumer";
        Version version = 3;
        std::int32_t session_ms = 10'000;
    };

    Context context() { return {rules, random, now, room, reserve}; }
    void finish_step() {
        if (Change change = group.take_change(); !change.is_empty()) log.push_back(std::move(change));
        for (Reply& reply : group.members().take_replies()) EXPECT_TRUE(replies.emplace(reply.ticket, reply).second);
    }
    Ticket join(const Sent& sent) {
        JoinGroupRequest request{"g", sent.session_ms, 60'000, sent.member, sent.instance, sent.type};
        for (const std::string& name : sent.protocols)
            request.protocols.push_back({name, encode_consumer_data(Subscription{sent.topics}, 0)});
        group.members().join(request, {++tickets, sent.version, "client", "/host"}, context());
        finish_step();
        return tickets;
    }
    const JoinGroupResponse& joined(Ticket ticket) { return std::get<JoinGroupResponse>(replies.at(ticket).message); }
    const SyncGroupResponse& synced(Ticket ticket) { return std::get<SyncGroupResponse>(replies.at(ticket).message); }
    // A leader gives each member its id as its share.
    Ticket sync(const JoinGroupResponse& as) {
        SyncGroupRequest request{"g", as.generation_id, as.member_id};
        for (const auto& one : as.members)
            request.assignments.push_back({one.member_id, Bytes::copy_of(one.member_id)});
        group.members().sync(request, ++tickets, context());
        finish_step();
        return tickets;
    }
    std::vector<Claim> form(const std::vector<Sent>& all) {
        std::vector<Ticket> joins;
        for (const Sent& one : all) joins.push_back(join(one));
        pass(3s);
        std::vector<Claim> claims;
        for (std::size_t i = 0; i < all.size(); ++i) {
            EXPECT_EQ(synced(sync(joined(joins[i]))).error_code, Code::kNone);
            claims.push_back({joined(joins[i]).member_id, all[i].instance, joined(joins[i]).generation_id});
        }
        return claims;
    }
    void pass(Time time, const std::vector<Claim>& alive = {}) {
        for (const Time end = now + time; now < end;) {
            now = std::min({end, std::max(now, group.due()), alive.empty() ? end : now + 9s});
            for (const Claim& claim : alive) (void)beat(claim);
            group.tick(context());
            finish_step();
        }
    }
    Code beat(const Claim& claim) { return group.members().heartbeat(claim, now); }
    Code leave(const Claim& claim) {
        const Code code = group.members().leave(claim, context());
        finish_step();
        return code;
    }
    Code commit(const Claim& claim, Offset value, std::string topic = "t", PartitionKey partition = {1, 0}) {
        OffsetEdit edit{std::move(topic), partition, std::move(value)};
        const Code code = group.commit(claim, {&edit, 1}, context());
        finish_step();
        return code != Code::kNone ? code : edit.code;
    }
    Code remove_offset(std::string topic, PartitionKey partition) {
        OffsetEdit edit{std::move(topic), partition};
        const Code code = group.remove_offsets({&edit, 1});
        finish_step();
        return code != Code::kNone ? code : edit.code;
    }
    Phase phase() const { return group.members().head().phase; }

    Rules rules;
    SeededRandom random{1};
    Time now{0};
    std::size_t room = SIZE_MAX;
    std::size_t reserve = SIZE_MAX;
    Group group;
    Ticket tickets = 0;
    std::map<Ticket, Reply> replies;
    std::vector<Change> log;
};

TEST_F(KafkaGroup, MembersThatStartTogetherShareOneGeneration) {
    const Ticket first = join({.protocols = {"range", "sticky"}});
    pass(2s);
    const Ticket second = join({.protocols = {"own", "sticky", "range"}});
    const Ticket third = join({.protocols = {"sticky", "range"}});
    pass(2999ms);
    EXPECT_TRUE(replies.empty());
    pass(1ms);
    EXPECT_EQ(joined(first).members.size(), 3u);
    EXPECT_EQ(joined(second).leader, joined(first).member_id);
    EXPECT_TRUE(joined(third).members.empty());
    EXPECT_EQ(joined(third).generation_id, 1);
    EXPECT_EQ(joined(third).protocol_name, "sticky");
    const Ticket early = sync(joined(second));
    EXPECT_FALSE(replies.contains(early));
    sync(joined(first));
    EXPECT_EQ(as_text(synced(early).assignment), joined(second).member_id);
    EXPECT_EQ(group.members().describe().group_state, "Stable");
}

TEST_F(KafkaGroup, ARequiredIdCostsNoWriteAndExpires) {
    const JoinGroupResponse invited = joined(join({.version = 4}));
    EXPECT_EQ(invited.error_code, Code::kMemberIdRequired);
    EXPECT_TRUE(invited.member_id.starts_with("client-"));
    pass(10s);
    EXPECT_FALSE(group.exists());
    EXPECT_TRUE(log.empty());
    EXPECT_EQ(joined(join({.member = invited.member_id, .version = 4})).error_code, Code::kUnknownMemberId);
    const std::string id = joined(join({.version = 4})).member_id;
    EXPECT_EQ(form({{.member = id, .version = 4}}).front().member, id);
}

TEST_F(KafkaGroup, RefusesBadJoinsWithoutARebalance) {
    EXPECT_EQ(joined(join({.protocols = {}})).error_code, Code::kInconsistentGroupProtocol);
    EXPECT_EQ(joined(join({.type = ""})).error_code, Code::kInconsistentGroupProtocol);
    EXPECT_FALSE(group.exists());
    form({{}});
    EXPECT_EQ(joined(join({.session_ms = 5999})).error_code, Code::kInvalidSessionTimeout);
    EXPECT_EQ(joined(join({.session_ms = 1'800'001})).error_code, Code::kInvalidSessionTimeout);
    EXPECT_EQ(joined(join({.protocols = {"other"}})).error_code, Code::kInconsistentGroupProtocol);
    EXPECT_EQ(joined(join({.type = "connect"})).error_code, Code::kInconsistentGroupProtocol);
    EXPECT_EQ(joined(join({.member = "stranger"})).error_code, Code::kUnknownMemberId);
    room = 100;
    EXPECT_EQ(joined(join({})).error_code, Code::kGroupMaxSizeReached);
    EXPECT_EQ(phase(), Phase::kStable);
}

// A cooperative member commits and works on while the group rebalances, and asks for a second round afterwards.
TEST_F(KafkaGroup, AFollowerCausesARebalanceOnlyWithNewMetadata) {
    const auto all = form({{}, {}});
    EXPECT_EQ(joined(join({.member = all[1].member})).generation_id, 1);
    EXPECT_EQ(phase(), Phase::kStable);
    const Ticket follower = join({.member = all[1].member, .topics = {"t", "u"}});
    EXPECT_EQ(beat(all[0]), Code::kRebalanceInProgress);
    EXPECT_EQ(commit(all[0], {5}), Code::kNone);
    join({.member = all[0].member});
    EXPECT_EQ(joined(follower).generation_id, 2);
    EXPECT_EQ(commit(all[0], {6}), Code::kIllegalGeneration);
    EXPECT_EQ(commit({all[0].member, {}, 2}, {6}), Code::kRebalanceInProgress);
    EXPECT_EQ(group.find({1, 0})->offset, 5);
}

TEST_F(KafkaGroup, RemovesMembersThatOnlySendHeartbeats) {
    const auto all = form({{}, {}});
    const Ticket leader = join({.member = all[0].member});
    pass(59s, {all[1]});
    EXPECT_FALSE(replies.contains(leader));
    pass(1s, {all[1]});
    EXPECT_EQ(joined(leader).members.size(), 1u);
    EXPECT_EQ(beat(all[1]), Code::kUnknownMemberId);
    pass(60s, {{all[0].member, {}, 2}});
    EXPECT_EQ(phase(), Phase::kEmpty) << "the leader never sent its shares";
}

TEST_F(KafkaGroup, AStaticMemberReturnsWithoutARebalanceAndFencesItsPredecessor) {
    const auto all = form({{.instance = "a"}, {.instance = "b"}});
    const JoinGroupResponse back = joined(join({.instance = "a", .version = 5}));
    EXPECT_EQ(back.generation_id, 1);
    EXPECT_NE(back.leader, back.member_id);
    EXPECT_EQ(as_text(synced(sync(back)).assignment), all[0].member);
    EXPECT_EQ(beat(all[1]), Code::kNone);
    EXPECT_EQ(beat(all[0]), Code::kFencedInstanceId);
    EXPECT_EQ(commit(all[0], {1}), Code::kFencedInstanceId);
    EXPECT_EQ(leave(all[0]), Code::kFencedInstanceId);
    EXPECT_EQ(joined(join({.member = all[0].member, .instance = "a"})).error_code, Code::kFencedInstanceId);

    const Ticket changed = join({.instance = "b", .topics = {"u"}});
    EXPECT_EQ(phase(), Phase::kJoining);
    join({.instance = "b"});
    EXPECT_EQ(joined(changed).error_code, Code::kFencedInstanceId);
    EXPECT_EQ(leave({"", "a"}), Code::kNone);
    EXPECT_EQ(leave({"", "a"}), Code::kUnknownMemberId);
    EXPECT_EQ(group.members().size(), 1u);
}

TEST_F(KafkaGroup, AStaticMemberMayMissARebalance) {
    form({{.instance = "slow", .session_ms = 600'000}});
    const Ticket other = join({});
    pass(60s);
    EXPECT_EQ(joined(other).leader, joined(other).member_id);
    EXPECT_EQ(joined(other).members.size(), 2u);
}

TEST_F(KafkaGroup, TakesCommitsWithoutMembershipOnlyWhileEmpty) {
    EXPECT_EQ(commit({"m", {}, 3}, {1}), Code::kIllegalGeneration);
    EXPECT_EQ(commit({}, {1, -1, std::string(4097, 'x')}), Code::kOffsetMetadataTooLarge);
    EXPECT_FALSE(group.exists());
    EXPECT_EQ(commit({}, {1}), Code::kNone);
    const auto all = form({{}});
    EXPECT_EQ(commit({}, {2}), Code::kUnknownMemberId);
    EXPECT_EQ(group.remove(), Code::kNonEmptyGroup);
    EXPECT_EQ(leave(all[0]), Code::kNone);
    EXPECT_EQ(commit({}, {2}), Code::kNone);
    EXPECT_EQ(group.remove(), Code::kNone);
    EXPECT_TRUE(group.take_change().deletes());
    EXPECT_EQ(group.remove(), Code::kGroupIdNotFound);
}

TEST_F(KafkaGroup, AFullGroupStillCommitsAndRebalances) {
    const auto all = form({{}});
    ASSERT_EQ(commit(all[0], {1}), Code::kNone);
    room = 0;
    reserve = 1000;
    EXPECT_EQ(commit(all[0], {1}, "t", {1, 1}), Code::kInvalidCommitOffsetSize);
    EXPECT_EQ(commit(all[0], {2, -1, "more"}), Code::kNone);
    EXPECT_EQ(joined(join({.member = all[0].member, .topics = {"t", "u"}})).generation_id, 2);
    group.members().sync({"g", 2, all[0].member, {}, {}, {}, {{all[0].member, Bytes::copy_of(std::string(2000, 's'))}}},
                         ++tickets, context());
    finish_step();
    EXPECT_EQ(synced(tickets).error_code, Code::kUnknownServerError);
}

TEST_F(KafkaGroup, DeletesOnlyTheOffsetsThatNoMemberReads) {
    EXPECT_EQ(remove_offset("t", {1, 0}), Code::kGroupIdNotFound);
    const auto all = form({{}});
    commit(all[0], {1});
    commit(all[0], {1}, "u", {2, 0});
    EXPECT_EQ(remove_offset("t", {1, 0}), Code::kGroupSubscribedToTopic);
    EXPECT_EQ(remove_offset("u", {2, 0}), Code::kNone);
    EXPECT_EQ(group.offsets().size(), 1u);
    leave(all[0]);
    form({{.type = "connect"}});
    EXPECT_EQ(remove_offset("u", {2, 0}), Code::kNonEmptyGroup);
}

TEST_F(KafkaGroup, UnusedOffsetsStayUntilTheyArePicked) {
    rules.offset_retention = 1h;
    commit({}, {1});
    commit({}, {1}, "u", {2, 0});
    EXPECT_EQ(group.expire_offsets(context()), 0u);
    pass(3h);
    const UnusedOffsets unused = group.unused_offsets(rules, now);
    EXPECT_EQ(unused.partitions.size(), 2u);
    EXPECT_EQ(unused.weight, group.lasting_weight());
    EXPECT_EQ(unused.idle_for, 3h);
    EXPECT_EQ(group.expire_offsets(context(), [](PartitionKey one) { return one.topic_id == 2; }), 1u);
    commit({}, {1}, "t", {1, 1});
    EXPECT_EQ(group.unused_offsets(rules, now).idle_for, 0h) << "a group that still commits goes last";
    form({{}});
    EXPECT_EQ(group.expire_offsets(context()), 0u);
    EXPECT_NE(group.find({1, 0}), nullptr);
}

TEST_F(KafkaGroup, OffsetsExpireOnlyAfterTheGivenTimeWithoutUse) {
    rules.keeps_offsets = false;
    rules.offset_retention = 7h;
    const auto all = form({{}});
    commit(all[0], {1});
    commit(all[0], {1}, "u", {2, 0});
    pass(8h, all);
    EXPECT_EQ(group.find({2, 0}), nullptr);
    leave(all[0]);
    pass(7h);
    EXPECT_NE(group.find({1, 0}), nullptr);
    pass(13min);
    EXPECT_FALSE(group.exists());
    EXPECT_TRUE(log.back().deletes());
}

TEST_F(KafkaGroup, TheTestOfExpiryNoticesAPlantedMistake) {
    const sim::ScopedMutant mutant{"groups.expire_by_commit_alone"};
    rules.keeps_offsets = false;
    rules.offset_retention = 1h;
    const auto all = form({{}});
    commit(all[0], {1});
    pass(2h, all);
    leave(all[0]);
    pass(1h);
    EXPECT_EQ(group.find({1, 0}), nullptr);
}

TEST_F(KafkaGroup, ARepeatedCommitIsRarelyStoredAndNeverExpires) {
    rules.keeps_offsets = false;
    for (Time spent{0}; spent < 24h * 8; spent += 5min) {
        ASSERT_EQ(commit({}, {7}), Code::kNone);
        pass(5min);
        ASSERT_NE(group.find({1, 0}), nullptr);
    }
    EXPECT_EQ(log.size(), 24u * 8);
}

TEST_F(KafkaGroup, AnEmptyGroupEndsWithItsLastTopic) {
    commit({}, {1});
    commit({}, {1}, "t", {1, 5});
    commit({}, {1}, "u", {2, 0});
    group.forget_topic(1);
    EXPECT_EQ(group.take_change().removed_offsets.size(), 2u);
    group.forget_topic(2);
    EXPECT_TRUE(group.take_change().deletes());
    EXPECT_EQ(group.weight(), 0u);
}

TEST_F(KafkaGroup, KeepsItsFirstOwnerUntilItIsDeleted) {
    group.claim("ann");
    EXPECT_TRUE(group.take_change().is_empty());
    group.claim("");
    commit({}, {1});
    for (const char* user : {"bob", "eve"}) {
        group.claim(user);
        finish_step();
    }
    log.back().key = {"s", "g"};
    ByteBuffer bytes;
    encode_change(log.back(), bytes);
    EXPECT_TRUE(to_hex(bytes).ends_with(to_hex(from_hex("10 00000003 626f62"))));
    ASSERT_TRUE(decode_change(bytes, log.back()).ok());
    Group loaded;
    for (const Change& change : log) loaded.apply(change);
    EXPECT_EQ(loaded.whole().owner, "bob");
    EXPECT_EQ(loaded.remove(), Code::kNone);
    EXPECT_EQ(loaded.owner(), "");
}

// A recovery may keep any run of the changes.
TEST_F(KafkaGroup, ResumesFromEveryRunOfItsChanges) {
    const auto all = form({{}, {.instance = "b"}, {}});
    commit(all[0], {1});
    join({.instance = "b"});
    leave(all[0]);
    pass(2min);
    form({{.protocols = {"other"}}});
    const std::vector<Change> stored = log;
    for (std::size_t begin = 0; begin < stored.size(); ++begin) {
        for (std::size_t end = begin + 1; end <= stored.size(); ++end) {
            group = {};
            for (std::size_t i = begin; i < end; ++i) group.apply(stored[i]);
            group.resume(context());
            EXPECT_EQ(group.members().describe().members.size(), group.members().size());
            pass(2min);
            EXPECT_EQ(form({{}, {}}).size(), 2u);
        }
    }
}

TEST(KafkaGroupChange, KeepsItsBytesAndRefusesOthers) {
    const Change change{
        {"s", "g"}, Time{9},
        true,       Head{Phase::kStable, 2, "c", "r", "m", Time{3}},
        {"x"},      {{"m", "i", "k", "h", Time{4}, Time{5}, {{"r", Bytes::copy_of("d")}}, Bytes::copy_of("a")}},
        {{6, 7}},   {{8, {"t", {{1, {10, -1, "n", Time{9}}}}}}}};
    ByteBuffer bytes;
    encode_change(change, bytes);
    EXPECT_EQ(to_hex(bytes.view().subspan(12)),
              to_hex(from_hex("01 0000000000000009 0000000173 0000000167 01"
                              "01 03 00000002 0000000163 0000000172 000000016d 0000000000000003"
                              "02 0000000178"
                              "03 000000016d 01 0000000169 000000016b 0000000168 0000000000000004 0000000000000005"
                              "00000001 0000000172 0000000164 0000000161"
                              "04 0000000000000006 00000007"
                              "05 0000000000000008 0000000174 00000001"
                              "00000001 000000000000000a ffffffff 000000016e 0000000000000009")));
    Change decoded;
    EXPECT_EQ(decode_change(bytes, decoded).value(), bytes.size());
    EXPECT_EQ(decoded, change);
    for (std::size_t size = 0; size < bytes.size(); ++size) {
        EXPECT_EQ(decode_change(bytes.view().first(size), decoded).value(), 0u);
        ByteBuffer flipped = bytes;
        flipped[size] ^= std::byte{1};
        const auto read = decode_change(flipped, decoded);
        EXPECT_TRUE(read ? *read == 0 : read.error().is(ErrorCode::kCorrupt)) << size;
    }
    for (const std::size_t place : {12, 32}) {  // the version, and the first item's type
        ByteBuffer newer = bytes;
        newer[place] = std::byte{99};
        BigEndianWriter{newer}.patch_u32(8, crc32c(newer.view().subspan(12)));
        EXPECT_TRUE(decode_change(newer, decoded).error().is(ErrorCode::kUnsupported));
    }
}

}  // namespace
}  // namespace millrace::kafka::groups
