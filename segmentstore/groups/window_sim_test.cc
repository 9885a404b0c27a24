// SPDX-License-Identifier: Apache-2.0
//
// Goal: a queue loses no record, repeats no finished one, and never has two of a key out.
// Method: a seed applies steps to a window and to a plain list, with deletions, short memory, and new owners that
// know only the stored bytes.
#include <gtest/gtest.h>

#include <array>

#include "common/runtime/random.h"
#include "segmentstore/groups/window.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::groups {
namespace {

const GroupKey kQueueKey{"shop", "mail", false, PartitionKey{7, 0}};

void store_queue_change(Change change, ByteBuffer& log) {
    change.key = kQueueKey;
    if (!change.is_empty()) encode_change(change, log);
}

class QueueModel {
public:
    explicit QueueModel(std::uint64_t seed) : random_{seed} {}

    // Returns the first broken rule.
    std::string run() {
        queue_.begin({1}, 0);
        window_.emplace(queue_, settings_, now_);
        for (int step = 0; step < 600 && fault_.empty(); ++step) {
            const std::uint64_t kind = below(21);
            if (kind < 3) append();
            if (kind >= 3 && kind < 6) read();
            if (kind >= 6 && kind < 10) take();
            if (kind >= 10 && kind < 14) settle(1 + below(3), static_cast<Outcome>(1 + below(5)));
            if (kind == 14) pass_time(Time{100 * below(5)});
            if (kind == 15) remove();
            if (kind == 16) write_letters(random_.one_in(2));
            if (kind == 17) window_->set_limit(500 + below(30'000), !random_.one_in(4));
            if (kind == 20 && random_.one_in(4)) configure();
            store_queue_change(queue_.take_change(), log_);
            if (kind == 18) fail_over();
            if (kind == 19) {
                log_.clear();
                store_queue_change(queue_.whole(), log_);
            }
            compare();
        }
        drain();
        return fault_;
    }

private:
    using Outcome = Window::Outcome;
    using enum RecordState;
    struct Entry {
        std::optional<std::string> key;
        std::string value;
        Mark mark{};
        Time until{0};
        bool is_deleted = false;
    };

    std::uint64_t below(std::uint64_t bound) { return random_.between(0, bound); }
    void expect(bool holds, const char* rule, std::int64_t offset) {
        if (!holds && fault_.empty()) fault_ = rule + (" at " + std::to_string(offset));
    }
    static bool is_open(const Entry& one) {
        return one.mark.state == kLocked || is_dying(one.mark.state) ||
               (one.mark.state != kFinished && !one.is_deleted);
    }
    Time pause_of(const Entry& one) const {
        return std::min(settings_.retry * (1 << (one.mark.deliveries - 1)), settings_.lock);
    }

    Time end_of_lock(const Entry& one) const { return now_ + std::max<Time>(one.mark.length, settings_.lock); }

    void configure() {
        settings_.is_ordered = !random_.one_in(4);
        settings_.lock = Time{1000 + 500 * below(2)};
        window_->configure(settings_);
    }
    // The gaps stand for markers, aborted records and recoveries.
    void append() {
        Entry& one = list_[end_] = {std::to_string(below(5)), std::to_string(end_) + std::string(below(3) * 600, '.')};
        if (random_.one_in(8)) one.key.reset();
        end_ += random_.one_in(30) ? std::int64_t{1} << 33 : random_.one_in(4) ? 3 : 1;
    }
    void read() {
        std::int64_t cursor = window_->lacking().value_or(window_->filled());
        std::uint64_t left = 1 + below(8);
        for (auto next = list_.lower_bound(cursor - 2); next != list_.end(); ++next) {
            const auto& [offset, one] = *next;
            if (one.is_deleted) continue;
            const Record record{0, offset, one.key ? std::optional{as_bytes(*one.key)} : std::nullopt,
                                as_bytes(one.value)};
            const bool is_new = offset >= cursor;
            if (!window_->offer(cursor, offset, record, offset % 7 == 0) || (is_new && --left == 0)) return;
        }
        window_->pass(cursor, end_);
    }
    void take() {
        const std::uint64_t holder = 1 + below(3);
        const Window::Slots slots = window_->choose(1 + below(4), below(5000));
        ByteBuffer batches;
        Window::write(slots, batches);
        window_->lock(slots, holder, now_);
        for (ByteView rest = batches.view(); !rest.empty();) {
            RecordWalk walk = RecordWalk::open(rest, decompressor_).value();
            for (Record record; walk.next(record);) {
                const std::int64_t offset = walk.header().base_offset + record.offset_delta;
                Entry& one = list_.at(offset);
                expect(as_text(*record.value) == one.value && record.timestamp == offset, "another record", offset);
                expect(one.mark.state == kWaiting && !one.is_deleted, "a record that is not ready", offset);
                expect(one.mark.deliveries < 2 || slots.size() == 1, "a third delivery in company", offset);
                for (auto other = list_.begin(); other->first < offset && settings_.is_ordered && one.key; ++other)
                    expect(other->second.key != one.key || !is_open(other->second) ||
                               (other->second.is_deleted && is_dying(other->second.mark.state)),
                           "two records of a key", offset);
                for (auto other = list_.find(offset); other != list_.end() && settings_.is_ordered && one.key; ++other)
                    expect(other->second.key != one.key || other->second.mark.state != kLocked, "two locks of a key",
                           offset);
                one.mark = {kLocked, static_cast<std::int16_t>(one.mark.deliveries + 1), holder,
                            std::chrono::ceil<LockLength>(settings_.lock),
                            settings_.is_ordered ? LockOrder::kAllOfKey : LockOrder::kNone};
                one.until = now_ + settings_.lock;
            }
            rest = rest.subspan(walk.header().size);
        }
    }
    void end_lock(Entry& one, Outcome outcome) {
        const bool is_given_up = outcome == Outcome::kReject || one.mark.deliveries >= settings_.delivery_limit;
        one.mark = {kLocked, one.mark.deliveries};
        one.until = now_ + pause_of(one);
        if (outcome == Outcome::kAccept || (is_given_up && settings_.dead_letters.empty())) {
            dead_ += outcome != Outcome::kAccept ? 1 : 0;
            one.mark = {kFinished};
        } else if (is_given_up) {
            one.mark.state = outcome == Outcome::kReject ? kRejected : kExhausted;
        } else {
            one.mark.state = outcome == Outcome::kRelease && one.until > now_ ? kPaused : kWaiting;
        }
    }
    void settle(std::uint64_t holder, Outcome outcome) {
        for (auto& [offset, one] : list_) {
            if (random_.one_in(2)) continue;
            const bool holds = one.mark.holder == holder;
            expect(window_->settle(holder, offset, offset + 1, outcome, now_) == (holds ? 1 : 0), "another holder",
                   offset);
            if (holds && outcome == Outcome::kRenew) one.until = std::max(one.until, end_of_lock(one));
            if (holds && outcome != Outcome::kRenew) end_lock(one, outcome);
        }
    }
    void pass_time(Time time) {
        window_->expire(now_ += time);
        for (auto& [offset, one] : list_) {
            if (one.until <= now_ && one.mark.state == kPaused) one.mark.state = kWaiting;
            if (one.until <= now_ && one.mark.state == kLocked) end_lock(one, Outcome::kReturn);
        }
    }
    // A cleaning removes any records, and a truncation the oldest.
    void remove() {
        std::int64_t cursor = 0;
        const std::int64_t start = random_.one_in(3) ? std::min(queue_.next_unfinished(0) + 3, end_) : 0;
        for (auto& [offset, one] : list_) one.is_deleted |= start > 0 ? offset < start : random_.one_in(8);
        start > 0 ? window_->pass(cursor, start) : window_->drop_bytes();
    }
    void write_letters(bool succeeds) {
        std::vector<std::int64_t> offsets;
        for (const Window::Slot* const slot : window_->next_letters(3000)) {
            const Entry& one = list_.at(offsets.emplace_back(slot->offset));
            expect(is_dying(one.mark.state), "a letter for a living record", slot->offset);
            expect(one.is_deleted ? slot->is_deleted : as_text(*slot->record().value) == one.value, "another letter",
                   slot->offset);
        }
        for (std::size_t i = 0; i < offsets.size() && succeeds; ++i, ++dead_) {
            window_->bury(offsets[i]);
            list_.at(offsets[i]).mark = {kFinished};
        }
    }
    void fail_over() {
        queue_ = {};
        Change change;
        for (ByteView rest = log_.view(); !rest.empty(); queue_.apply(change))
            rest = rest.subspan(decode_change(rest, change).value());
        window_.emplace(queue_, settings_, now_);
        for (auto& [offset, one] : list_)
            one.until = one.mark.state == kPaused ? now_ + pause_of(one) : end_of_lock(one);
    }
    void compare() {
        std::int64_t locked = 0;
        for (const auto& [offset, one] : list_) {
            const Mark stored = queue_.mark_at(offset);
            expect(stored == one.mark || (stored.state == kFinished && !is_open(one)), "another state", offset);
            locked += one.mark.state == kLocked ? 1 : 0;
        }
        expect(locked == queue_.locked() && locked <= settings_.locks_max && dead_ == queue_.head().dead,
               "another count", 0);
    }
    void drain() {
        window_->set_limit(500 + below(10'000), true);
        for (int turn = 0; turn < 2000 && fault_.empty() && queue_.next_unfinished(0) < end_; ++turn) {
            read();
            take();
            for (const std::uint64_t holder : {1u, 2u, 3u}) settle(holder, Outcome::kAccept);
            write_letters(true);
            pass_time(Time{100});
        }
        for (const auto& [offset, one] : list_) expect(!is_open(one), "a record is left", offset);
        expect(queue_.runs().size() == 1 && window_->weight() == 0, "memory is left", end_);
    }

    SeededRandom random_;
    ShareSettings settings_{.lock = Time{1000},
                            .retry = Time{200 * below(2)},
                            .delivery_limit = static_cast<std::int16_t>(2 + below(4)),
                            .locks_max = static_cast<std::int32_t>(2 + below(10)),
                            .is_ordered = !random_.one_in(4),
                            .dead_letters = random_.one_in(4) ? "" : "failed",
                            .copies_dead = true};
    std::map<std::int64_t, Entry> list_;
    std::int64_t end_ = 0;
    std::int64_t dead_ = 0;
    Time now_{0};
    Queue queue_;
    std::optional<Window> window_;
    ByteBuffer log_;
    Decompressor decompressor_;
    std::string fault_;
};

class QueueSeeds : public sim::SeededTest {};
TEST_P(QueueSeeds, AgreeWithAPlainList) { EXPECT_EQ(QueueModel{seed()}.run(), ""); }
INSTANTIATE_TEST_SUITE_P(Seeds, QueueSeeds, sim::seeds(30), sim::seed_name);

TEST(QueueMutants, AreNoticed) {
    for (const char* name : {"queues.new_owner_frees_locks", "queues.two_records_of_a_key",
                             "queues.letter_after_finish", "queues.deleted_lock_frees_key"}) {
        const sim::ScopedMutant mutant{name};
        std::uint64_t seed = 1;
        while (seed <= 100 && QueueModel{seed}.run().empty()) ++seed;
        EXPECT_LE(seed, 100u) << name;
    }
}

TEST(QueueOrder, AnAbortedRecordWaitsForTheLockThatHasPassedIt) {
    Queue queue;
    queue.begin({1}, 0);
    Window window{queue, {.is_committed = true, .is_ordered = true}, {}};
    const auto read = [&window](std::initializer_list<std::int64_t> offsets) {
        for (std::int64_t cursor = 0; const std::int64_t offset : offsets)
            window.offer(cursor, offset, {.key = as_bytes(std::string_view{offset == 0 ? "a" : "b"})});
    };
    read({0, 2});
    window.lock(window.choose(2, SIZE_MAX), 9, {});
    window.configure({.is_ordered = true});
    read({0, 1, 2});
    EXPECT_EQ(window.ready(), 0u);
    window.settle(9, 0, 3, Window::Outcome::kRelease, {});
    EXPECT_EQ(window.ready(), 2u);
}

// Returns the stored bytes for each record, if 32 workers take so many at a time, and one key is stuck.
double stored_per_record(std::size_t at_once, bool is_ordered) {
    constexpr std::int64_t kFirst = 1'000'000'000;
    constexpr std::int64_t kRecords = 20'000;
    Queue queue;
    queue.begin({1}, kFirst);
    Window window{queue, {.locks_max = 20'000, .is_ordered = is_ordered}, {}};
    SeededRandom random{1};
    ByteBuffer log;
    std::int64_t cursor = kFirst;
    for (std::uint64_t turn = 0; turn < 2 || queue.locked() > 1; ++turn) {
        while (cursor < kFirst + kRecords && window.size() < 2000) {
            const std::string key = std::to_string(random.between(0, 200));
            window.offer(cursor, cursor, {.key = as_bytes(key)});
        }
        const std::uint64_t holder = turn == 0 ? 99 : 1 + turn % 32;
        window.settle(holder, 0, INT64_MAX, Window::Outcome::kAccept, {});
        window.lock(window.choose(turn == 0 ? 1 : at_once, SIZE_MAX), holder, {});
        store_queue_change(queue.take_change(), log);
    }
    // The stuck key costs only its own records.
    EXPECT_LT(window.size(), 150u);
    EXPECT_LE(queue.runs().size(), window.size() + 2);
    return static_cast<double>(log.size()) / kRecords;
}

TEST(QueueLog, CostsLittleForEachRecord) {
    const std::array bytes{stored_per_record(1, true), stored_per_record(4, true), stored_per_record(500, false)};
    RecordProperty("bytes", ::testing::PrintToString(bytes));
    EXPECT_LT(bytes[0], 80);
    EXPECT_LT(bytes[1], 26);
    EXPECT_LT(bytes[2], 0.3);
}

// docs/formats/kafka-queues.md has these bytes.
TEST(QueueLog, HasTheDocumentedItems) {
    const Mark lock{RecordState::kLocked, 1, 9, std::chrono::seconds{30}, LockOrder::kAllOfKey};
    const QueueChange change{{}, {{0, 300, {RecordState::kFinished}}, {300, 302, lock}, {305, 306, lock}}};
    const ByteBuffer bytes = from_hex("0f 05 00 01 00 ac02  0f 01 01 0000000000000009 8507 02 ac02 02 03 01");
    ByteBuffer encoded;
    encode_queue_items(change, encoded);
    EXPECT_EQ(encoded, bytes);
    QueueChange decoded;
    EXPECT_EQ(decode_queue_items(bytes, decoded), Decoded::kWhole);
    EXPECT_EQ(decoded, change);
    for (const char* bad : {"0f 06 01 00", "0f 05 00 01 00 00", "0f 00 01 01 00 818001", "0f 05 00 02 00 01", "01"})
        EXPECT_EQ(decode_queue_items(from_hex(bad), decoded), Decoded::kMalformed) << bad;
    EXPECT_EQ(decode_queue_items(from_hex("10"), decoded), Decoded::kNewer);
}

}  // namespace
}  // namespace millrace::kafka::groups
