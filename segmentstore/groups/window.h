// SPDX-License-Identifier: Apache-2.0
//
// The unfinished records of a queue that may come next, and the rules by which they are locked and finished
// (docs/internals/decisions/queues.md). A window is a cache: a new one reads the same records again.
// Pure. Lifetime: the queue must exist during each call, and nothing else may change its unfinished records.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/kafka/batch.h"
#include "segmentstore/groups/group_settings.h"
#include "segmentstore/groups/queue.h"

namespace millrace::kafka::groups {

inline constexpr std::size_t kWindowBytesMax = std::size_t{8} << 20;

// It is stored with a backlog. Keys with the same hash count as one.
std::uint64_t key_hash(ByteView key);

class Window {
public:
    // The numbers up to kRenew are Kafka's.
    enum class Outcome : std::int8_t {
        kGap = 0,
        kAccept = 1,
        kRelease = 2,
        kReject = 3,
        kRenew = 4,
        kReturn = 5,       // the worker has ended in order, without a verdict
        kUndelivered = 6,  // the record is not to blame, so the delivery does not count
        kLapse = 7,        // the lock has expired, or its connection is lost; the record may have crashed the worker
        kPassOn = 8,       // like kUndelivered, but the pause does not hold for a worker that has not tried the record
    };
    // Names a program that takes records, over all of its locks. 0 stands for an unknown one.
    using Worker = std::uint64_t;
    struct Taker {
        Worker worker;
        std::span<const Worker> idle;  // these wait for records now
    };
    // A record remembers so many of the workers at which it has failed.
    static constexpr std::size_t kFailedWorkersMax = 3;
    // A record that could be locked waits in one of these.
    enum Lane : std::uint8_t {
        kUsual,
        kFailedOften,  // such records begin with replies of their own, and take turns
        kCrashed,      // its locks keep lapsing, so it comes alone
        kNoLane,
    };
    // Why a parked record has come back. The second and third kind have a few slots beyond the window's capacity.
    enum Turn : std::uint8_t {
        kWithOthers,    // it belongs in the lane kUsual
        kAmongFailing,  // it is parked again after one try
        kForLetter,
        kNoTurn,
    };

    struct Slot {
        // REQUIRES: it has bytes.
        Record record() const;
        bool has_failed() const { return groups::has_failed({state, deliveries}); }

        std::int64_t offset = 0;
        std::int64_t timestamp = kNoTimestamp;
        std::uint64_t hash = 0;              // of its key, or else the complement of its offset
        std::optional<std::uint64_t> key{};  // the same, if it is in a chain
        Slot* before = nullptr;              // the neighbours with the same key
        Slot* behind = nullptr;
        std::unique_ptr<std::byte[]> bytes{};  // key, value and headers; null if they must be read again
        std::uint32_t size = 0;
        std::int32_t key_size = -1;
        std::int32_t value_size = -1;
        std::int32_t headers = 0;
        std::int32_t offset_delta = 0;  // in its stored batch
        std::uint32_t reply = 0;        // the number of the reply that has locked it, if this window has made that
        std::uint16_t place = 0;        // in that reply
        std::int16_t deliveries = 0;
        RecordState state = RecordState::kWaiting;
        Lane lane = kNoLane;
        Turn turn = kNoTurn;
        std::uint8_t lapses = 0;   // since its last release; it is not stored
        bool is_isolated = false;  // it was locked in the lane kCrashed
        bool has_log_time = false;
        bool is_read = false;     // otherwise its size and its timestamp are unknown
        bool is_deleted = false;  // only its lock or its dead letter is left
    };
    // Ascending. The pointers are valid until the window changes.
    using Slots = std::vector<const Slot*>;
    // With its places in the indexes.
    static constexpr std::size_t kSlotWeight = 256;
    static constexpr std::size_t kFailureWeight = 96;

    // Starts the times of all locks and pauses afresh.
    Window(Queue& queue, ShareSettings settings, Time now);
    Window(const Window&) = delete;
    Window& operator=(const Window&) = delete;

    const Queue& queue() const { return queue_; }
    const ShareSettings& settings() const { return settings_; }
    void configure(ShareSettings settings);

    // ---- window.cc: the records ----

    // A read begins at filled() or before. It offers each record from there on, and ends, without a suspension.
    struct Read {
        std::int64_t first = 0;
        // The caller has memory for the record at `first`, so the window keeps its bytes even beyond the limit.
        bool is_paid = false;
        std::int64_t cursor = first;
        std::set<std::uint64_t> passed_keys{};  // it has passed a record of their backlogs
    };
    struct Lack {
        std::int64_t offset = 0;
        std::size_t unpaid_bytes = 0;  // above 0 if only a read that has paid for them helps
    };

    // Each unfinished record before this offset is in the window, in a backlog, or parked.
    std::int64_t filled() const { return queue_.next_unfinished(filled_); }
    // Whether it uses less than so many quarters of its limits.
    bool has_room(std::size_t quarters = 4) const;
    // Where a read must begin that brings a record for a worker, before filled().
    std::optional<Lack> lacking(bool may_pay = true) const;
    // Returns false if the window has no room for this one.
    bool offer(Read& read, std::int64_t offset, const Record& record, bool has_log_time = false);
    // No record lies between the cursor and `end`.
    void pass(Read& read, std::int64_t end);
    // Returns the record if it has bytes or is deleted. Otherwise lacking() will name it, if it lies in the window.
    const Slot* need(std::int64_t offset);
    bool has_bytes(std::int64_t offset) const;
    void drop_bytes(std::int64_t first = 0, std::int64_t end = INT64_MAX);
    // Slots take up to half of `bytes`, and their records three quarters. Without `keeps_bytes`, the window only serves
    // a status.
    void set_limit(std::size_t bytes, bool keeps_bytes);
    std::size_t weight() const { return slots_.size() * kSlotWeight + failures_.size() * kFailureWeight + bytes_; }
    std::size_t size() const { return slots_.size(); }

    // The unfinished record with the most deliveries, if one has failed.
    std::optional<Queue::Run> worst() const;
    // Makes the next read that passes this record keep the start of its key.
    void want_key(std::int64_t offset);
    // The offset that a read must pass for that.
    std::optional<std::int64_t> lacking_key() const;
    std::optional<std::string> key_of(std::int64_t offset) const;

    // ---- window_backlogs.cc: the keys with more records than the window keeps ----

    // Whether more reads could still bring a record for a worker.
    bool may_find_more(std::int64_t partition_end) const;
    void end_read(const Read& read);
    std::int64_t backlog_records() const;

    // In key order, the first unfinished record of a key is not ready while this holds. Call it again when the answer
    // may have changed. An empty function holds nothing.
    void hold(std::function<bool(std::int64_t offset, std::uint64_t key)> is_held);
    struct Keys {
        std::vector<std::pair<std::int64_t, std::uint64_t>> firsts;  // ascending; no record of the key lies earlier
        std::int64_t known_until = 0;                                // any key may have one from here on
    };
    // The keys with unfinished records before `end`. REQUIRES: key order.
    Keys unfinished_keys(std::int64_t end) const;
    // The offset of the record behind which most others wait, or -1; and their number.
    std::pair<std::int64_t, std::size_t> blocker() const;

    // ---- window_parking.cc: the records that wait outside the window ----

    // If the window is full and has nothing for a worker, it moves the records that must wait into backlogs, or parks
    // them. It then brings back the parked records whose turn has come. Call it after each change, and at unpark_at().
    void make_room(Time now);
    Time unpark_at() const;
    struct Memory {
        bool has_spare = true;  // otherwise the queue forgets its oldest dead records
        bool may_park = true;
    };
    void set_memory(Memory memory) { memory_ = memory; }
    // Whether new records wait, because the window is full and cannot park.
    bool has_too_many_failed() const;

    // ---- window_locks.cc: the rules ----

    // A lock that was given in another order may have overtaken any record, so none is ready until it ends.
    bool awaits_older_locks() const { return settings_.is_ordered && queue_.locked(order()) < queue_.locked(); }
    // How many records could be locked now.
    std::size_t ready() const;
    // Like ready(), but with the records that lack their bytes, beyond the limit on locks, and without failing ones.
    std::size_t unblocked() const;
    // The failing records whose pause has ended.
    std::size_t failing_ready() const { return failing_ready_; }
    // The next of them. Only the first of a reply may exceed `bytes_max`, or travel alone. With `completes_batch`,
    // records from the stored batch of the last one may exceed `records_max`.
    Slots choose(std::size_t records_max, std::size_t bytes_max, bool begins_reply = true, bool completes_batch = false,
                 const Taker& taker = {}) const;
    // The record may fail its whole reply, or die now. So the reply must have no records of other partitions.
    bool is_suspect(const Slot& slot) const { return reply_max(slot) != SIZE_MAX; }
    // Appends batches with exactly these records. REQUIRES: they have bytes.
    static void write(const Slots& slots, ByteBuffer& out);
    // REQUIRES: choose() has just returned the slots, or they are the holder's already.
    std::vector<QueueRange> lock(const Slots& slots, std::uint64_t holder, Time now, Worker worker = 0);
    // Affects only the holder's locks between the offsets, and returns their number. Only kUndelivered and kPassOn take
    // a pause.
    std::int64_t settle(std::uint64_t holder, std::int64_t first, std::int64_t end, Outcome outcome, Time now,
                        Time pause = {});

    // Nothing expires before due(). Call expire() then.
    Time due() const { return due_; }
    void expire(Time now);
    void restart_times(Time now);

    const Slot* oldest() const { return slots_.empty() ? nullptr : &slots_.begin()->second; }

    // ---- window_failures.cc: which record is to blame, and which worker gets it next ----

    // Otherwise all workers get the same records.
    bool has_failures() const { return !failures_.empty(); }
    // Ends the pauses from kPassOn for the records that one of these workers has not tried.
    void pass_on(std::span<const Worker> workers, Time now);

    // ---- window_dead.cc: the records that no worker has accepted ----

    // The oldest dying records, with or without their bytes. Only the first may exceed `bytes_max`.
    Slots dying(std::size_t bytes_max) const;
    // Finishes a dying record, once its letter is stored.
    void bury(std::int64_t offset, std::uint64_t hash);
    // The partition has lost all records before `start`.
    void truncate(std::int64_t start);
    // Counts unfinished records as dead that a deletion has taken. The window does so itself for those that it knows.
    void lose(const RecordSpan& span);
    // The letter about this value of QueueAccount::lost is stored.
    void bury_lost(const RecordSpan& span);
    // Gives the oldest dead records to the workers again, in at most so many ranges. Returns their number.
    std::int64_t retry(std::size_t ranges_max);

private:
    struct Chain {
        Slot* first = nullptr;
        Slot* last = nullptr;
        std::size_t size = 0;
    };
    struct Waiting {
        bool is_empty() const { return ready.empty() && unread.empty(); }

        std::map<std::int64_t, const Slot*> ready;
        std::map<std::int64_t, const Slot*> unread;  // they would be ready with their bytes
        std::int64_t turn = 0;                       // the next reply begins here, or else at the oldest
    };
    struct Turns {
        std::set<std::pair<std::int64_t, std::uint64_t>> due;  // the offsets and keys of the next records
        std::int64_t next = 0;                                 // the next scan begins at this offset
        Time scan_at{0};                                       // it would find nothing before
        Time rests_until{0};
        std::size_t slots = 0;
    };
    struct ShownKey {
        std::int64_t offset = -1;
        bool is_read = false;
        std::optional<std::string> key{};
    };
    // Describes the failed deliveries of one record. It lies only in memory.
    struct Failure {
        // The earlier a worker comes, the more recently it has failed on the record.
        std::size_t rank_of(Worker worker) const;

        std::array<Worker, kFailedWorkersMax> workers{};
        Time saved{0};                // the pauses that it was spared
        std::uint32_t awaited = 0;    // it was released from this reply, which still has locks
        std::uint16_t reply_max = 0;  // 0: it may come with any others
        bool is_in_doubt = false;     // its last failure may have been another record's
        bool is_singled_out = false;  // a worker has released it, and not its neighbours
    };
    // The records of one take, as long as some of them are locked.
    struct Reply {
        std::uint32_t number = 0;
        Worker worker = 0;
        std::size_t size = 0;
        std::size_t locked = 0;
        bool has_suspects = false;
        bool is_in_doubt = false;
        std::vector<std::pair<std::uint16_t, std::int64_t>> released{};  // their places and offsets
    };
    using Place = std::map<std::int64_t, Slot>::iterator;

    std::size_t capacity() const;
    std::size_t counted() const { return slots_.size() - turns_[kAmongFailing].slots - turns_[kForLetter].slots; }
    Slot& add(std::int64_t offset, const Mark& mark);
    void admit(const Read& read, std::int64_t offset, const Mark& mark, const Record& record, bool has_log_time);
    void link(Slot& slot, std::uint64_t key);
    Place erase(Place place);
    // The window must read the records from this offset on again.
    void forget_from(std::int64_t offset);
    // Call unlist() before a change of a slot, and list() after it.
    void list(Slot& slot);
    void unlist(Slot& slot);
    void relist();
    // Whether the record waits for a backlog, a parked record or another partition.
    bool must_wait(std::int64_t offset, std::uint64_t key) const;
    bool fits(const Slot& slot) const;
    void keep_if_useful(const Read& read, Slot& slot, const Record& record, bool has_log_time);
    void drop(Slot& slot);
    // Finishes the deleted records between the offsets that are neither locked nor dying.
    void finish_deleted(std::int64_t first, std::int64_t end);
    void finish(std::int64_t first, std::int64_t end);

    void follow_order(bool has_changed);
    std::size_t share_of_key() const;
    void make_backlogs();
    void set_backlog(std::uint64_t key, Backlog backlog);
    // Call this when the first record of the key's chain may have become ready.
    void free_key(std::uint64_t key);
    // Call this after a change of the key's chain.
    void review(std::uint64_t key);
    // Both return whether the record has moved: into its key's backlog, or out of it.
    bool extend_backlog(Read& read, std::int64_t offset, const Record& record);
    bool recall(Read& read, std::int64_t offset, const Record& record);

    bool may_park() const;
    std::size_t turns_max() const;
    Turn turn_of(const ParkedRecord& record) const;
    Time pause_end(const ParkedRecord& record) const;
    void set_turn(Slot& slot, Turn turn);
    // Does nothing if the slot must stay.
    void park(Slot& slot);
    // Call this when these records have lost their locks.
    void park_failed(std::int64_t first, std::int64_t end);
    void unpark(ParkedRecord record, Turn turn, Time now);
    // Whether it waits for nothing but its pause.
    bool may_come(const ParkedRecord& record);
    // Call schedule() when one record may have become free, and rescan() when any may have.
    void schedule(const ParkedRecord& record);
    void rescan();
    Time next_scan(Turn turn) const;
    void scan(Turn turn, Time now);
    void unpark_due(Turn turn, Time now);

    void change(const Queue::Run& run);
    void fail(const Queue::Run& run, Outcome outcome, Time now);
    bool is_last_try(int deliveries) const;
    Lane lane_of(int deliveries, int lapses) const;
    std::size_t room_in(Lane lane) const;
    // The record whose turn it is, before the barrier; or the end.
    std::map<std::int64_t, const Slot*>::const_iterator next_in(const std::map<std::int64_t, const Slot*>& records,
                                                                Lane lane) const;
    LockOrder order() const;
    Time length_of(const Mark& lock) const;
    Time pause_after(std::int16_t deliveries) const;
    // No record from this offset on is ready.
    std::int64_t barrier() const;
    // In key order, the oldest unfinished event from before the stream became a topic.
    std::optional<std::int64_t> next_of_prelude() const;

    // The most records of a reply with this one.
    std::size_t reply_max(const Slot& slot) const;
    bool is_for(const Taker& taker, const Slot& slot) const;
    // Whether the search for a bad record needs the slot.
    bool is_searched(const Slot& slot) const;
    void begin_reply(const Slots& slots, Worker worker);
    void leave_reply(Slot& slot);
    // Call this before the locks end without finishing their records. Returns the longest Failure::saved.
    Time note_failure(const Queue::Run& run, Outcome outcome);
    void note_success(Time now);
    void judge(Reply& reply, bool has_succeeded, Time now);
    // These records were neighbours in a reply, and were all released.
    void narrow(const std::vector<std::int64_t>& offsets, bool is_singled_out, Time now);
    void end_pause(std::int64_t offset, Time now);
    void forget_failure(const Slot& slot);

    void give_up(const Queue::Run& run, RecordState cause);
    void finish_dead(std::int64_t first, std::int64_t end);
    void count_dead(std::int64_t records);
    // Call this when the group has no topic for dead letters.
    void end_dying();

    Queue& queue_;
    ShareSettings settings_;
    std::map<std::int64_t, Slot> slots_;
    std::unordered_map<std::uint64_t, Chain> chains_;
    std::array<Waiting, kNoLane> lanes_;
    std::set<std::int64_t> needed_;  // see need()
    std::set<std::int64_t> dying_;
    // These locked records were deleted before the window learned their keys, so any later record may have the same.
    std::set<std::int64_t> barriers_;
    // The backlogs that have the first unfinished record of their key, by their first offsets.
    std::set<std::pair<std::int64_t, std::uint64_t>> due_backlogs_;
    std::array<Turns, kNoTurn> turns_;
    std::int64_t unreached_ = INT64_MAX;  // a parked record at this offset waits for filled()
    std::function<bool(std::int64_t, std::uint64_t)> is_held_;
    ShownKey shown_key_;
    std::int64_t filled_ = 0;
    std::size_t bytes_ = 0;
    std::size_t sizes_ = 0;        // also of the records without bytes
    std::size_t usual_sizes_ = 0;  // likewise, in the lane kUsual
    std::size_t limit_ = kWindowBytesMax;
    bool keeps_bytes_ = true;
    Memory memory_;
    std::size_t failing_ready_ = 0;
    int usual_replies_owed_ = 0;  // before the next one with failing records
    std::size_t isolated_ = 0;    // see Slot::is_isolated
    std::size_t isolated_max_ = 1;
    Time due_ = Time::max();
    Time restarted_at_{0};

    std::map<std::int64_t, Failure> failures_;  // by offset; also of some parked records
    std::map<std::uint32_t, Reply> replies_;
    std::vector<Reply> ended_;  // these wait for judge()
    std::uint32_t last_reply_ = 0;
    std::set<std::int64_t> awaits_success_;  // their pauses end when any record is accepted
    std::set<std::int64_t> passed_on_;       // see Outcome::kPassOn
    Time pass_on_at_{0};
    bool has_succeeded_ = false;  // since several records last failed together
    std::size_t misses_ = 0;      // the replies with suspects that have failed since the last success
    std::size_t hits_ = 0;        // those that have succeeded since the last failure
    std::size_t regrown_ = 0;     // after an outage, suspects may come in replies of this size
};

}  // namespace millrace::kafka::groups
