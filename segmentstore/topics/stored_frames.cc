// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/stored_frames.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/runtime/rare.h"
#include "segmentstore/container/borders.h"
#include "segmentstore/topics/resumption.h"

namespace millrace::topics {

namespace {

// A read that waits begins again, so one that has passed this many bytes without a result loads them itself.
constexpr std::int64_t kRewalkedBytesMax = 1024 * 1024;

EventPosition number_like(EventPosition, const TopicPlace& place) { return place.event; }
RecordOffset number_like(RecordOffset, const TopicPlace& place) { return place.offset; }
StoredPosition number_like(StoredPosition, const TopicPlace& place) { return place.stored; }

// Returns the first place behind a frame that is damaged.
Task<Result<TopicPlace>> place_behind(StoredFrames& frames, StoredPosition damaged) {
    MR_CO_TRY(const TopicPlace known, co_await next_known_place(frames, damaged + 1));
    container::Borders borders{frames.container(), frames.segment()};
    MR_CO_TRY(auto likely, co_await borders.guesses(damaged.number() + 1, known.stored.number()));
    co_return co_await count_back(frames, std::move(likely), known);
}

template <class Number>
Task<Result<TopicPlace>> walk_to(StoredFrames& frames, Number goal, Shortcut shortcut = Shortcut::kNone) {
    if (goal >= number_like(goal, frames.state().end)) co_return frames.state().end;
    container::MarkSearch search = frames.state().search(goal);
    TopicPlace place = frames.state().start.frame;
    while (!search.done()) {
        place = search.from();
        frames.read_ahead_until(search.mark().end);
        if (!search.mark().has_index()) break;
        MR_CO_TRY_VOID(co_await descend(frames, search));
    }
    FrameHead head;
    // The records in the log must not wait for long-term storage, which has the beginning of their span.
    const StoredPosition logged{frames.segment()->tiered.end()};
    if (frames.state().role == container::TopicRole::kPartition && !search.done() && place.stored < logged &&
        logged < search.mark().end && !frames.head(place, head)) {
        MR_CO_TRY(const TopicPlace known, co_await next_known_place(frames, logged));
        const std::vector borders{logged.number()};
        const Result<TopicPlace> first = co_await count_back(frames, borders, known);
        if (first && (number_like(goal, *first) <= goal || shortcut == Shortcut::kToLog)) place = *first;
    }
    while (!frames.is_end(place) && (shortcut == Shortcut::kNone || number_like(goal, place) <= goal)) {
        if (!frames.head(place, head)) {
            const Result<void> loaded = co_await frames.load();
            if (loaded) continue;
            if (!loaded.error().is(ErrorCode::kCorrupt)) co_return loaded.error();
            const Result<TopicPlace> behind = co_await place_behind(frames, place.stored);
            if (!behind || (number_like(goal, *behind) > goal && shortcut == Shortcut::kNone)) co_return loaded.error();
            place = *behind;
            continue;
        }
        const TopicPlace after = container::place_after(place, head);
        if (number_like(goal, after) > goal) break;
        place = after;
    }
    frames.read_ahead_until(std::nullopt);
    co_return place;
}

}  // namespace

const container::Partition& partition_of(const container::Container& container, const container::Segment& segment) {
    const container::Partition* const partition = container.partitions().find(frames_of(segment).partition);
    MR_CHECK(partition != nullptr);
    return *partition;
}

SegmentHandle front_of(const container::Container& container, const container::Segment& segment) {
    const container::SegmentKey front = frames_of(segment).front;
    return front == container::SegmentKey{} ? nullptr : container.find(front);
}

// A cursor by name could get a newer segment of that name.
container::ReadCursor cursor_at(const SegmentHandle& segment, StoredPosition position) {
    return container::Reader::at(std::const_pointer_cast<container::Segment>(segment), position.number());
}

StoredFrames::StoredFrames(container::Container& container, SegmentHandle segment, std::size_t read_ahead,
                           const container::Losses* assumed)
    : container_{container}, segment_{std::move(segment)}, read_ahead_{read_ahead}, assumed_{assumed} {}

bool StoredFrames::lack(StoredPosition position, std::size_t size) {
    lacking_ = position;
    lacking_bytes_ = size;
    return false;
}

bool StoredFrames::fail(const TopicPlace& place, const Error& cause) {
    const ErrorCode code = cause.is(ErrorCode::kUnsupported) ? cause.code() : ErrorCode::kCorrupt;
    fault_ = Error{code, "segment '" + segment_->name + "' has a bad frame at stored position " +
                             to_string(place.stored) + ": " + cause.detail() + ". Run 'millrace admin verify'"};
    return false;
}

bool StoredFrames::piece(StoredPosition position, const Bytes*& piece, std::size_t& skip) {
    const auto holds = [position](StoredPosition begin, const Bytes& bytes) {
        return position >= begin && position - begin < static_cast<std::int64_t>(bytes.size());
    };
    if (!holds(piece_begin_, piece_)) {
        piece_begin_ = loaded_begin_;
        auto loaded = loaded_.begin();
        for (; loaded != loaded_.end() && !holds(piece_begin_, *loaded); ++loaded)
            piece_begin_ = piece_begin_ + static_cast<std::int64_t>(loaded->size());
        if (loaded != loaded_.end()) {
            piece_ = *loaded;
        } else {
            container::ReadCursor cursor = cursor_at(segment_, position);
            container::ReadOutcome read = container_.read_now(cursor, read_ahead_);
            piece_ = std::move(read.data);
            if (reported_ && read.status == container::ReadStatus::kNotCached) {
                piece_ = container_.reader().find_loaded(cursor, SIZE_MAX);
                has_borrowed_ = has_borrowed_ || !piece_.empty();
            }
            piece_begin_ = position;
            if (piece_.empty()) return lack(position, 1);
        }
    }
    piece = &piece_;
    skip = static_cast<std::size_t>(position - piece_begin_);
    return true;
}

bool StoredFrames::view(StoredPosition position, std::size_t size, ByteView& view) {
    joined_.clear();
    while (joined_.size() < size) {
        const Bytes* next = nullptr;
        std::size_t skip = 0;
        if (!piece(position + static_cast<std::int64_t>(joined_.size()), next, skip)) return lack(position, size);
        view = next->view().subspan(skip, std::min(next->size() - skip, size - joined_.size()));
        if (view.size() == size) return true;
        joined_.reserve(size);
        joined_.append(view);
    }
    view = joined_.view();
    return true;
}

bool StoredFrames::slices(StoredPosition position, std::size_t size, std::vector<Bytes>& slices) {
    const std::size_t before = slices.size();
    for (std::size_t done = 0; done < size; done += slices.back().size()) {
        const Bytes* next = nullptr;
        std::size_t skip = 0;
        if (!piece(position + static_cast<std::int64_t>(done), next, skip)) {
            slices.resize(before);
            return lack(position, size);
        }
        slices.push_back(next->slice(skip, std::min(next->size() - skip, size - done)));
    }
    return true;
}

bool StoredFrames::head(const TopicPlace& place, FrameHead& head) {
    if (const container::Loss* const loss = loss_at(place)) {
        head = {};
        head.type = TopicFrame::kStamp;
        head.stored_bytes = loss->to.stored - place.stored;
        head.event_bytes = loss->to.event - place.event;
        head.offset = loss->to.offset;
        head.stamp_ms = loss->to.stamp_ms;
        return true;
    }
    if (head_at_ == place.stored) {
        head = head_;
        return true;
    }
    const auto left = static_cast<std::size_t>(state().end.stored - place.stored);
    ByteView bytes;
    if (const std::size_t most = std::min(left, container::kFrameHeadBytesMax); !view(place.stored, most, bytes)) {
        // A short frame must not depend on the bytes behind it, which may be damaged.
        if (!view(place.stored, std::min(most, container::kFramePrefixBytes), bytes)) return false;
        const std::size_t size = container::kFramePrefixBytes + (BigEndianReader{bytes}.u64() & UINT32_MAX);
        if (!view(place.stored, std::min(most, size), bytes)) return false;
    }
    const Result<FrameHead> parsed = container::parse_frame(bytes);
    if (!parsed) return fail(place, parsed.error());
    // The segment of a large event may have only its beginning so far.
    if (static_cast<std::size_t>(parsed->stored_bytes) > left && !state().unfinished.exists())
        return fail(place, {ErrorCode::kCorrupt, "it ends beyond the segment"});
    head = head_ = *parsed;
    head_at_ = place.stored;
    return true;
}

bool StoredFrames::records(const TopicPlace& place, const FrameHead& batch, kafka::Decompressor& decompressor,
                           std::optional<kafka::RecordWalk>& walk) {
    ByteView frame;
    if (!view(place.stored, static_cast<std::size_t>(batch.stored_bytes), frame)) return false;
    const Result<kafka::RecordWalk> opened =
        kafka::RecordWalk::open(frame.subspan(container::kBatchBeginsAt), decompressor);
    if (!opened) return fail(place, opened.error());
    walk = *opened;
    return true;
}

void StoredFrames::advance(StoredPosition position) {
    const StoredPosition from = std::exchange(reported_, position).value_or(position);
    if (std::min(from, position).number() >= segment_->tiered.end()) return;
    container_.reader().advance(cursor_at(segment_, from), position.number(), read_ahead_,
                                has_borrowed_ && loaded_.empty());
}

bool StoredFrames::wait_loaded(bool takes_turns, container::WaitingReader& reader) {
    if (fault_ || !reported_ || lacking_ < *reported_ || lacking_ - *reported_ > kRewalkedBytesMax) return false;
    const std::int64_t last = lacking_.number() + static_cast<std::int64_t>(lacking_bytes_) - 1;
    return container_.reader().wait_loaded(cursor_at(segment_, *reported_), last, takes_turns, reader);
}

Task<Result<void>> StoredFrames::load() {
    if (fault_) co_return *fault_;
    if (lacking_ + static_cast<std::int64_t>(lacking_bytes_) > state().end.stored) {
        co_return Error{ErrorCode::kCorrupt, "segment '" + segment_->name + "' ends inside a frame"};
    }
    MR_PROBE("topics.loads_frames");
    std::size_t wanted = read_ahead_;
    if (ahead_until_ && *ahead_until_ > lacking_)
        wanted = std::min(wanted, static_cast<std::size_t>(*ahead_until_ - lacking_));
    wanted = std::max(wanted, lacking_bytes_);
    std::vector<Bytes> pieces;
    std::size_t size = 0;
    while (size < lacking_bytes_) {
        container::ReadCursor cursor = cursor_at(segment_, lacking_ + static_cast<std::int64_t>(size));
        if (reported_ || ahead_until_) cursor.without_read_ahead();
        container::ReadOutcome read = co_await container_.read_back(cursor, wanted - size);
        using enum container::ReadStatus;
        if (read.status == kTruncated || read.status == kNoSuchSegment)
            co_return Error{ErrorCode::kNotFound, "the frames were truncated or replaced during the read"};
        if (read.status == kFailed) co_return read.error.value();
        if (read.status != kData) co_return Error{ErrorCode::kClosed, "the container stopped"};
        if (read.data.empty()) co_return Error{ErrorCode::kCancelled, "the container's log does not answer"};
        size += pieces.emplace_back(std::move(read.data)).size();
    }
    loaded_ = std::move(pieces);
    loaded_begin_ = lacking_;
    co_return ok();
}

Task<Result<ByteView>> load_index(StoredFrames& frames, container::IndexMark mark) {
    ByteView index;
    if (frames.has_lost_index(mark)) co_return index;
    frames.read_ahead_until(mark.end);
    while (!frames.view(mark.index_begin(), mark.index_bytes, index)) {
        const Result<void> loaded = co_await frames.load();
        if (!loaded && loaded.error().is(ErrorCode::kCorrupt)) co_return ByteView{};
        MR_CO_TRY_VOID(loaded);
    }
    MR_PROBE("topics.reads_index");
    co_return index;
}

Task<Result<void>> descend(StoredFrames& frames, container::MarkSearch& search) {
    MR_CO_TRY(const ByteView index, co_await load_index(frames, search.mark()));
    if (!index.empty()) co_return search.descend(index);
    search.forget_index();
    co_return ok();
}

Task<Result<TopicPlace>> find_place(StoredFrames& frames, EventPosition goal) { return walk_to(frames, goal); }
Task<Result<TopicPlace>> find_place(StoredFrames& frames, RecordOffset goal) { return walk_to(frames, goal); }
Task<Result<TopicPlace>> find_place(StoredFrames& frames, StoredPosition goal) { return walk_to(frames, goal); }
Task<Result<TopicPlace>> find_place_or_later(StoredFrames& frames, RecordOffset goal, Shortcut shortcut) {
    return walk_to(frames, goal, shortcut);
}

}  // namespace millrace::topics
