// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/front_positions.h"

#include <algorithm>
#include <utility>

#include "common/telemetry/log.h"
#include "segmentstore/topics/cleaning.h"

namespace millrace::topics {

namespace {

// A list fills about one reply, and its batches lie just before it.
constexpr std::size_t kListedRecordsMax = 4096;
constexpr std::int64_t kListedBytesMax = 512 * 1024;
constexpr std::size_t kListsAhead = 64 * 1024;

Task<Result<void>> pass_listed(StoredFrames& front, RecordOffset kept, EventPosition& first) {
    for (EventPosition at = std::max(first, front.state().start.frame.event); at < front.state().end.event;) {
        MR_CO_TRY(const TopicPlace place, co_await find_place(front, at));
        FrameHead head;
        while (!front.head(place, head)) MR_CO_TRY_VOID(co_await front.load());
        if (head.type != TopicFrame::kPositions) break;
        std::vector<PlacedRecord> listed;
        while (!read_positions(front, place, head, listed)) MR_CO_TRY_VOID(co_await front.load());
        for (const PlacedRecord& one : listed) {
            if (one.offset >= kept) co_return ok();
            first = std::max(first, one.end());
        }
        at = place.event + head.event_bytes;
    }
    co_return ok();
}

}  // namespace

bool read_positions(StoredFrames& front, const TopicPlace& place, const FrameHead& head,
                    std::vector<PlacedRecord>& records) {
    ByteView frame;
    if (!front.view(place.stored, static_cast<std::size_t>(head.stored_bytes), frame)) return false;
    Result<std::vector<PlacedRecord>> decoded = container::decode_positions_frame(frame, place.event);
    if (!decoded) return front.fail(place, decoded.error());
    records = std::move(*decoded);
    return true;
}

bool lacks_positions(const container::Container& container, const container::Segment& segment) {
    const container::SegmentFrames& frames = frames_of(segment);
    if (frames.front_times.cleaned_until > EventPosition{0} || frames.start.event == EventPosition{0} ||
        stores_cut_batch(container, segment))
        return false;
    const SegmentHandle front = front_of(container, segment);
    if (front && !has_clean_front(container, segment)) return false;
    return frames.start.event > frames.start.frame.event ||
           (front && frames_of(*front).end.offset > frames.start.offset);
}

bool has_lost_lists(const container::Container& container, const container::Segment& segment) {
    const container::SegmentFrames& frames = frames_of(segment);
    const SegmentHandle front = front_of(container, segment);
    if (!front || !frames.has_cleaned_range()) return false;
    const container::Losses& losses = container.losses(front->key);
    for (const container::Loss* loss = losses.next(0); loss != nullptr; loss = losses.next(loss->to.stored.number())) {
        if (loss->to.event > loss->from.event) return true;
    }
    return frames_of(*front).end.event < frames.front_times.cleaned_until;
}

Task<Result<EventPosition>> first_cleaned_after(container::Container& container, SegmentHandle segment, TopicCut cut) {
    const container::SegmentFrames& frames = frames_of(*segment);
    if (segment->committed.deleted || frames.front_times.cleaned_until != std::max(cut.event, frames.start.event))
        co_return EventPosition{0};
    EventPosition first = frames.front_times.cleaned_from;
    const SegmentHandle holder = front_of(container, *segment);
    const bool drops_front = cut.offset >= cut.frame.offset && cut.event == cut.frame.event;
    if (!holder || !frames.has_cleaned_range() || cut.offset <= frames.start.offset || drops_front) co_return first;
    StoredFrames front{container, holder, kListsAhead};
    // A truncation is the way past damage, so it must not fail there.
    const Result<void> passed = co_await pass_listed(front, cut.offset, first);
    if (!passed && !passed.error().is(ErrorCode::kCorrupt)) co_return passed.error();
    co_return first;
}

FrontPositions::FrontPositions(FrontWriter& writer, const container::SegmentFrames& segment)
    : writer_{writer},
      start_{segment.start},
      expired_before_{segment.front_times.hidden.expired_before},
      from_{start_.event},
      floor_{start_.event} {
    writer_.list_positions();
    if (segment.front_times.cleaned_until == EventPosition{0}) return;
    from_ = segment.front_times.cleaned_from;
    floor_ = segment.front_times.cleaned_until;
}

Task<Result<void>> FrontPositions::make_up_positions(StoredFrames& tail, SegmentHandle front) {
    std::int64_t bytes = front ? frames_of(*front).end.event - frames_of(*front).start.frame.event : 0;
    std::map<std::int64_t, std::int64_t> pending;
    FrameHead head;
    for (TopicPlace place = start_.frame; place.event < start_.event; place = container::place_after(place, head)) {
        while (!tail.head(place, head)) MR_CO_TRY_VOID(co_await tail.load());
        std::int64_t& own = pending[head.producer.id] += head.pending_bytes;
        bytes += head.type == TopicFrame::kEnd ? std::min(std::exchange(own, 0), head.event_bytes) : head.event_bytes;
    }
    MR_LOG_WARN("records that an older version has cleaned get new positions", {"segment", tail.segment()->name},
                {"before", start_.event.number()},
                {"advice", "a stream reader that stands among them may repeat or miss some, so reset it to the head"});
    made_up_ = start_.event + -bytes;
    from_ = floor_ = EventPosition{0};
    co_return ok();
}

Task<Result<void>> FrontPositions::survey_lists(StoredFrames& front) {
    RecordOffset lost_at{0};
    for (EventPosition at = front.state().start.frame.event; at < front.state().end.event;) {
        MR_CO_TRY(const TopicPlace place, co_await find_place(front, at));
        FrameHead head;
        while (!front.head(place, head)) MR_CO_TRY_VOID(co_await front.load());
        at = place.event + head.event_bytes;
        if (head.type != TopicFrame::kPositions) {
            if (at > start_.frame.event) break;
            lost_at = place.offset;
            continue;
        }
        std::vector<PlacedRecord> listed;
        while (!read_positions(front, place, head, listed)) MR_CO_TRY_VOID(co_await front.load());
        for (const PlacedRecord& one : listed) {
            if (one.offset < lost_at) named_.insert(one.offset);
        }
    }
    co_return ok();
}

bool FrontPositions::pass_cleaned(StoredFrames& front, const TopicPlace& place, const FrameHead& head,
                                  std::span<const PlacedRecord> kept) {
    if (made_up_) {
        place_all({}, head, head.event_bytes, kept);
    } else if (head.type == TopicFrame::kPositions) {
        if (ignores_lists_) return true;
        std::vector<PlacedRecord> listed;
        if (!read_positions(front, place, head, listed)) return false;
        listed_until_ = place.event + head.event_bytes;
        for (const PlacedRecord& one : listed) {
            // The cleaning has yet to judge the records that lie behind the list, as those of the segment itself do.
            const bool is_ahead = one.offset >= std::max(place.offset, start_.offset) &&
                                  (one.offset < front.state().end.offset || one.offset >= start_.frame.offset);
            const bool is_deleted = one.offset < expired_before_ && one.position >= from_;
            if (is_ahead || is_deleted) named_.insert(one.offset);
            holds_lists_ = holds_lists_ || is_ahead;
            if (unlisted_.erase(one.offset) > 0 || is_ahead || is_deleted) add(one);
        }
    } else if (head.event_bytes > 0) {
        // Positions only rise, so a later list would take the room of the records that end_cleaned() lists again.
        ignores_lists_ = place.event + head.event_bytes > start_.frame.event;
        if (!ignores_lists_) place_orphans(place.event + head.event_bytes);
    } else {
        for (const PlacedRecord& one : kept) unlisted_.emplace_hint(unlisted_.end(), one.offset, one.event_bytes);
    }
    return true;
}

void FrontPositions::end_cleaned() {
    if (floor_ != start_.event || std::max(listed_until_, from_) >= floor_) return place_orphans(floor_);
    // The last lists are lost, and may have named records of the segment. Those are newer than the front's, which
    // therefore end as early as the segment's positions begin, if they fit there.
    EventPosition packed = std::max(end_, from_);
    for (const auto& [offset, bytes] : unlisted_) packed = packed + (named_.contains(offset) ? 0 : bytes);
    place_orphans(std::min(std::max(packed, start_.frame.event), floor_));
    floor_ = from_;
}

// The records whose list is lost take the last positions that it covered.
void FrontPositions::place_orphans(EventPosition until) {
    std::vector<PlacedRecord> orphans;
    for (const auto& [offset, bytes] : unlisted_) {
        if (named_.contains(offset) || bytes > until - std::max(end_, from_)) continue;
        until = until + -bytes;
        orphans.push_back({{}, offset, bytes});
    }
    for (const PlacedRecord& one : orphans) {
        unlisted_.erase(one.offset);
        add({until, one.offset, one.event_bytes});
    }
}

void FrontPositions::pass(const TopicPlace& place, const FrameHead& head, std::span<const PlacedRecord> kept) {
    if (place.event >= start_.event) release_lists();
    if (head.is_transactional()) {
        Pending& own = pending_[head.producer.id];
        for (const PlacedRecord& one : kept)
            own.kept.push_back({one.position + own.event_bytes, one.offset, one.event_bytes});
        own.event_bytes += head.pending_bytes;
    } else if (head.type != TopicFrame::kEnd) {
        place_all(place, head, head.event_bytes, kept);
    } else if (const auto own = pending_.extract(head.producer.id); own && head.commits) {
        place_all(place, head, own.mapped().event_bytes, own.mapped().kept);
    }
}

// A commit counts from its end, because an earlier cleaning may have taken its first batches.
void FrontPositions::place_all(const TopicPlace& place, const FrameHead& head, std::int64_t bytes,
                               std::span<const PlacedRecord> kept) {
    EventPosition begin = place.event;
    EventPosition end = begin + head.event_bytes;
    if (made_up_ && begin < start_.event) {
        end = *made_up_ + std::min(bytes, head.event_bytes);
        begin = std::exchange(*made_up_, end);
    }
    for (PlacedRecord one : kept) {
        one.position = end + (one.position.number() - bytes);
        // Orphans of a lost commit never had positions, and must not push a record out of the cleaned range.
        const bool has_room =
            made_up_ || one.position >= start_.event || std::max(one.position, end_) + one.event_bytes <= start_.event;
        if (has_room && one.position >= std::max(begin, floor_) && !named_.contains(one.offset)) add(one);
    }
}

void FrontPositions::add(PlacedRecord record) {
    if (list_.size() >= kListedRecordsMax || listed_bytes_ >= kListedBytesMax) write(end_);
    record.position = std::max(record.position, end_);
    end_ = record.end();
    listed_bytes_ += record.event_bytes;
    list_.push_back(record);
}

void FrontPositions::write(EventPosition until) {
    ByteBuffer frame;
    container::encode_positions_frame(std::exchange(written_, until), until, list_, frame);
    if (holds_lists_)
        held_.push_back(std::move(frame));
    else
        writer_.add_pending(frame.view());
    list_.clear();
    listed_bytes_ = 0;
}

void FrontPositions::release_lists() {
    holds_lists_ = false;
    for (const ByteBuffer& frame : std::exchange(held_, {})) writer_.add_pending(frame.view());
}

std::size_t FrontPositions::unlisted() const {
    const auto has_no_list = [this](const auto& one) { return !named_.contains(one.first); };
    return static_cast<std::size_t>(std::ranges::count_if(unlisted_, has_no_list));
}

Result<void> FrontPositions::finish(EventPosition until, container::FrontTimes& times) {
    if (end_ > until) return Error{ErrorCode::kCorrupt, "its cleaned records exceed their positions"};
    release_lists();
    if (!list_.empty() || !writer_.is_empty()) write(until);
    times.cleaned_from = from_;
    times.cleaned_until = until;
    return ok();
}

}  // namespace millrace::topics
