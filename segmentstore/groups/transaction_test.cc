// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "segmentstore/groups/group.h"
#include "segmentstore/groups/transactional_id.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

class TransactionalIdTest : public ::testing::Test {
protected:
    Context context() { return {rules, random, now, room, room, 0, recoveries}; }
    // Lets every marker succeed, unless the parts are away.
    void deliver() {
        if (Change change = id.take_change(); !change.is_empty()) log.push_back(std::move(change));
        for (const TransactionMarker& marker : id.take_markers()) {
            sent.push_back(marker);
            id.report(marker, std::vector(marker.parts.size(), answer), now);
        }
    }
    Code finish(const std::function<Code(Attempt&)>& step) {
        Attempt attempt{user, connection};
        Code code = Code::kConcurrentTransactions;
        for (int round = 0; round < 3 && code == Code::kConcurrentTransactions; ++round) {
            code = step(attempt);
            deliver();
        }
        return code;
    }
    Code init(std::optional<Producer> known = std::nullopt, Time timeout = 1min) {
        return finish([&](Attempt& attempt) { return id.init(known, timeout, ++fresh_id, attempt, context()); });
    }
    Code add(Producer producer, std::int32_t index = 0) {
        const Part part{"t", index, "p"};
        return finish([&](Attempt& attempt) { return id.add(producer, {&part, 1}, attempt, context()); });
    }
    Code end(Producer producer, bool commits) {
        return finish([&](Attempt& attempt) { return id.end(producer, commits, attempt, context()); });
    }
    Producer start() {
        EXPECT_EQ(init(), Code::kNone);
        return id.head().producer;
    }
    void pass(Time time) {
        const Time until = now + time;
        while (id.exists() && id.due() <= until) {
            now = std::max(now, id.due());
            id.tick(context());
            deliver();
        }
        now = until;
    }
    void fail_over() {
        id = {};
        for (const Change& change : log) id.apply(change);
        id.resume(context(), newest_connection);
        pass(0s);
    }
    void set_epoch(std::int16_t epoch) {
        log.back().id_head->producer.epoch = epoch;
        fail_over();
    }

    Rules rules;
    SeededRandom random{1};
    Time now{0};
    std::size_t room = SIZE_MAX;
    std::uint32_t recoveries = 0;
    std::optional<std::string> user;
    std::int64_t connection = 0;
    std::int64_t newest_connection = 0;
    std::int64_t fresh_id = 100;
    Code answer = Code::kNone;
    TransactionalId id;
    std::vector<Change> log;
    std::vector<TransactionMarker> sent;
};

TEST_F(TransactionalIdTest, AnUnusedIdGetsEpochZeroAndNeedsAProducerId) {
    Attempt attempt;
    EXPECT_EQ(id.init({}, 1min, std::nullopt, attempt, context()), Code::kUnknownProducerId);
    EXPECT_EQ(init({}, 0s), Code::kInvalidTransactionTimeout);
    EXPECT_EQ(init({}, 24h + 1ms), Code::kInvalidTransactionTimeout);
    EXPECT_EQ(add({5, 0}), Code::kInvalidProducerIdMapping);
    EXPECT_TRUE(log.empty());
    EXPECT_EQ(init(Producer{5, 9}, 24h), Code::kNone);
    EXPECT_EQ(id.head().producer, (Producer{fresh_id, 0}));
    EXPECT_EQ(id.state(), "Empty");
    EXPECT_EQ(end(id.head().producer, true), Code::kInvalidTxnState);
}

TEST_F(TransactionalIdTest, ANewInstanceAbortsAndFencesTheOld) {
    const Producer old = start();
    EXPECT_EQ(add(old), Code::kNone);
    const Producer next = start();
    EXPECT_EQ(next, (Producer{old.id, 2}));
    EXPECT_EQ(sent.back().type, MarkerType::kAbort);
    EXPECT_EQ(sent.back().producer.epoch, 1);
    EXPECT_EQ(add(next), Code::kNone);
    EXPECT_EQ(add(old), Code::kProducerFenced);
    EXPECT_EQ(end(old, true), Code::kProducerFenced);
    EXPECT_EQ(init(old), Code::kProducerFenced);
    EXPECT_EQ(end(next, true), Code::kNone);
}

TEST_F(TransactionalIdTest, AProducerRaisesItsOwnEpochOnceHoweverOftenItAsks) {
    const Producer first = start();
    EXPECT_EQ(add(first), Code::kNone);
    for (int round = 0; round < 2; ++round) {
        EXPECT_EQ(init(first), Code::kNone);
        EXPECT_EQ(id.head().producer, (Producer{first.id, 1}));
        fail_over();
    }
    EXPECT_EQ(add({first.id, 1}), Code::kNone);
    EXPECT_EQ(init(first), Code::kNone);
    EXPECT_EQ(id.state(), "Ongoing");
}

TEST_F(TransactionalIdTest, TheLastEpochLeadsToANewProducerId) {
    for (const bool times_out : {false, true}) {
        const Producer last{start().id, kEpochMax};
        set_epoch(kEpochMax);
        EXPECT_EQ(add(last), Code::kNone);
        if (times_out) pass(1min);
        EXPECT_EQ(init(last), Code::kNone);
        EXPECT_EQ(sent.back().producer, (Producer{last.id, INT16_MAX}));
        const Producer next = id.head().producer;
        EXPECT_NE(next.id, last.id);
        EXPECT_EQ(next.epoch, 0);
        EXPECT_EQ(init(last), Code::kNone);
        EXPECT_EQ(id.head().producer, next);
        EXPECT_EQ(add(last), Code::kInvalidProducerIdMapping);
    }
}

TEST_F(TransactionalIdTest, ACommitCanBeRepeatedForAWeekAndNeverBecomesAnAbort) {
    const Producer producer = start();
    EXPECT_EQ(add(producer), Code::kNone);
    EXPECT_EQ(end(producer, true), Code::kNone);
    for (const Time pause : {Time{0}, Time{6 * 24h}}) {
        pass(pause);
        fail_over();
        ++connection;
        EXPECT_EQ(end(producer, true), Code::kNone);
        EXPECT_EQ(end(producer, false), Code::kInvalidTxnState);
        EXPECT_EQ(id.state(), "CompleteCommit");
    }
    pass(25h);
    EXPECT_TRUE(log.back().deletes());
    EXPECT_EQ(end(producer, true), Code::kInvalidProducerIdMapping);
}

TEST_F(TransactionalIdTest, TheTimeoutCountsFromTheFirstPartThroughFailovers) {
    EXPECT_EQ(init({}, 24h), Code::kNone);
    const Producer producer = id.head().producer;
    pass(1h);
    EXPECT_EQ(add(producer), Code::kNone);
    pass(12h);
    fail_over();
    EXPECT_EQ(add(producer, 1), Code::kNone);
    pass(12h - 1ms);
    EXPECT_EQ(id.state(), "Ongoing");
    pass(1ms);
    EXPECT_EQ(id.take_decision(), Decision::kTimedOut);
    EXPECT_EQ(sent.back().parts.size(), 2u);
    EXPECT_EQ(end(producer, true), Code::kProducerFenced);
    EXPECT_EQ(init(producer), Code::kNone);
}

TEST_F(TransactionalIdTest, ABusyProducerNeedsTwoRecordsAndItsBeginsDoNotWait) {
    const Producer producer = start();
    for (int round = 0; round < 3; ++round) {
        log.resize(1);
        EXPECT_EQ(add(producer), Code::kNone);
        EXPECT_EQ(sent.back().is_prepared, round == 1);
        EXPECT_EQ(end(producer, true), Code::kNone);
        EXPECT_FALSE(sent.back().is_prepared);
        EXPECT_EQ(log.size(), 3u);
        pass(round == 0 ? kPreparedFor / 2 : kPreparedFor);
    }
}

TEST_F(TransactionalIdTest, ADecisionWaitsForItsPartsAndOutlastsEverything) {
    const Producer producer = start();
    EXPECT_EQ(add(producer), Code::kNone);
    answer = Code::kNotLeaderOrFollower;
    EXPECT_EQ(end(producer, true), Code::kConcurrentTransactions);
    pass(1h);
    EXPECT_EQ(init(), Code::kConcurrentTransactions);
    EXPECT_EQ(add(producer), Code::kConcurrentTransactions);
    EXPECT_EQ(finish([&](Attempt& attempt) { return id.abort(attempt, context()); }), Code::kInvalidTxnState);
    EXPECT_EQ(id.state(), "PrepareCommit");
    answer = Code::kUnknownTopicOrPartition;
    pass(1s);
    EXPECT_EQ(sent.back().type, MarkerType::kCommit);
    EXPECT_EQ(end(producer, true), Code::kNone);
    EXPECT_EQ(add(producer), Code::kUnknownTopicOrPartition);
    answer = Code::kNone;
    EXPECT_EQ(add(producer), Code::kNone);
}

TEST_F(TransactionalIdTest, AnOlderConnectionEndsNothing) {
    const auto ends_after_a_move = [&] {
        const Producer producer = start();
        EXPECT_EQ(add(producer), Code::kNone);
        newest_connection = connection + 1;
        fail_over();
        return end(producer, true);
    };
    connection = 5;
    const Producer producer = start();
    EXPECT_EQ(add(producer), Code::kNone);
    connection = 4;
    EXPECT_EQ(end(producer, true), Code::kNetworkException);
    EXPECT_EQ(ends_after_a_move(), Code::kNetworkException);
    const sim::ScopedMutant mutant{"transactions.trust_old_connections"};
    EXPECT_EQ(ends_after_a_move(), Code::kNone);
}

TEST_F(TransactionalIdTest, AnIdBelongsToItsFirstUserAndNeedsRoom) {
    room = kIdWeight - 1;
    EXPECT_EQ(init(), Code::kThrottlingQuotaExceeded);
    room = kIdWeight;
    user = "ann";
    const Producer producer = start();
    fail_over();
    user = "bob";
    EXPECT_EQ(init(), Code::kTransactionalIdAuthorizationFailed);
    EXPECT_EQ(add(producer), Code::kTransactionalIdAuthorizationFailed);
    EXPECT_EQ(end(producer, false), Code::kTransactionalIdAuthorizationFailed);
    user = "ann";
    EXPECT_EQ(add(producer), Code::kNone);
    room = 0;
    EXPECT_EQ(add(producer, 1), Code::kThrottlingQuotaExceeded);
    EXPECT_EQ(end(producer, true), Code::kNone);
}

TEST_F(TransactionalIdTest, ARecoveryAbortsAndLeadsToANewProducerId) {
    const Producer producer = start();
    EXPECT_EQ(add(producer), Code::kNone);
    ++recoveries;
    fail_over();
    EXPECT_EQ(id.take_decision(), Decision::kRecovered);
    EXPECT_EQ(end(producer, true), Code::kProducerFenced);
    EXPECT_EQ(init(producer), Code::kNone);
    const Producer next = id.head().producer;
    EXPECT_NE(next.id, producer.id);
    ++recoveries;
    fail_over();
    EXPECT_EQ(add(next), Code::kInvalidProducerIdMapping);
}

class PendingOffsetsTest : public TransactionalIdTest {
protected:
    Code perform(MarkerType type, std::int64_t number, std::int16_t epoch = 0) {
        const Code code = group.perform({type, {7, epoch}, number}, context());
        reload();
        return code;
    }
    Code commit_later(std::int64_t offset, const Claim& claim = {}, std::int16_t epoch = 0) {
        OffsetEdit edit{"t", {1, 0}, {offset}};
        const Code code = group.commit_later({7, epoch}, 0, claim, {&edit, 1}, context());
        reload();
        return code == Code::kNone ? edit.code : code;
    }
    void reload() {
        if (Change change = group.take_change(); !change.is_empty()) log.push_back(std::move(change));
        const std::size_t weight = group.weight();
        group = {};
        for (const Change& change : log) change.deletes() ? void(group = {}) : group.apply(change);
        group.resume(context());
        EXPECT_EQ(group.weight(), weight);
    }
    void tick_after(Time time) {
        now += time;
        group.tick(context());
        reload();
    }
    std::int64_t offset() const { return group.find({1, 0}) != nullptr ? group.find({1, 0})->offset : -1; }

    Group group;
};

TEST_F(PendingOffsetsTest, AnOffsetIsUnstableUntilItsTransactionEnds) {
    EXPECT_EQ(commit_later(5), Code::kInvalidTxnState);
    for (const MarkerType type : {MarkerType::kAbort, MarkerType::kCommit}) {
        const std::int64_t number = type == MarkerType::kAbort ? 1 : 2;
        EXPECT_EQ(perform(MarkerType::kBegin, number), Code::kNone);
        EXPECT_FALSE(group.is_unstable({1, 0}));
        EXPECT_EQ(commit_later(5), Code::kNone);
        EXPECT_TRUE(group.is_unstable({1, 0}));
        EXPECT_FALSE(group.is_unstable({1, 1}));
        EXPECT_EQ(offset(), -1);
        EXPECT_EQ(group.remove(), Code::kNonEmptyGroup);
        EXPECT_EQ(perform(type, number), Code::kNone);
        EXPECT_FALSE(group.is_unstable({1, 0}));
        EXPECT_EQ(commit_later(6), Code::kInvalidTxnState);
    }
    EXPECT_EQ(offset(), 5);
}

TEST_F(PendingOffsetsTest, ADeposedCoordinatorAndAFencedProducerChangeNothing) {
    EXPECT_EQ(perform(MarkerType::kAbort, 1, 1), Code::kNone);
    EXPECT_EQ(perform(MarkerType::kBegin, 1), Code::kInvalidTxnState);
    EXPECT_EQ(perform(MarkerType::kBegin, 2, 2), Code::kNone);
    EXPECT_EQ(commit_later(4, {}, 0), Code::kInvalidProducerEpoch);
    EXPECT_EQ(commit_later(5, {}, 2), Code::kNone);
    EXPECT_EQ(perform(MarkerType::kCommit, 1), Code::kNone);
    EXPECT_EQ(perform(MarkerType::kBegin, 2, 2), Code::kNone);
    EXPECT_TRUE(group.is_unstable({1, 0}));
    EXPECT_EQ(offset(), -1);
}

TEST_F(PendingOffsetsTest, AMemberMustHaveTheGroupsGeneration) {
    rules.initial_delay = 0s;
    group.members().join({"g", 10'000, 10'000, "", {}, "p", {{"x", {}}}}, {1}, context());
    const auto joined = std::get<JoinGroupResponse>(group.members().take_replies().at(0).message);
    EXPECT_EQ(perform(MarkerType::kBegin, 1), Code::kNone);
    EXPECT_EQ(commit_later(1, {joined.member_id, {}, joined.generation_id - 1}), Code::kIllegalGeneration);
    EXPECT_EQ(commit_later(1, {"gone", {}, joined.generation_id}), Code::kUnknownMemberId);
    EXPECT_FALSE(group.is_unstable({1, 0}));
    EXPECT_EQ(commit_later(2, {joined.member_id, {}, joined.generation_id}), Code::kNone);
    EXPECT_EQ(commit_later(3), Code::kNone);
}

TEST_F(PendingOffsetsTest, ALaterCommitWins) {
    EXPECT_EQ(perform(MarkerType::kBegin, 1), Code::kNone);
    EXPECT_EQ(commit_later(5), Code::kNone);
    OffsetEdit edit{"t", {1, 0}, {2}};
    EXPECT_EQ(group.commit({}, {&edit, 1}, context()), Code::kNone);
    reload();
    EXPECT_EQ(perform(MarkerType::kCommit, 1), Code::kNone);
    EXPECT_EQ(offset(), 2);
}

TEST_F(PendingOffsetsTest, AFullGroupRefusesBeginsAndOffsetsButNoEnd) {
    room = 0;
    EXPECT_EQ(perform(MarkerType::kBegin, 1), Code::kInvalidCommitOffsetSize);
    EXPECT_EQ(perform(MarkerType::kAbort, 1), Code::kNone);
    EXPECT_FALSE(group.exists());
    room = 1000;
    EXPECT_EQ(perform(MarkerType::kBegin, 2), Code::kNone);
    EXPECT_EQ(commit_later(5), Code::kNone);
    room = 0;
    EXPECT_EQ(commit_later(6), Code::kInvalidCommitOffsetSize);
    EXPECT_EQ(perform(MarkerType::kCommit, 2), Code::kNone);
    EXPECT_EQ(offset(), 5);
}

TEST_F(PendingOffsetsTest, ATransactionWaitsForItsCoordinatorUntilARecovery) {
    EXPECT_EQ(perform(MarkerType::kBegin, 1), Code::kNone);
    EXPECT_EQ(commit_later(5), Code::kNone);
    tick_after(30 * 24h);
    ++recoveries;
    tick_after(1min);
    EXPECT_TRUE(group.is_unstable({1, 0}));
    tick_after(kExpiryCheckEvery);
    EXPECT_FALSE(group.exists());
}

// The simulation meets these cases too rarely.
TEST_F(PendingOffsetsTest, EachPlantedMistakeChangesAnAnswer) {
    const auto answers = [&] {
        group = {};
        log.clear();
        std::vector<Code> codes{perform(MarkerType::kAbort, 1), perform(MarkerType::kBegin, 1),
                                perform(MarkerType::kBegin, 2, 2), commit_later(4, {}, 0), commit_later(5, {}, 2)};
        codes.push_back(group.is_unstable({1, 0}) ? Code::kUnstableOffsetCommit : Code::kNone);
        id = {};
        answer = Code::kNone;
        const Producer producer = start();
        codes.push_back(add(producer));
        answer = Code::kNotLeaderOrFollower;
        codes.push_back(end(producer, true));
        answer = Code::kNone;
        codes.push_back(add(producer));
        return codes;
    };
    const std::vector<Code> right = answers();
    for (const char* name : {"transactions.always_stable", "transactions.begin_before_ends",
                             "transactions.group_forgets_ends", "transactions.group_ignores_epoch"}) {
        const sim::ScopedMutant mutant{name};
        EXPECT_NE(answers(), right) << name;
    }
}

TEST(TransactionChanges, HaveTheDocumentedBytes) {
    const Change of_id{
        .key = {"s", "i", true},
        .time = Time{9},
        .replaces = true,
        .id_head = IdHead{"u", {1, 2}, {-1, -1}, Time{3}, 4, Stage::kCommitting, Ending::kCommit, true, Time{5}, 6, 7},
        .parts = {{"t", 8, "p"}, {.name = "g"}}};
    const Change of_group{.key = {"s", "g"},
                          .removed_pending = {1},
                          .pending = {{2, {3, 4, true, Time{5}, 6, {{8, {"t", {{1, {10, -1, "", Time{0}}}}}}}}}}};
    const std::pair<const Change&, const char*> cases[] = {
        {of_id,
         "01 0000000000000009 0000000173 0000000169 03"
         "08 0000000175 0000000000000001 0002 ffffffffffffffff ffff 0000000000000003 0000000000000004 02 01 01"
         "0000000000000005 0000000000000006 00000007"
         "09 0000000174 00000008 0000000170 09 00000000 00000000 0000000167"},
        {of_group,
         "01 0000000000000000 0000000173 0000000167 00 06 0000000000000001"
         "07 0000000000000002 0003 0000000000000004 01 0000000000000005 00000006 00000001"
         "0000000000000008 0000000174 00000001 00000001 000000000000000a ffffffff 00000000 0000000000000000"}};
    for (const auto& [change, hex] : cases) {
        ByteBuffer bytes;
        encode_change(change, bytes);
        EXPECT_EQ(to_hex(bytes.view().subspan(12)), to_hex(from_hex(hex)));
        Change decoded;
        EXPECT_EQ(decode_change(bytes, decoded).value(), bytes.size());
        EXPECT_EQ(decoded, change);
        // A group has no items of an id, and the reverse.
        bytes[31] ^= std::byte{2};
        BigEndianWriter{bytes}.patch_u32(8, crc32c(bytes.view().subspan(12)));
        EXPECT_TRUE(decode_change(bytes, decoded).error().is(ErrorCode::kCorrupt));
    }
    const TransactionMarker marker{MarkerType::kCommit, {1, 2}, 3, Time{4}, "s", {{"t", 8, "p"}}};
    const Bytes bytes = encode_marker(marker);
    EXPECT_EQ(to_hex(bytes), to_hex(from_hex("01 01 0000000000000001 0002 0000000000000003 0000000000000004 0000000173"
                                             "0000000174 00000008 0000000170")));
    EXPECT_EQ(decode_marker(bytes).value(), marker);
    EXPECT_TRUE(decode_marker(bytes.view().first(bytes.size() - 1)).error().is(ErrorCode::kBadRequest));
}

}  // namespace
}  // namespace millrace::kafka::groups
