// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/book.h"

#include <gtest/gtest.h>

#include "common/metadata/tree_rules.h"
#include "common/runtime/random.h"
#include "controller/transactions/leases.h"

namespace millrace::controller::transactions {
namespace {

using namespace std::chrono_literals;

class TransactionBook : public ::testing::Test {
protected:
    TransactionBook() {
        stream_.set_state(records::StreamRecord::ACTIVE);
        state_.record.set_stream(~std::uint64_t{0});
    }
    void enter_epoch(std::uint32_t epoch) {
        stream_.mutable_current()->set_epoch(epoch);
        stream_.mutable_current()->set_reference_epoch(epoch);
    }
    Id committing() {
        const Id id = book_.create(10s).value();
        book_.commit(id, "", 0);
        return id;
    }
    // Fills pages with aborts. One committed transaction precedes those of each page.
    void fill_pages(int count, std::chrono::milliseconds now) {
        for (; count > 0; --count) {
            records::TransactionsRecord& record = state_.record;
            record.mutable_aborted_steps()->Resize(kAbortsPerPage - 1, 1);
            record.set_aborted_steps(0, static_cast<std::int64_t>(record.next_number()) + 1);
            record.set_next_number(record.next_number() + kAbortsPerPage);
            const Id last = book_.create(10s).value();
            book_.abort(last);
            book_.finish_aborts({last}, now.count());
        }
    }

    const std::shared_ptr<store::StoredStream> stored_ = std::make_shared<store::StoredStream>();
    records::StreamRecord& stream_ = stored_->record;
    store::StoredTransactions state_ = [this] {
        store::StoredTransactions state;
        state.stream = stored_;
        return state;
    }();
    Book book_{state_};
};

TEST_F(TransactionBook, IdsHaveTheEpochOnTopAndAPositiveLowHalf) {
    enter_epoch(3);
    EXPECT_EQ(segment_of({"s", "t"}, SegmentId::of(7, StreamEpoch{2}), book_.create(10s).value()),
              "s/t/7.#epoch.2#transaction.00000003ffffffff7fffff0000000000");
}

TEST_F(TransactionBook, CommitsNothingFromBeforeARestoreAndReusesNoId) {
    const Id committed = committing();
    const Id open = book_.create(10s).value();
    const Id bound = book_.create(10s).value();
    ASSERT_TRUE(book_.bind({bound}, {}).value());
    const Id lost = Id::of(state_.record.stream(), 0, 3);
    stream_.add_lost_transactions(3);
    stream_.add_lost_transactions(1000);

    const Id fresh = committing();
    EXPECT_EQ(fresh.number(state_.record.stream()), 1000u);
    EXPECT_EQ(book_.find(fresh).state, State::kCommitting);
    EXPECT_EQ(book_.find(lost).state, State::kUnknown);
    EXPECT_EQ(book_.find(committed).state, State::kCommitting);
    EXPECT_FALSE(book_.bind({open}, {}).value());
    book_.commit(open, "", 0);
    EXPECT_EQ(book_.find(open).state, State::kAborting);
    book_.settle({bound}, {});
    EXPECT_EQ(book_.find(bound).state, State::kCommitting);
}

TEST_F(TransactionBook, APublishedScaleWaitsOnlyForAdmittedCommits) {
    const Id early = committing();
    book_.follow_stream();
    stream_.set_state(records::StreamRecord::SCALING);
    stream_.mutable_scale()->set_published(true);
    const Id late = committing();
    book_.follow_stream();
    EXPECT_FALSE(book_.allows_step());
    book_.finish_commits({early});
    book_.follow_stream();
    EXPECT_TRUE(book_.allows_step());
    EXPECT_EQ(book_.find(late).state, State::kCommitting);
}

TEST_F(TransactionBook, RefusesACommitWhoseRollHasNoEpochsLeft) {
    const Id old = book_.create(10s).value();
    enter_epoch(stream::kMaxEpoch - 1);
    book_.commit(old, "", 0);
    EXPECT_EQ(book_.find(old).state, State::kAborting);
    EXPECT_EQ(book_.find(committing()).state, State::kCommitting);
}

TEST_F(TransactionBook, ForgetsOnlyOldPagesAndNeverTakesAnAbortForACommit) {
    fill_pages(kPagesMin, 0h);
    fill_pages(4, 23h);
    EXPECT_EQ(outcome_of(state_.record, 0).state, State::kCommitted);
    EXPECT_EQ(outcome_of(state_.record, 1).unless_in_pages, std::vector<std::uint64_t>{0});
    EXPECT_TRUE(lists(state_.new_pages.at(0).steps(), 1));
    fill_pages(10, 25h);
    EXPECT_EQ(state_.record.pages_size(), kPagesMin);
    EXPECT_EQ(state_.dropped_pages.size(), 14u);
    EXPECT_EQ(outcome_of(state_.record, 1).state, State::kUnknown);
    EXPECT_EQ(outcome_of(state_.record, 14 * (kAbortsPerPage + 1)).state, State::kCommitted);
}

TEST_F(TransactionBook, TheLargestRecordFitsANode) {
    enter_epoch(60'000);
    state_.record.set_next_number(std::uint64_t{1} << 39);
    fill_pages(kPagesMax + 1, 500'000h);
    EXPECT_EQ(state_.record.pages_size(), kPagesMax);
    for (int i = 0; i < kUnfinishedMax; ++i) {
        const Id id = book_.create(168h).value();
        if (i < 200) book_.commit(id, std::string(kWriterIdBytesMax, 'w'), -1);
    }
    EXPECT_EQ(state_.record.committing_size(), 128);
    EXPECT_EQ(book_.create(10s).error().code(), ErrorCode::kFailedPrecondition);
    // An event time takes more room than a lease.
    EXPECT_LT(state_.record.ByteSizeLong() + 13 * kUnfinishedMax, metadata::kMaxValueBytes);
}

TEST_F(TransactionBook, APauseOfTheControllerDoesNotEndALease) {
    const Id id = book_.create(10s).value();
    Leases leases;
    MonotonicTime now{1h};
    leases.tick(book_, now);
    leases.tick(book_, now += 1h);
    for (int second = 1; second < 10; ++second) {
        EXPECT_EQ(book_.find(id).state, State::kOpen);
        leases.tick(book_, now += 1s);
    }
    EXPECT_EQ(book_.find(id).state, State::kAborting);
}

TEST_F(TransactionBook, SurvivesDamagedRecords) {
    std::set<Id> ids;
    for (int i = 0; i < 4; ++i) ids.insert({committing(), book_.create(10s).value()});
    book_.follow_stream();
    book_.finish_commits({*ids.begin()});
    const std::string sound = state_.record.SerializeAsString();
    SeededRandom random{1};
    int accepted = 0;
    for (int i = 0; i < 3000; ++i) {
        std::string bytes = sound;
        for (int hit = 0; hit <= i % 3; ++hit)
            bytes[random.between(0, bytes.size())] = static_cast<char>(random.next());
        const auto record = store::parse_transactions("/path", bytes);
        if (!record) continue;
        ++accepted;
        state_.record = *record;
        for (const Id id : ids) random.one_in(2) ? book_.commit(id, "w", 1) : book_.abort(id);
        book_.follow_stream();
        book_.finish_commits(ids);
        book_.finish_aborts(ids, 0);
        EXPECT_TRUE(store::parse_transactions("/path", state_.record.SerializeAsString()).ok());
    }
    EXPECT_GT(accepted, 100);
}

}  // namespace
}  // namespace millrace::controller::transactions
