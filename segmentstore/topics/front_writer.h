// SPDX-License-Identifier: Apache-2.0
//
// Writes a new front for a topic's segment, and switches to it. Until the switch nothing reads the front, so a failure
// or a crash leaves the segment as it was.
// Thread rule: the container's executor. Lifetime: the container and `shared` outlive it.
#pragma once

#include <cstdint>
#include <deque>

#include "segmentstore/topics/cleaner_shared.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// Errors of all calls: kNotFound (the segment was truncated, deleted or configured meanwhile), kNoSpace, kClosed.
// As the time of a front's oldest tombstone, this says that only the partition's last record is overdue. It never
// comes.
inline constexpr std::int64_t kOnlyLastIsDue = std::int64_t{1} << 52;

class FrontWriter {
public:
    FrontWriter(CleanerShared& shared, container::Container& container, SegmentHandle segment, const TopicPlace& begin,
                CleaningHooks hooks);
    FrontWriter(const FrontWriter&) = delete;
    FrontWriter& operator=(const FrontWriter&) = delete;
    // Deletes a front that was not switched to.
    ~FrontWriter();

    // The batch's records were first cleaned at `cleaned_ms`. A transactional batch becomes an ordinary one, because
    // the front has no ends. REQUIRES: offsets rise.
    void add(ByteView batch, std::int64_t event_bytes, RecordOffset first, std::int64_t cleaned_ms, bool has_tombstone);
    // Takes the whole frame of a transactional batch whose end lies behind the front, or a list of positions.
    void add_pending(ByteView frame);
    // Adds an accepted loss that covers so many events. With `last_pending`, it also stands for the lost batches of
    // later commits, up to that offset.
    void add_loss(std::int64_t event_bytes, std::optional<RecordOffset> last_pending);
    std::int64_t event_bytes() const { return event_bytes_; }
    bool is_empty() const { return bytes_ == 0; }
    // The batches leave their events to lists of positions. Call this before add().
    void list_positions() { lists_positions_ = true; }
    container::FrontTimes& times() { return times_; }

    // Call flush() when this holds, to bound the memory.
    // The front has a record that stays only because it ends the partition.
    void note_overdue() {
        if (times_.due_ms == 0) times_.due_ms = kOnlyLastIsDue;
    }
    bool is_due() const { return appends_.size() > 1; }
    Task<Result<void>> flush() { return write(1); }
    // Moves the segment's start from `expected` to `cut`. Without any batch, the segment gets no front.
    // See FrontTimes for `skipped_until`.
    Task<Result<void>> finish(TopicCut expected, TopicCut cut, EventPosition skipped_until);

private:
    static constexpr std::size_t kAppendBytes = 1024 * 1024;

    ByteBuffer& buffer_for(std::size_t bytes);
    // Whether an operator waits for this cleaning on a full disk. See
    // docs/internals/decisions/topic-cuts.md#the-cleaner.
    bool is_urgent() const;
    // Whether the front takes at most half of the bytes that the switch frees.
    bool gains_space() const { return 2 * bytes_ <= replaced_bytes_; }
    // Returns false if the front must be complete before any of it is written.
    Task<Result<bool>> wait_for_room(bool is_complete);
    // Returns whether long-term storage has the front. Otherwise only the log has it.
    Task<Result<bool>> store();
    // Appends all but the last `kept` buffers.
    Task<Result<void>> write(std::size_t kept);
    Task<Result<void>> note_loss(TopicPlace from, Bytes frames);
    Task<Result<void>> settle(container::Status status, container::Dependency depends_on);

    CleanerShared& shared_;
    container::Container& container_;
    const SegmentHandle segment_;
    const TopicPlace begin_;
    const CleaningHooks hooks_;
    const PartitionSettings settings_ = partition_of(container_, *segment_).spec.settings;
    SegmentHandle front_;  // null before the first append, and after the switch
    struct Append {
        ByteBuffer frames;
        bool is_loss = false;
    };
    std::deque<Append> appends_;
    std::int64_t bytes_ = 0;
    std::int64_t replaced_bytes_ = 0;  // set by finish()
    std::int64_t event_bytes_ = 0;
    std::int64_t stamp_ms_ = container::kNoTimestamp;
    container::FrontTimes times_;
    bool lists_positions_ = false;
};

}  // namespace millrace::topics
