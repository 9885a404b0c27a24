// SPDX-License-Identifier: Apache-2.0
//
// The oldest unfinished records of a queue, and the rules by which they are locked and finished
// (docs/internals/decisions/queues.md). A window is a cache: a new one reads the same records again.
// Pure. Lifetime: the queue must exist during each call, and nothing else may change its runs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/kafka/batch.h"
#include "segmentstore/groups/group_settings.h"
#include "segmentstore/groups/queue.h"

namespace millrace::kafka::groups {

inline constexpr std::size_t kWindowBytesMax = std::size_t{8} << 20;

class Window {
public:
    // The numbers up to kRenew are Kafka's. kReturn is a release without a pause, which no worker has asked for.
    enum class Outcome : std::int8_t { kGap = 0, kAccept = 1, kRelease = 2, kReject = 3, kRenew = 4, kReturn = 5 };

    struct Slot {
        // REQUIRES: it has bytes.
        Record record() const;
        // It may have crashed workers, and must not take other records with it again.
        bool travels_alone() const { return state == RecordState::kWaiting && deliveries >= 2; }

        std::int64_t offset = 0;
        std::int64_t timestamp = kNoTimestamp;
        std::optional<std::uint64_t> key{};  // its hash, in key order
        Slot* before = nullptr;              // the neighbours with the same key
        Slot* behind = nullptr;
        std::unique_ptr<std::byte[]> bytes{};  // key, value and headers; null if they must be read again
        std::uint32_t size = 0;
        std::int32_t key_size = -1;
        std::int32_t value_size = -1;
        std::int32_t headers = 0;
        std::int16_t deliveries = 0;
        RecordState state = RecordState::kWaiting;
        bool has_log_time = false;
        bool is_deleted = false;  // only its lock or its dead letter is left
    };
    // Ascending. The pointers are valid until the window changes.
    using Slots = std::vector<const Slot*>;
    // With its places in the indexes.
    static constexpr std::size_t kSlotWeight = 256;

    // Starts the times of all locks and pauses afresh.
    Window(Queue& queue, ShareSettings settings, Time now);
    Window(const Window&) = delete;
    Window& operator=(const Window&) = delete;

    const Queue& queue() const { return queue_; }
    const ShareSettings& settings() const { return settings_; }
    void configure(ShareSettings settings);

    // ---- window.cc: the records ----

    // The window has all unfinished records before this offset.
    std::int64_t filled() const { return queue_.next_unfinished(filled_); }
    // Whether it uses less than so many quarters of its limits.
    bool has_room(std::size_t quarters = 4) const;
    // The offset of the first record whose bytes must be read again.
    std::optional<std::int64_t> lacking() const;
    // A read begins with a cursor of at most filled(), and offers each record from there on, without a suspension.
    // Returns false if the window has no room for this one.
    bool offer(std::int64_t& cursor, std::int64_t offset, const Record& record, bool has_log_time = false);
    // No record lies between the cursor and `end`.
    void pass(std::int64_t& cursor, std::int64_t end);
    // Returns the record if it has bytes or is deleted. Otherwise lacking() will name it, if it lies in the window.
    const Slot* need(std::int64_t offset);
    void drop_bytes();
    // Without `keeps_bytes`, the window only serves a status.
    void set_limit(std::size_t bytes, bool keeps_bytes);
    std::size_t weight() const { return slots_.size() * kSlotWeight + bytes_; }
    std::size_t size() const { return slots_.size(); }
    // Counts the unfinished records that have turned out to be deleted, since the last call.
    std::int64_t take_deleted() { return std::exchange(deleted_, 0); }

    // ---- window_locks.cc: the rules ----

    // A lock that was given in another order may have overtaken any record, so none is ready until it ends.
    bool awaits_older_locks() const { return settings_.is_ordered && queue_.locked(order()) < queue_.locked(); }
    // How many records could be locked now.
    std::size_t ready() const;
    // The oldest of them. Only the first of a reply may exceed `bytes_max`, or travel alone.
    Slots choose(std::size_t records_max, std::size_t bytes_max, bool begins_reply = true) const;
    // Appends batches with exactly these records. REQUIRES: they have bytes.
    static void write(const Slots& slots, ByteBuffer& out);
    // REQUIRES: choose() has just returned the slots, or they are the holder's already.
    std::vector<QueueRange> lock(const Slots& slots, std::uint64_t holder, Time now);
    // Affects only the holder's locks between the offsets, and returns their number.
    std::int64_t settle(std::uint64_t holder, std::int64_t first, std::int64_t end, Outcome outcome, Time now);
    // The oldest dying records whose letters can be written now.
    Slots next_letters(std::size_t bytes_max);
    // Finishes a dying record.
    void bury(std::int64_t offset);

    // Nothing expires before due(). Call expire() then.
    Time due() const { return due_; }
    void expire(Time now);
    void restart_times(Time now);

    // Like ready(), but with the records that lack their bytes, and beyond the limit on locks.
    std::size_t unblocked() const;
    const Slot* oldest() const { return slots_.empty() ? nullptr : &slots_.begin()->second; }
    // The record behind which most others wait, and their number; or null.
    std::pair<const Slot*, std::size_t> blocker() const;

private:
    struct Chain {
        Slot* first = nullptr;
        Slot* last = nullptr;
        std::size_t size = 0;
    };
    using Place = std::map<std::int64_t, Slot>::iterator;

    Slot& add(std::int64_t offset, const Mark& mark);
    Place erase(Place place);
    // Call unlist() before a change of a slot, and list() after it.
    void list(Slot& slot);
    void unlist(const Slot& slot);
    void keep(Slot& slot, const Record& record);
    void drop(Slot& slot);
    // Finishes the deleted records between the offsets that are neither locked nor dying.
    void finish_deleted(std::int64_t first, std::int64_t end);
    void finish(std::int64_t first, std::int64_t end);
    void change(const Queue::Run& run);
    void give_up(Queue::Run run, RecordState cause);
    LockOrder order() const;
    Time length_of(const Mark& lock) const;
    Time pause_after(std::int16_t deliveries) const;
    std::int64_t barrier() const { return barriers_.empty() ? INT64_MAX : *barriers_.begin(); }

    Queue& queue_;
    ShareSettings settings_;
    std::map<std::int64_t, Slot> slots_;
    std::unordered_map<std::uint64_t, Chain> chains_;
    std::map<std::int64_t, const Slot*> ready_;
    std::set<std::int64_t> unread_;  // they would be ready with their bytes
    std::set<std::int64_t> needed_;  // see need()
    std::set<std::int64_t> dying_;
    // These locked records were deleted before the window learned their keys, so any later record may have the same.
    std::set<std::int64_t> barriers_;
    std::int64_t filled_ = 0;
    std::size_t bytes_ = 0;
    std::size_t sizes_ = 0;  // also of the records without bytes
    std::size_t limit_ = kWindowBytesMax;
    bool keeps_bytes_ = true;
    std::int64_t deleted_ = 0;
    Time due_ = Time::max();
};

}  // namespace millrace::kafka::groups
