// SPDX-License-Identifier: Apache-2.0
//
// Reads the committed frames of one segment of a topic. The calls that return bool never wait, so a walk over cached
// frames needs no coroutine. After one of them has returned false, load() fetches what it lacked, or reports its fault:
//
//     while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
//
// Thread rule: the container's executor. Lifetime: the container outlives the object.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "common/kafka/batch.h"
#include "segmentstore/container/container.h"
#include "segmentstore/state/partitions.h"

namespace millrace::topics {

using ContainerHandle = std::shared_ptr<container::Container>;
using SegmentHandle = std::shared_ptr<const container::Segment>;
using container::EventPosition;
using container::FrameHead;
using container::RecordOffset;
using container::StoredPosition;
using container::TopicCut;
using container::TopicFrame;
using container::TopicPlace;

// REQUIRES: the segment belongs to a topic.
inline const container::SegmentFrames& frames_of(const container::Segment& segment) { return segment.topic->committed; }
// REQUIRES: the segment belongs to a partition, and its deletion has not committed.
const container::Partition& partition_of(const container::Container& container, const container::Segment& segment);
// Null if the segment has no front.
SegmentHandle front_of(const container::Container& container, const container::Segment& segment);
container::ReadCursor cursor_at(const SegmentHandle& segment, StoredPosition position);

class StoredFrames {
public:
    // A load reads at least `read_ahead` bytes, if they lie together. `assumed` replaces the accepted losses, and
    // outlives the object.
    StoredFrames(container::Container& container, SegmentHandle segment, std::size_t read_ahead,
                 const container::Losses* assumed = nullptr);

    container::Container& container() const { return container_; }
    std::size_t read_ahead() const { return read_ahead_; }
    const SegmentHandle& segment() const { return segment_; }
    const container::SegmentFrames& state() const { return frames_of(*segment_); }
    bool is_end(const TopicPlace& place) const { return place.stored >= state().end.stored; }
    const container::Losses& losses() const {
        return assumed_ != nullptr ? *assumed_ : container_.losses(segment_->key);
    }
    const container::Loss* loss_at(const TopicPlace& place) const { return losses().at(place.stored.number()); }
    bool has_lost_index(const container::IndexMark& mark) const {
        return loss_at({.stored = mark.index_begin()}) != nullptr;
    }

    // The views and pointers that these calls give are valid until the next call.
    // An accepted loss appears as one stamp, which has all of its stored bytes and event bytes.
    bool head(const TopicPlace& place, FrameHead& head);
    // Gives a piece that holds the byte at `position`, and the number of its bytes before that one.
    bool piece(StoredPosition position, const Bytes*& piece, std::size_t& skip);
    bool view(StoredPosition position, std::size_t size, ByteView& view);
    // Appends slices that make up the range to `slices`, or nothing.
    bool slices(StoredPosition position, std::size_t size, std::vector<Bytes>& slices);
    // Opens the records of the batch at `place`. They stay valid until the next call of this object or `decompressor`.
    bool records(const TopicPlace& place, const FrameHead& batch, kafka::Decompressor& decompressor,
                 std::optional<kafka::RecordWalk>& walk);
    // Notes that the frame at `place` is damaged, and returns false.
    bool fail(const TopicPlace& place, const Error& cause);
    // Notes that the next load must fetch these bytes, and returns false.
    bool lack(StoredPosition position, std::size_t size);

    // Keeps loads from reading ahead beyond this position. In a quiet topic, each few frames cost one object.
    void read_ahead_until(std::optional<StoredPosition> end) { ahead_until_ = end; }
    std::size_t lacking_bytes() const { return lacking_bytes_; }
    // Errors: kNotFound (the bytes were truncated or replaced: look again); kClosed; kCancelled (the log does not
    // answer); kCorrupt; those of long-term storage.
    Task<Result<void>> load();

    // A client's read reports the first byte that it still needs: with start_at() once it knows its place, and with
    // advance() before it loads, waits or ends. The object then also finds the bytes that were read ahead.
    void start_at(StoredPosition position) { reported_ = position; }
    void advance(StoredPosition position);
    // Call this in place of load(). See Reader::wait_loaded().
    bool wait_loaded(bool takes_turns, container::WaitingReader& reader);
    // Whether a piece was a slice of an extent that was read ahead.
    bool has_borrowed() const { return has_borrowed_; }

private:
    container::Container& container_;
    SegmentHandle segment_;
    std::size_t read_ahead_;
    const container::Losses* assumed_;
    Bytes piece_;  // the piece that was used last
    StoredPosition piece_begin_{};
    std::vector<Bytes> loaded_;  // consecutive pieces
    StoredPosition loaded_begin_{};
    // A load of a frame's body displaces its head, which the caller asks for again before the body.
    FrameHead head_;
    std::optional<StoredPosition> head_at_;
    std::optional<StoredPosition> ahead_until_;
    StoredPosition lacking_{};
    std::size_t lacking_bytes_ = 0;
    ByteBuffer joined_;  // a range that spans pieces
    std::optional<Error> fault_;
    std::optional<StoredPosition> reported_;
    bool has_borrowed_ = false;
};

// These find the first frame that ends beyond the goal, or the segment's end. Errors: those of StoredFrames::load().
Task<Result<TopicPlace>> find_place(StoredFrames& frames, EventPosition goal);
Task<Result<TopicPlace>> find_place(StoredFrames& frames, RecordOffset goal);
Task<Result<TopicPlace>> find_place(StoredFrames& frames, StoredPosition goal);
// How a lookup may spare itself the frames before a later place.
enum class Shortcut : std::uint8_t { kNone, kPastDamage, kToLog };
// A place whose offset lies above the goal has unread frames before it, which may have the goal.
Task<Result<TopicPlace>> find_place_or_later(StoredFrames& frames, RecordOffset goal, Shortcut shortcut);
// Returns the mark's index frame, or nothing if it is damaged or lost.
Task<Result<ByteView>> load_index(StoredFrames& frames, container::IndexMark mark);
// Replaces the search's present mark by the marks of its index frame. Without that frame, the caller walks the whole
// span.
Task<Result<void>> descend(StoredFrames& frames, container::MarkSearch& search);

}  // namespace millrace::topics
