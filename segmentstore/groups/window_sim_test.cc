// SPDX-License-Identifier: Apache-2.0
//
// Goal: a queue accounts for every record, repeats no finished one, never has two of a key out, and lets no key stop
// another.
// Method: a seed applies steps to a window and to a plain list, with deletions, retries, short memory, an upgrade, and
// new owners that know only the stored bytes.
#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <tuple>

#include "common/model/topic.h"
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

// With `is_cut`, a crash comes before the parked records are appended.
void rewrite_queue(const Queue& queue, ByteBuffer& log, bool is_cut = false) {
    if (!is_cut) log.clear();
    store_queue_change(queue.whole(), log);
    for (ParkedRecord place; !is_cut;) {
        Change part = queue.next_parked_part(place);
        if (part.is_empty()) break;
        store_queue_change(std::move(part), log);
    }
}

void load_queue(ByteView log, Queue& queue) {
    queue = {};
    for (Change change; !log.empty(); queue.apply(change)) log = log.subspan(decode_change(log, change).value());
}

class QueueModel {
public:
    explicit QueueModel(std::uint64_t seed) : random_{seed} {}

    // Returns the first broken rule.
    std::string run() {
        queue_.begin({1}, end_);
        window_.emplace(queue_, settings_, now_);
        for (int step = 0; step < 600 && fault_.empty(); ++step) {
            const std::uint64_t kind = below(24);
            if (kind < 3) append();
            if ((kind >= 3 && kind < 6) || kind > 21) read();
            if (kind >= 6 && kind < 10) take();
            if (kind >= 10 && kind < 14) {
                const std::uint64_t holder = 1 + below(3);
                settle(holder, static_cast<Outcome>(1 + below(8)));
            }
            if (kind == 14) pass_time(Time{100 * below(5)});
            if (kind == 15 && deletes_) remove();
            if (kind == 16) write_letters(random_.one_in(2));
            if (kind == 17) {
                const auto limit = 500 + below(random_.one_in(4) ? 30'000 : 6000);
                window_->set_limit(limit, !random_.one_in(4));
                window_->set_memory({.may_park = !random_.one_in(4)});
            }
            if (kind == 20 && reconfigures_ && random_.one_in(4)) configure();
            if (kind == 21 && random_.one_in(6)) retry();
            store();
            if (kind == 18) fail_over();
            if (kind == 19) rewrite_queue(queue_, log_, random_.one_in(2));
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
        bool may_return = false;  // by a retry
        bool was_parked = false;
        std::size_t company = 0;      // the size of its last reply
        std::uint64_t passed_by = 0;  // the worker that has passed it on
    };

    std::uint64_t below(std::uint64_t bound) { return random_.between(0, bound); }
    void expect(bool holds, const char* rule, std::int64_t offset) {
        if (!holds && fault_.empty()) fault_ = rule + (" at " + std::to_string(offset));
    }
    static bool is_open(const Entry& one) {
        return one.mark.state == kLocked || is_dying(one.mark.state) ||
               (one.mark.state != kFinished && !one.is_deleted);
    }
    // The pause of a parked record ends only when its turn comes.
    bool is_waiting(const Entry& one) const {
        return one.mark.state == kWaiting || (one.mark.state == kPaused && one.until <= now_);
    }
    static bool is_in_prelude(std::int64_t offset) {
        return offset > kOffsetAfterPrelude / 2 && offset < kOffsetAfterPrelude;
    }
    // Copies the pauses that the window has ended early, if `may_end` allows that.
    void follow_ended_pauses(const std::function<bool(const Entry&)>& may_end) {
        for (auto& [offset, one] : list_) {
            const ParkedRecord* const parked = queue_.parked().find(hash_of(offset, one), offset);
            const RecordState state = parked != nullptr ? parked->state : queue_.mark_at(offset).state;
            if (one.mark.state == kPaused && state == kWaiting && may_end(one)) one.mark.state = kWaiting;
        }
    }
    bool is_stuck(const Entry& one) const { return one.key && stuck_keys_.contains(*one.key); }
    static std::uint64_t hash_of(std::int64_t offset, const Entry& one) {
        return one.key ? key_hash(as_bytes(*one.key)) : ~static_cast<std::uint64_t>(offset);
    }
    Time pause_of(const Entry& one) const {
        const int count = std::min<int>(one.mark.deliveries, 10);
        if (settings_.retry > Time{0}) return std::min(settings_.retry * (1 << std::max(count - 1, 0)), settings_.lock);
        return settings_.delivery_limit > 0 || count < 5 ? Time{0}
                                                         : std::min(Time{1000 << (count - 5)}, settings_.lock);
    }
    Time end_of_lock(const Entry& one) const { return now_ + std::max<Time>(one.mark.length, settings_.lock); }

    void store() { store_queue_change(queue_.take_change(), log_); }
    void configure() {
        settings_.is_ordered = !random_.one_in(4);
        settings_.lock = Time{1000 + 500 * below(2)};
        window_->configure(settings_);
        // After a failover, the pause of a parked record follows the present settings.
        for (auto& [offset, one] : list_) {
            if (queue_.parked().find(hash_of(offset, one), offset) != nullptr) one.until = now_;
        }
    }
    // The gaps stand for markers, aborted records and recoveries.
    void append() {
        for (std::uint64_t left = random_.one_in(8) ? 8 : 1; left > 0; --left) {
            Entry& one = list_[end_] = {std::to_string(random_.one_in(2) ? 0 : below(keys_)),
                                        std::to_string(end_) + std::string(below(3) * 600, '.')};
            if (random_.one_in(8) || is_in_prelude(end_)) one.key.reset();
            end_ += random_.one_in(30) ? std::int64_t{1} << 33 : random_.one_in(4) ? 3 : 1;
        }
    }
    void read_at(std::int64_t first, bool is_paid) {
        Window::Read read{first, is_paid};
        std::uint64_t left = 1 + below(12);
        auto next = list_.lower_bound(first - 2);
        for (; next != list_.end(); ++next) {
            const auto& [offset, one] = *next;
            if (one.is_deleted) continue;
            const Record record{0, offset, one.key ? std::optional{as_bytes(*one.key)} : std::nullopt,
                                as_bytes(one.value)};
            const bool is_new = offset >= read.cursor;
            if (!window_->offer(read, offset, record, offset % 7 == 0) || (is_new && --left == 0)) break;
        }
        if (next == list_.end()) window_->pass(read, end_);
        window_->end_read(read);
    }
    void read() {
        window_->make_room(now_);
        const auto lack = random_.one_in(3) ? std::nullopt : window_->lacking();
        read_at(lack ? lack->offset : window_->filled(), lack && lack->unpaid_bytes > 0);
    }
    void take() {
        const std::uint64_t holder = 1 + below(3);
        const auto idle_count = below(2);
        const std::vector<Window::Worker> idle(idle_count, 1 + below(3));
        window_->pass_on({&holder, 1}, now_);
        follow_ended_pauses([&](const Entry& one) { return one.passed_by != 0 && one.passed_by != holder; });
        const auto wanted = 1 + below(4);
        const Window::Slots slots = window_->choose(wanted, below(5000), true, false, {holder, idle});
        ByteBuffer batches;
        Window::write(slots, batches);
        window_->lock(slots, holder, now_, holder);
        for (ByteView rest = batches.view(); !rest.empty();) {
            RecordWalk walk = RecordWalk::open(rest, decompressor_).value();
            for (Record record; walk.next(record);) {
                const std::int64_t offset = walk.header().base_offset + record.offset_delta;
                Entry& one = list_.at(offset);
                expect(as_text(*record.value) == one.value && record.timestamp == offset, "another record", offset);
                expect(is_waiting(one) && !one.is_deleted, "a record that is not ready", offset);
                expect(settings_.delivery_limit < 3 || one.mark.deliveries + 1 < settings_.delivery_limit ||
                           slots.size() == 1,
                       "a last delivery in company", offset);
                for (auto other = list_.begin(); other->first < offset && settings_.is_ordered && one.key; ++other)
                    expect(other->second.key != one.key || !is_open(other->second) ||
                               (other->second.is_deleted && is_dying(other->second.mark.state)),
                           "two records of a key", offset);
                for (auto other = list_.find(offset); other != list_.end() && settings_.is_ordered && one.key; ++other)
                    expect(other->second.key != one.key || other->second.mark.state != kLocked, "two locks of a key",
                           offset);
                for (auto other = list_.begin(); other->first < offset && is_in_prelude(other->first); ++other)
                    expect(!settings_.is_ordered || !is_open(other->second) || other->second.is_deleted,
                           "a record that passes the prelude", offset);
                one.company = slots.size();
                one.passed_by = 0;
                one.mark = {kLocked, static_cast<std::int16_t>(one.mark.deliveries + 1), holder,
                            std::chrono::ceil<LockLength>(settings_.lock),
                            settings_.is_ordered ? LockOrder::kAllOfKey : LockOrder::kNone};
                one.until = now_ + settings_.lock;
            }
            rest = rest.subspan(walk.header().size);
        }
    }
    void die(Entry& one) {
        ++dead_;
        one.mark = {kFinished};
        one.may_return = true;
    }
    void end_lock(std::int64_t offset, Entry& one, Outcome outcome, Time pause = {}) {
        std::int16_t count = one.mark.deliveries;
        if (outcome == Outcome::kPassOn) {
            one.passed_by = one.mark.holder;
            outcome = Outcome::kUndelivered;
        }
        if (outcome != Outcome::kRelease) one.company = 0;
        const bool is_exhausted = settings_.delivery_limit > 0 && count >= settings_.delivery_limit;
        if (outcome == Outcome::kAccept) {
            one.mark = {kFinished};
        } else if (outcome == Outcome::kReject || (is_exhausted && outcome != Outcome::kUndelivered)) {
            one.mark = {outcome == Outcome::kReject ? kRejected : kExhausted, count};
            if (settings_.dead_letters.empty()) die(one);
        } else {
            if (outcome == Outcome::kUndelivered) --count;
            if (outcome == Outcome::kRelease || (outcome != Outcome::kUndelivered && count >= 5)) pause = pause_of(one);
            // A record that may crash workers gets a pause of its own, which must be short.
            const Queue::Run stored = queue_.runs(offset, offset + 1).at(0);
            if (outcome == Outcome::kLapse && stored.until > now_ + pause &&
                stored.until < now_ + pause + settings_.lock)
                pause = stored.until - now_;
            // The pauses that it was spared come before its last delivery.
            if (outcome != Outcome::kUndelivered && count + 1 == settings_.delivery_limit) {
                pause = std::max(pause, stored.until - now_);
                one.company = 0;
            }
            one.mark = {pause > Time{0} ? kPaused : kWaiting, count};
            one.until = now_ + pause;
        }
    }
    void settle(std::uint64_t holder, Outcome outcome) {
        const Time pause{outcome == Outcome::kUndelivered || outcome == Outcome::kPassOn ? 300 * below(2) : 0};
        const bool settles_all = random_.one_in(2);
        for (auto& [offset, one] : list_) {
            if ((!settles_all && random_.one_in(2)) || is_stuck(one)) continue;
            const bool holds = one.mark.holder == holder;
            expect(window_->settle(holder, offset, offset + 1, outcome, now_, pause) == (holds ? 1 : 0),
                   "another holder", offset);
            if (holds && outcome == Outcome::kRenew) one.until = std::max(one.until, end_of_lock(one));
            if (holds && outcome != Outcome::kRenew) end_lock(offset, one, outcome, pause);
            has_succeeded_ = has_succeeded_ || (holds && outcome == Outcome::kAccept);
        }
        follow_spared_pauses();
    }
    void pass_time(Time time) {
        if (now_ += time; window_->due() > now_) return;
        window_->expire(now_);
        for (auto& [offset, one] : list_) {
            if (one.until <= now_ && one.mark.state == kPaused) one.mark.state = kWaiting;
            if (one.until <= now_ && one.mark.state == kLocked) end_lock(offset, one, Outcome::kLapse);
        }
        follow_spared_pauses();
    }
    void follow_spared_pauses() {
        follow_ended_pauses([this](const Entry& one) { return one.company > 1 && has_succeeded_; });
    }
    // A cleaning removes any records, and a truncation the oldest.
    void remove() {
        const std::int64_t start = random_.one_in(3) ? std::min(queue_.start() + 3, end_) : 0;
        for (auto& [offset, one] : list_) one.is_deleted |= start > 0 ? offset < start : random_.one_in(16);
        for (auto& [offset, one] : list_) {
            // The letter about the range stands for it.
            if (offset < start && queue_.parked().find(hash_of(offset, one), offset) != nullptr) one.mark = {};
        }
        start > 0 ? window_->truncate(start) : window_->drop_bytes();
    }
    void write_letters(bool succeeds) {
        if (const Window::Slots first = window_->dying(0); !first.empty()) read_at(first[0]->offset, true);
        std::vector<std::int64_t> offsets;
        for (const Window::Slot* const slot : window_->dying(3000)) {
            if (!slot->bytes && !slot->is_deleted) break;
            const Entry& one = list_.at(offsets.emplace_back(slot->offset));
            expect(is_dying(one.mark.state), "a letter for a living record", slot->offset);
            expect(one.is_deleted ? slot->is_deleted : as_text(*slot->record().value) == one.value, "another letter",
                   slot->offset);
        }
        // A write takes time.
        if (random_.one_in(4)) window_->make_room(now_);
        if (!succeeds) return;
        window_->bury_lost(queue_.account().lost);
        for (const std::int64_t offset : offsets) {
            window_->bury(offset, hash_of(offset, list_.at(offset)));
            die(list_.at(offset));
        }
    }
    void retry() {
        const std::int64_t before = queue_.head().dead;
        const std::int64_t retried = window_->retry(1 + below(4));
        expect(queue_.head().dead == before - retried, "a retried record that stays dead", 0);
        dead_ -= retried;
        std::int64_t found = 0;
        for (auto& [offset, one] : list_) {
            if (retried > 0) one.mark.order = LockOrder::kNone;
            if (one.mark.state != kFinished || queue_.mark_at(offset).state == kFinished) continue;
            expect(std::exchange(one.may_return, false), "a retry of a record that is not dead", offset);
            one.mark = {};
            ++found;
        }
        expect(found == retried, "a second retry", 0);
    }
    void fail_over() {
        load_queue(log_.view(), queue_);
        window_.emplace(queue_, settings_, now_);
        for (auto& [offset, one] : list_)
            one.until = one.mark.state == kPaused ? now_ + pause_of(one) : end_of_lock(one);
    }
    void compare() {
        std::int64_t locked = 0;
        const std::int64_t start = queue_.start();
        for (auto& [offset, one] : list_) {
            const ParkedRecord* const parked = queue_.parked().find(hash_of(offset, one), offset);
            const Mark stored = parked != nullptr ? Mark{parked->state, parked->deliveries} : queue_.mark_at(offset);
            one.was_parked |= parked != nullptr;
            if (is_waiting(one) && (stored.state == kWaiting || (stored.state == kPaused && is_failing(stored))))
                one.mark.state = stored.state;
            if (one.was_parked && one.mark.state == kWaiting && stored.state == kPaused) one.mark.state = kPaused;
            const Backlog* const backlog = one.key ? queue_.backlog(key_hash(as_bytes(*one.key))) : nullptr;
            const bool is_in_backlog = backlog != nullptr && offset >= backlog->first && offset < backlog->end;
            if (is_in_backlog)
                expect((one.mark == Mark{} || one.is_deleted) && parked == nullptr, "a second record in a backlog",
                       offset);
            expect(stored == one.mark || (stored.state == kFinished && !is_open(one)) || is_in_backlog, "another state",
                   offset);
            expect(offset >= start || !is_open(one), "an unfinished record before the start", offset);
            locked += one.mark.state == kLocked ? 1 : 0;
        }
        const std::int64_t deleted = queue_.account().deleted;
        expect(locked == queue_.locked() && locked <= settings_.locks_max && dead_ + deleted == queue_.head().dead &&
                   (deletes_ || deleted == 0),
               "another count", 0);
    }
    void work_until(const std::function<bool()>& is_done) {
        for (int turn = 0; turn < 6000 && fault_.empty() && !is_done(); ++turn) {
            read();
            take();
            for (const std::uint64_t holder : {1u, 2u, 3u}) settle(holder, Outcome::kAccept);
            write_letters(true);
            pass_time(Time{100});
        }
    }
    void drain() {
        window_->set_limit(500 + below(10'000), true);
        window_->set_memory({});
        // The locks of some keys only expire.
        if (settings_.delivery_limit == 0) {
            stuck_keys_ = {settings_.is_ordered ? "0" : "3", "4", "7", "8", "9", "10", "11"};
            const auto is_done = [this](const auto& one) { return is_stuck(one.second) || !is_open(one.second); };
            work_until([&] { return std::ranges::all_of(list_, is_done); });
            expect(std::ranges::all_of(list_, is_done), "one key stops another", 0);
            stuck_keys_.clear();
        }
        work_until([this] { return queue_.start() >= end_; });
        std::int64_t deleted = 0;
        for (const auto& [offset, one] : list_) {
            expect(!is_open(one), "a record is left", offset);
            deleted += one.mark.state != kFinished ? 1 : 0;
        }
        // The window's owner counts the records that the window has never seen.
        expect(queue_.account().deleted <= deleted + 8, "too many deleted records", 0);
        expect(
            queue_.runs().size() == 1 && window_->weight() == 0 && queue_.parked_weight() == 0 && queue_.failed() == 0,
            "memory is left", end_);
    }

    SeededRandom random_;
    ShareSettings settings_{.lock = Time{1000},
                            .retry = Time{200 * below(2)},
                            .delivery_limit = static_cast<std::int16_t>(random_.one_in(2) ? 0 : 2 + below(4)),
                            .locks_max = static_cast<std::int32_t>(2 + below(10)),
                            .is_ordered = !random_.one_in(4),
                            .dead_letters = random_.one_in(4) ? "" : "failed",
                            .copies_dead = true};
    const bool deletes_ = random_.one_in(2);
    const bool reconfigures_ = random_.one_in(2);
    const std::uint64_t keys_ = random_.one_in(2) ? 5 : 20;
    std::set<std::string> stuck_keys_;
    std::map<std::int64_t, Entry> list_;
    std::int64_t end_ = random_.one_in(4) ? kOffsetAfterPrelude - 40 : 0;
    bool has_succeeded_ = false;
    std::int64_t dead_ = 0;  // without the deleted records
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
    for (const char* name :
         {"queues.new_owner_frees_locks", "queues.two_records_of_a_key", "queues.letter_after_finish",
          "queues.deleted_lock_frees_key", "queues.new_owner_forgets_backlogs", "queues.retry_twice",
          "queues.overtakes_parked", "queues.parked_in_backlog", "queues.rewrite_drops_parked",
          "queues.prelude_in_any_order"}) {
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
        for (Window::Read from_start; const std::int64_t offset : offsets)
            window.offer(from_start, offset, {.key = as_bytes(std::string_view{offset == 0 ? "a" : "b"})});
    };
    read({0, 2});
    window.lock(window.choose(2, SIZE_MAX), 9, {});
    window.configure({.is_ordered = true});
    read({0, 1, 2});
    EXPECT_EQ(window.ready(), 0u);
    window.settle(9, 0, 3, Window::Outcome::kRelease, {});
    EXPECT_EQ(window.ready(), 2u);
}

// A queue in key order whose partition has the records that `key_at` describes.
class QueueRules : public ::testing::Test {
protected:
    using Outcome = Window::Outcome;

    void begin(std::int64_t records, ShareSettings settings, std::function<std::string(std::int64_t)> key_at = {}) {
        end_ = records;
        key_at_ = key_at ? std::move(key_at) : [](std::int64_t offset) { return std::to_string(offset); };
        settings.is_ordered = is_ordered_;
        queue_.begin({.nonce = 1, .partition = "p"}, first_);
        window_.emplace(queue_, settings, now_);
    }
    // Reads until the window has records, and locks them.
    std::vector<std::int64_t> take(std::size_t records_max, std::uint64_t holder = 1) {
        window_->expire(now_);
        for (window_->make_room(now_); window_->lacking() || (window_->filled() < end_ && window_->has_room());
             window_->make_room(now_)) {
            const auto lack = window_->lacking();
            Window::Read read{lack ? lack->offset : window_->filled(), lack && lack->unpaid_bytes > 0};
            while (read.cursor < std::min(end_, read.first + 500)) {
                const std::string key = key_at_(read.cursor);
                const auto known_key = key.empty() ? std::nullopt : std::optional{as_bytes(key)};
                if (!window_->offer(read, read.cursor, {.key = known_key, .value = as_bytes(value_)})) break;
            }
            window_->end_read(read);
            if (read.is_paid) break;
        }
        const Window::Slots slots = window_->choose(records_max, SIZE_MAX, true, false, {holder, idle_});
        std::vector<std::int64_t> offsets;
        for (const Window::Slot* const slot : slots) offsets.push_back(slot->offset);
        window_->lock(slots, holder, now_, holder);
        (void)queue_.take_change();
        return offsets;
    }
    void settle(Outcome outcome, std::uint64_t holder = 1) { window_->settle(holder, 0, INT64_MAX, outcome, now_); }
    // Returns the size of the stored state.
    std::size_t fail_over() {
        ByteBuffer log;
        rewrite_queue(queue_, log);
        load_queue(log.view(), queue_);
        window_.emplace(queue_, ShareSettings{window_->settings()}, now_);
        return log.size();
    }
    // Accepts all records that come, and returns them.
    std::vector<std::int64_t> accept_all() {
        std::vector<std::int64_t> all;
        for (int idle = 0; idle < 3; now_ += Time{100}) {
            const std::vector<std::int64_t> poll = take(500);
            idle = poll.empty() ? idle + 1 : 0;
            all.insert(all.end(), poll.begin(), poll.end());
            settle(Outcome::kAccept);
        }
        return all;
    }

    Queue queue_;
    std::optional<Window> window_;
    Time now_{0};
    std::int64_t end_ = 0;
    std::function<std::string(std::int64_t)> key_at_;
    std::string value_;
    bool is_ordered_ = true;
    std::int64_t first_ = 0;
    std::vector<Window::Worker> idle_;
};

TEST_F(QueueRules, AStuckKeyStopsNoOtherAndTakesNoMemory) {
    begin(20'000, {}, [](std::int64_t offset) { return offset % 2 == 0 ? "stuck" : std::to_string(offset); });
    window_->set_limit(256 << 10, true);
    EXPECT_EQ(take(1, 9), std::vector<std::int64_t>{0});
    std::size_t others = 0;
    for (std::size_t taken = 1; taken > 0; others += taken) {
        taken = take(500).size();
        settle(Outcome::kAccept);
        EXPECT_LT(queue_.weight() + window_->weight(), 400u << 10);
    }
    EXPECT_EQ(others, 10'000u);
    EXPECT_EQ(window_->blocker().second, 9999u);

    EXPECT_LT(fail_over(), 2000u);
    settle(Outcome::kAccept, 9);
    for (std::int64_t offset = 2; offset < 1000; offset += 2) {
        ASSERT_EQ(take(500), std::vector<std::int64_t>{offset});
        settle(Outcome::kAccept);
    }
    window_->truncate(end_);
    EXPECT_EQ(queue_.head().dead, 9500);
}

TEST_F(QueueRules, TheDeletionOfABacklogsFirstRecordGetsALetter) {
    begin(20'000, share_settings({{kDeadLettersSetting, "dead"}}),
          [](std::int64_t offset) { return offset % 2 == 0 ? "stuck" : std::to_string(offset); });
    window_->set_limit(256 << 10, true);
    EXPECT_EQ(take(1, 9), std::vector<std::int64_t>{0});
    accept_all();
    ASSERT_EQ(queue_.backlogs().size(), 1u);
    const std::int64_t end = queue_.backlogs().begin()->second.first + 1;
    window_->truncate(end);
    EXPECT_EQ(queue_.account().lost, (RecordSpan{2, end, end / 2}));
}

TEST_F(QueueRules, TheLargeRecordsOfOneKeyStopNoOther) {
    value_.assign(100'000, '.');
    begin(201, {}, [](std::int64_t offset) { return offset < 200 ? "big" : "small"; });
    EXPECT_EQ(take(10), (std::vector<std::int64_t>{0, 200}));
    EXPECT_LT(window_->weight(), kWindowBytesMax);
}

TEST_F(QueueRules, FailingRecordsNeitherFillTheWindowNorStarveTheOthers) {
    begin(1100, {});
    window_->set_limit(64 << 10, true);
    // Each takes its worker so long that some pause has always ended.
    std::map<std::int64_t, int> deliveries;
    for (int turn = 0; turn < 12'000; ++turn, now_ += Time{100}) {
        for (const std::int64_t offset : take(1)) {
            ++deliveries[offset];
            window_->settle(1, offset, offset + 1, offset < 1000 ? Outcome::kRelease : Outcome::kAccept, now_);
        }
    }
    EXPECT_EQ(window_->size() + queue_.parked().size(), 1000u);
    EXPECT_EQ(queue_.failing(), 1000);
    EXPECT_EQ(queue_.head().dead, 0);
    EXPECT_GT(deliveries[999], 8);
}

// Every second key fails, and has a later record.
class ManyFailingRecords : public QueueRules {
protected:
    void fail_and_mend(std::int64_t keys, std::size_t window_bytes) {
        begin(2 * keys, {.retry = Time{30'000}, .locks_max = 10'000},
              [keys](std::int64_t offset) { return std::to_string(offset % keys); });
        window_->set_limit(window_bytes, true);
        std::int64_t accepted = 0;
        for (std::vector<std::int64_t> poll; !(poll = take(5000)).empty();) {
            for (const std::int64_t offset : poll) {
                ASSERT_TRUE(offset < keys || offset % 2 == 1) << offset;
                accepted += offset % 2;
                window_->settle(1, offset, offset + 1, offset % 2 == 0 ? Outcome::kRelease : Outcome::kAccept, now_);
            }
        }
        EXPECT_EQ(accepted, keys);
        EXPECT_EQ(queue_.paused(), keys / 2);
        EXPECT_LT(queue_.weight() + window_->weight(), static_cast<std::size_t>(keys) * 26 + 2 * window_bytes);

        fail_over();
        window_->set_limit(window_bytes, true);
        EXPECT_EQ(accept_all().size(), 0u);
        now_ += Time{30'000};
        std::vector<bool> has_come(static_cast<std::size_t>(2 * keys));
        for (const std::int64_t offset : accept_all()) {
            const auto place = static_cast<std::size_t>(offset);
            ASSERT_TRUE(offset % 2 == 0 && !has_come[place]) << offset;
            ASSERT_TRUE(offset < keys || has_come[static_cast<std::size_t>(offset - keys)]) << offset;
            has_come[place] = true;
        }
        EXPECT_EQ(std::ranges::count(has_come, true), keys);
        EXPECT_EQ(queue_.start(), end_);
    }
};

TEST_F(ManyFailingRecords, StopNoOtherAndComeAgainInOrder) { fail_and_mend(10'000, 256 << 10); }

TEST_F(ManyFailingRecords, PassThroughTheLargestWindow) { fail_and_mend(200'000, kWindowBytesMax); }

TEST_F(QueueRules, NewRecordsTakeTurnsWithManyThatNearTheirLimit) {
    begin(1000, {.delivery_limit = 5});
    while (queue_.mark_at(999).deliveries < 3 && !take(1000).empty()) settle(Outcome::kRelease);
    take(1000);
    settle(Outcome::kRelease);
    for (int round = 0; round < 3; ++round) {
        end_ += 2;
        EXPECT_EQ(take(1000), (std::vector{end_ - 2, end_ - 1}));
        settle(Outcome::kAccept);
        EXPECT_LT(take(1000).at(0), 1000);
        settle(Outcome::kRelease);
    }
}

TEST_F(QueueRules, NewRecordsWaitOnceFailedOnesHaveUsedTheMemory) {
    begin(1000, {.retry = Time{1000}});
    window_->set_limit(64 << 10, true);
    window_->set_memory({.may_park = false});
    for (const std::size_t count : {128u, 40u, 0u}) {
        EXPECT_EQ(take(300).size(), count);
        settle(Outcome::kRelease);
    }
    EXPECT_TRUE(window_->has_too_many_failed());
    now_ += Time{1000};
    EXPECT_EQ(accept_all().size(), 1000u);
}

TEST_F(QueueRules, TheRetriedRecordsOfAStuckKeyStopNoOther) {
    begin(1000, {}, [](std::int64_t offset) { return offset < 1000 ? "stuck" : std::to_string(offset); });
    window_->set_limit(64 << 10, true);
    while (!take(1).empty()) settle(Outcome::kReject);
    EXPECT_EQ(window_->retry(SIZE_MAX), 1000);
    EXPECT_EQ(take(1, 9), std::vector<std::int64_t>{0});
    end_ += 300;
    EXPECT_EQ(accept_all().size(), 300u);
    EXPECT_EQ(window_->blocker(), (std::pair<std::int64_t, std::size_t>{0, 999}));
    settle(Outcome::kAccept, 9);
    const std::vector<std::int64_t> rest = accept_all();
    EXPECT_TRUE(rest.size() == 999 && std::ranges::is_sorted(rest)) << rest.size();
}

TEST_F(QueueRules, KeysThatWaitForOtherPartitionsStopNoOther) {
    begin(1300, {});
    window_->set_limit(64 << 10, true);
    window_->hold([](std::int64_t offset, std::uint64_t) { return offset < 1000; });
    EXPECT_EQ(accept_all().size(), 300u);
    EXPECT_EQ(window_->unfinished_keys(end_).firsts.size(), 1000u);
    window_->hold({});
    EXPECT_EQ(accept_all().size(), 1000u);
}

TEST_F(QueueRules, RecordsWhoseLettersFailStopNoOther) {
    begin(1000, {.dead_letters = "dead"});
    window_->set_limit(64 << 10, true);
    while (!take(500).empty()) settle(Outcome::kReject);
    EXPECT_EQ(queue_.dying(), 1000);
    EXPECT_LE(window_->size(), 128u + 8);
    for (int turn = 0; turn < 1000 && queue_.dying() > 0; ++turn, now_ += Time{100}) {
        window_->make_room(now_);
        const Window::Slot& slot = *window_->dying(0).at(0);
        window_->bury(slot.offset, slot.hash);
    }
    EXPECT_EQ(queue_.head().dead, 1000);
}

TEST_F(QueueRules, WithoutSpareMemoryARetryBringsTheNewestDeadRecords) {
    begin(3000, {});
    window_->set_memory({.has_spare = false});
    for (std::vector<std::int64_t> poll; !(poll = take(500)).empty();) {
        for (const std::int64_t offset : poll)
            window_->settle(1, offset, offset + 1, offset % 2 == 0 ? Outcome::kAccept : Outcome::kReject, now_);
    }
    const std::int64_t retried = window_->retry(SIZE_MAX);
    EXPECT_GT(retried, 900);
    EXPECT_LE(retried, 1024);
    EXPECT_EQ(queue_.head().dead, 1500 - retried);
    EXPECT_EQ(take(1), std::vector<std::int64_t>{3001 - 2 * retried});
}

TEST_F(QueueRules, ThePauseBeginsAfterFiveDeliveriesAndGrows) {
    begin(1, {});
    for (const int seconds : {0, 0, 0, 0, 1, 2, 4, 8, 16, 30, 30}) {
        EXPECT_EQ(take(1).size(), 1u);
        settle(Outcome::kRelease);
        const Queue::Run run = window_->worst().value();
        EXPECT_EQ(std::max(run.until, now_) - now_, std::chrono::seconds{seconds});
        now_ += std::chrono::seconds{seconds};
    }
}

// The queue has split the polls, because it cannot tell an outage from a bad record.
TEST_F(QueueRules, ReleasedPollsDoNotEndBatching) {
    for (const auto& [limit, releases, polls_max] : {std::array{5, 2, 15}, {100, 20, 15}, {0, 60, 25}}) {
        begin(500, {.delivery_limit = static_cast<std::int16_t>(limit)});
        for (int turn = 0; turn < releases; ++turn, now_ += Time{30'000}) {
            take(500);
            settle(Outcome::kRelease);
        }
        int polls = 0;
        for (; queue_.start() < end_; ++polls) {
            ASSERT_FALSE(take(500).empty());
            settle(Outcome::kAccept);
        }
        EXPECT_LE(polls, polls_max) << limit;
    }
}

// The workers release each poll that has a bad record.
class BulkWorkers : public QueueRules {
protected:
    using IsBad = std::function<bool(std::int64_t)>;
    struct Cost {
        int polls = 0;
        Time idle{0};
        int deliveries = 0;  // the most of a good record
    };

    // Works until all good records are accepted, or for `most` of idle time.
    Cost work(const IsBad& is_bad, std::uint64_t workers = 1, Time most = Time{600'000}) {
        Cost cost;
        std::int64_t left = 0;
        for (std::int64_t offset = 0; offset < end_; ++offset) left += is_bad(offset) ? 0 : 1;
        const bool ends_early = left > 0;
        while ((left > 0 || !ends_early) && cost.idle < most) {
            std::vector<std::vector<std::int64_t>> polls;
            while (polls.size() < workers) polls.push_back(take(500, polls.size() + 1));
            const int before = cost.polls;
            for (std::uint64_t holder = 1; holder <= workers; ++holder) {
                const std::vector<std::int64_t>& poll = polls[holder - 1];
                if (poll.empty()) continue;
                ++cost.polls;
                const bool fails = std::ranges::any_of(poll, is_bad);
                for (const std::int64_t offset : fails ? std::vector<std::int64_t>{} : poll)
                    cost.deliveries = std::max<int>(cost.deliveries, queue_.mark_at(offset).deliveries);
                if (!fails) left -= std::ssize(poll);
                settle(fails ? Outcome::kRelease : Outcome::kAccept, holder);
            }
            if (cost.polls > before) continue;
            now_ += Time{100};
            cost.idle += Time{100};
        }
        return cost;
    }

    // Those of a group that a consumer has created, of a queue, and of a queue with dead letters.
    const std::array<ShareSettings, 3> kinds_{ShareSettings{}, ShareSettings{.retry = Time{1000}},
                                              ShareSettings{.retry = Time{1000}, .delivery_limit = 5}};
};

TEST_F(BulkWorkers, FinishTheGoodRecordsWithoutAPause) {
    const std::vector<std::tuple<const char*, IsBad, int>> cases{
        {"one", [](std::int64_t offset) { return offset == 50; }, 45},
        {"the last", [](std::int64_t offset) { return offset == 4999; }, 45},
        {"1 %", [](std::int64_t offset) { return offset % 100 == 50; }, 1100},
        {"a whole poll", [](std::int64_t offset) { return offset < 500; }, 300}};
    for (const auto& [name, is_bad, polls_max] : cases) {
        for (int variant = 0; variant < 12; ++variant) {
            SCOPED_TRACE(std::string{name} + ", variant " + std::to_string(variant));
            const ShareSettings& settings = kinds_.at(static_cast<std::size_t>(variant % 3));
            is_ordered_ = variant % 2 == 0;
            begin(5000, settings);
            const Cost cost = work(is_bad, variant < 6 ? 1 : 4);
            EXPECT_LE(cost.polls, polls_max);
            // If every first poll fails, nothing tells that from an outage.
            EXPECT_LE(cost.idle, polls_max == 1100 ? settings.retry : Time{0});
            EXPECT_LE(cost.deliveries, 4);
        }
    }
    const sim::ScopedMutant mutant{"queues.blames_whole_reply"};
    begin(5000, kinds_[1]);
    EXPECT_GE(work(std::get<1>(cases[0])).idle, Time{7000});
}

TEST_F(BulkWorkers, SpendNoMoreDeliveriesInAnOutageAndRecoverInFewPolls) {
    for (const ShareSettings& settings : kinds_) {
        begin(2000, settings);
        take(10);
        settle(Outcome::kAccept);
        const Cost outage = work([](std::int64_t) { return true; }, 1, Time{10'000});
        EXPECT_EQ(queue_.head().dead, 0);
        // Without a pause of its own, a group pauses from the fifth delivery on.
        EXPECT_EQ(window_->worst().value().mark.deliveries, settings.retry > Time{0} ? 4 : 8);
        EXPECT_LE(outage.polls, settings.retry > Time{0} ? 2400 : 8400);
        if (settings.delivery_limit > 0) continue;
        EXPECT_LE(work([](std::int64_t offset) { return offset < 10; }).polls, 50);
    }
}

TEST_F(BulkWorkers, FindABadRecordAfterAnOutageWithoutAnotherPause) {
    begin(3000, {});
    work([](std::int64_t) { return true; }, 1, Time{60'000});
    now_ += Time{30'000};
    const Cost cost = work([](std::int64_t offset) { return offset % 1000 == 700; });
    EXPECT_LE(cost.polls, 150);
    EXPECT_LE(cost.idle, Time{500});
}

TEST_F(BulkWorkers, LetABadRecordDieNoSoonerThanItsPausesSay) {
    begin(1000, kinds_[2]);
    work([](std::int64_t offset) { return offset == 50; });
    now_ = Time{14'900};
    EXPECT_EQ(take(500).size(), 0u);
    now_ = Time{15'000};
    EXPECT_EQ(take(500), std::vector<std::int64_t>{50});
    settle(Outcome::kRelease);
    EXPECT_EQ(queue_.head().dead, 1);
}

TEST_F(QueueRules, RecordsThatAWorkerSinglesOutPauseAndThenComeWithOthers) {
    begin(100, {.retry = Time{1000}});
    take(100);
    for (const std::int64_t offset : {7, 8, 50}) window_->settle(1, offset, offset + 1, Outcome::kRelease, now_);
    settle(Outcome::kAccept);
    EXPECT_EQ(take(100).size(), 0u);
    now_ += Time{1000};
    end_ += 2;
    EXPECT_EQ(take(100), (std::vector<std::int64_t>{7, 8, 50, 100, 101}));
}

TEST_F(QueueRules, AFailedRecordGoesToTheIdleWorkerThatHasNotTriedItForLongest) {
    begin(1, {});
    idle_ = {1, 2, 3};
    for (const std::uint64_t worker : {1u, 2u, 3u}) {
        for (std::uint64_t earlier = 1; earlier < worker; ++earlier) EXPECT_EQ(take(1, earlier).size(), 0u);
        EXPECT_EQ(take(1, worker).size(), 1u);
        settle(worker == 2 ? Outcome::kLapse : Outcome::kRelease, worker);
    }
    EXPECT_EQ(take(1, 2).size() + take(1, 3).size(), 0u);
    idle_ = {3};
    EXPECT_EQ(take(1, 3).size(), 1u);

    settle(Outcome::kRelease, 3);
    idle_ = {1, 3};
    EXPECT_EQ(take(1, 3).size(), 0u);
    const sim::ScopedMutant mutant{"queues.same_worker_again"};
    EXPECT_EQ(take(1, 3).size(), 1u);
}

TEST_F(QueueRules, ThePauseOfABrokenWorkerHoldsForNoOther) {
    begin(1, {});
    for (const Window::Worker worker : {1u, 2u, 3u}) {
        window_->pass_on({&worker, 1}, now_);
        EXPECT_EQ(take(1, worker).size(), 1u);
        window_->settle(worker, 0, 1, Outcome::kPassOn, now_, Time{60'000});
        window_->pass_on({&worker, 1}, now_);
        EXPECT_EQ(queue_.paused(), 1);
    }
    // This looks like an outage of all workers.
    window_->pass_on(std::vector<Window::Worker>{1, 2, 3, 4}, now_);
    EXPECT_EQ(queue_.paused(), 1);
}

TEST_F(QueueRules, TheEventsOfAPreludeComeInOrderAndBeforeAllOthers) {
    first_ = kOffsetAfterPrelude - 600;
    begin(kOffsetAfterPrelude + 300, {},
          [](std::int64_t offset) { return offset < kOffsetAfterPrelude ? "" : std::to_string(offset); });
    // A queue without order, or of version 0.7, may have parked many of them.
    window_->configure({.retry = Time{1000}});
    window_->set_limit(64 << 10, true);
    while (!take(1).empty()) settle(Outcome::kRelease);
    ASSERT_FALSE(queue_.parked().empty());
    window_->configure({.is_ordered = true});
    now_ += Time{1000};
    for (std::int64_t offset = first_; offset < kOffsetAfterPrelude; ++offset) {
        if (offset == first_ + 300) fail_over();
        ASSERT_EQ(take(500), std::vector{offset});
        ASSERT_EQ(take(500, 2).size(), 0u);
        ASSERT_EQ(window_->unfinished_keys(end_).known_until, offset);
        settle(Outcome::kAccept);
    }
    EXPECT_EQ(accept_all().size(), 300u);
}

TEST_F(QueueRules, ARecordThatCrashesAProcessTakesNoOtherWithIt) {
    const auto dead_after_crashes = [this] {
        begin(40, {.delivery_limit = 5});
        for (int turn = 0; turn < 200; ++turn, now_ += Time{30'000}) {
            bool crashes = false;
            for (int thread = 0; thread < 16; ++thread) crashes |= take(1) == std::vector<std::int64_t>{5};
            if (!crashes) settle(Outcome::kAccept);
        }
        EXPECT_EQ(queue_.start(), end_);
        return queue_.account().dropped;
    };
    EXPECT_EQ(dead_after_crashes(), 1);
    const sim::ScopedMutant mutant{"queues.crash_in_company"};
    EXPECT_EQ(dead_after_crashes(), 8);
}

TEST_F(QueueRules, ARecordWhoseLetterLosesItsTopicComesAgain) {
    const GroupSettings with_letters{{kDeadLettersSetting, "dead"}, {"millrace.share.order", "key"}};
    begin(1, share_settings(with_letters));
    for (int turn = 0; turn < 5; ++turn) {
        EXPECT_EQ(take(1).size(), 1u);
        settle(Outcome::kRelease);
    }
    EXPECT_EQ(queue_.dying(), 1);
    window_->configure(share_settings({{"millrace.share.order", "key"}}));
    EXPECT_EQ(take(1).size(), 1u);
    EXPECT_EQ(share_settings({{"share.delivery.count.limit", "5"}}).delivery_limit, 5);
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
    Window::Read read{kFirst};
    const std::int64_t& cursor = read.cursor;
    for (std::uint64_t turn = 0; turn < 2 || queue.locked() > 1; ++turn) {
        while (cursor < kFirst + kRecords && window.size() < 2000) {
            const std::string key = std::to_string(random.between(0, 200));
            window.offer(read, cursor, {.key = as_bytes(key)});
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
    EXPECT_EQ(decode_queue_items(from_hex("1c"), decoded), Decoded::kNewer);
}

TEST(QueueLog, HasTheDocumentedAccounts) {
    const QueueChange change{.ranges = {{7, 8}},
                             .account = {{3, 2, 1, {4, 6, 2}, 0, -1}},
                             .backlogs = {{9, {{8, 300, 50}}}},
                             .dead_from = 1,
                             .dead = {{2, 3}}};
    const ByteBuffer bytes =
        from_hex("0f 00 00 01 07 01  18 03 02 01 04 02 02 01 00  19 0000000000000009 08 a402 32 00  1a 01 01 02 01");
    ByteBuffer encoded;
    encode_queue_items(change, encoded);
    EXPECT_EQ(encoded, bytes);
    QueueChange decoded;
    EXPECT_EQ(decode_queue_items(bytes, decoded), Decoded::kWhole);
    EXPECT_EQ(decoded, change);
    for (const char* bad :
         {"0f 01 00 0000000000000009 00 00", "18 03", "19 0000000000000009 08 01 01 02", "1a 00 01 02 00"})
        EXPECT_EQ(decode_queue_items(from_hex(bad), decoded), Decoded::kMalformed) << bad;
}

TEST(QueueLog, HasTheDocumentedParkedRecords) {
    const QueueChange change{.parked_from = 3,
                             .parked = {{9, 300, 5, RecordState::kPaused}, {9, 7, 0, RecordState::kFinished}}};
    const ByteBuffer bytes = from_hex("1b 03 02  0000000000000009 ac02 05 02  0000000000000009 07 00 05");
    ByteBuffer encoded;
    encode_queue_items(change, encoded);
    EXPECT_EQ(encoded, bytes);
    QueueChange decoded;
    EXPECT_EQ(decode_queue_items(bytes, decoded), Decoded::kWhole);
    EXPECT_EQ(decoded, change);
    for (const char* bad : {"1b 00 01", "1b 00 01 0000000000000009 07 01 01", "1b 00 01 0000000000000009 07 00 03"})
        EXPECT_EQ(decode_queue_items(from_hex(bad), decoded), Decoded::kMalformed) << bad;
}

}  // namespace
}  // namespace millrace::kafka::groups
