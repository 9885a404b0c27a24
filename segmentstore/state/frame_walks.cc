// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/frame_walks.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/binary.h"
#include "common/runtime/mutant.h"

namespace millrace::container {

namespace {

// An accepted loss leaves bytes of 0xff, which may cover either end of the frame.
bool is_index_lost(ByteView frame, const IndexMark& mark) {
    constexpr std::byte kLost{0xff};
    if (frame.size() < mark.index_bytes) return true;
    return (frame.front() == kLost || frame.back() == kLost) && !decode_index_frame(frame, mark);
}

class StoredFrames {
public:
    explicit StoredFrames(ReadStored read) : read_{std::move(read)} {}

    // Visits the whole frames before `limit`, as far as their heads are available. Returns the place after them.
    Task<Result<TopicPlace>> walk(TopicPlace place, StoredPosition limit, VisitFrame visit) {
        ByteBuffer joined;
        while (limit - place.stored >= std::int64_t{kFramePrefixBytes}) {
            const auto wanted =
                static_cast<std::size_t>(std::min<std::int64_t>(kFrameHeadBytesMax, limit - place.stored));
            ByteView head = held_from(place.stored);
            if (head.size() < wanted) {
                MR_CO_TRY(joined, co_await gather(place.stored, wanted));
                head = joined.view();
            }
            BigEndianReader prefix{head};
            const bool is_event = prefix.u32() == 0;
            const std::size_t bytes = kFramePrefixBytes + prefix.u32();
            if (prefix.failed() || std::cmp_greater(bytes, limit - place.stored)) break;
            if (!is_event && head.size() < std::min(bytes, kFrameHeadBytesMax)) break;
            const Result<FrameHead> frame = parse_frame(head);
            if (!frame) co_return Error{frame.error()}.while_doing("stored position " + to_string(place.stored));
            MR_CO_TRY_VOID(check_frame_at(place, *frame));
            if (visit && !visit(place, *frame)) break;
            place = place_after(place, *frame);
        }
        co_return place;
    }

    // Returns no marks if the index frame is not available.
    Task<Result<std::vector<IndexMark>>> parts_of(IndexMark mark) {
        MR_CO_TRY(const ByteBuffer frame, co_await gather(mark.index_begin(), mark.index_bytes));
        if (is_index_lost(frame.view(), mark)) co_return std::vector<IndexMark>{};
        co_return decode_index_frame(frame.view(), mark);
    }

    // Returns fewer bytes if the rest is not available.
    Task<Result<ByteBuffer>> gather(StoredPosition from, std::size_t count) {
        ByteBuffer bytes;
        while (bytes.size() < count) {
            const StoredPosition next = from + std::ssize(bytes);
            if (held_from(next).empty()) {
                MR_CO_TRY(held_, co_await read_(next));
                held_at_ = next;
            }
            const ByteView more = held_from(next);
            if (more.empty()) break;
            bytes.append(more.first(std::min(more.size(), count - bytes.size())));
        }
        co_return bytes;
    }

private:
    ByteView held_from(StoredPosition position) const {
        const std::int64_t skipped = position - held_at_;
        if (skipped < 0 || skipped >= std::ssize(held_)) return {};
        return held_.view().subspan(static_cast<std::size_t>(skipped));
    }

    const ReadStored read_;
    Bytes held_;
    StoredPosition held_at_;
};

std::string place_text(const TopicPlace& place) {
    return "stored position " + to_string(place.stored) + ", event position " + to_string(place.event) + ", offset " +
           to_string(place.offset) + " and stamp " + std::to_string(place.stamp_ms);
}

Result<void> check_same_place(const TopicPlace& counted, const TopicPlace& noted) {
    if (counted == noted) return ok();
    return Error{ErrorCode::kCorrupt,
                 "its index has " + place_text(noted) + ", but its frames lead to " + place_text(counted)};
}

// Checks that the mark sums up at least what `found` does.
Result<void> check_covers(const IndexMark& mark, const IndexMark& found) {
    const char* const missed = found.greatest_ms > mark.greatest_ms ? "a timestamp"
                               : found.committed_from < mark.committed_from || found.aborted_from < mark.aborted_from
                                   ? "the end of a transaction"
                                   : nullptr;
    if (missed == nullptr) return ok();
    return Error{ErrorCode::kCorrupt,
                 "its mark at stored position " + to_string(mark.begin.stored) + " misses " + missed};
}

// Compares each end with the batches of its transaction, unless the first of them precedes the walk.
class TransactionTally {
public:
    explicit TransactionTally(StoredPosition begin) : begin_{begin} {}

    bool note(const TopicPlace& place, const FrameHead& frame) {
        if (frame.is_transactional()) {
            const EndFrame first{.name = {frame.producer.id, frame.producer.epoch}, .begun_at = *frame.offset};
            open_.try_emplace(frame.producer.id, place.stored, first).first->second.second.event_bytes +=
                frame.pending_bytes;
        }
        if (frame.type != TopicFrame::kEnd) return true;
        const auto open = open_.extract(frame.producer.id);
        if (frame.reach() == 0) return open.empty();
        const StoredPosition first = WantedEnds::first_batch(place, frame);
        return first < begin_ || (open && open.mapped().first == first &&
                                  (!frame.commits || open.mapped().second.event_bytes == frame.event_bytes));
    }

    std::vector<EndFrame> unended(StoredPosition end) const {
        std::vector<EndFrame> aborts;
        for (const auto& [id, open] : open_) aborts.emplace_back(open.second).distance = end - open.first;
        return aborts;
    }

private:
    const StoredPosition begin_;
    std::map<std::int64_t, std::pair<StoredPosition, EndFrame>> open_;  // by producer
};

// Descends as far as the index frames are available.
Task<Result<void>> descend_all(MarkSearch& search, StoredFrames& stored) {
    while (!search.done() && search.mark().has_index()) {
        MR_CO_TRY(const ByteBuffer index,
                  co_await stored.gather(search.mark().index_begin(), search.mark().index_bytes));
        if (is_index_lost(index.view(), search.mark())) break;
        MR_CO_TRY_VOID(search.descend(index.view()));
    }
    co_return ok();
}

// Moves the start to the first mark at or after `begin`. Returns false if none can be found.
Task<Result<bool>> drop_lost_head(SegmentFrames& frames, StoredPosition begin, StoredFrames& stored) {
    std::vector<IndexMark>& marks = frames.marks;
    while (!marks.empty() && marks.front().begin.stored < begin) {
        const IndexMark first = marks.front();
        marks.erase(marks.begin());
        if (first.end <= begin || !first.has_index()) continue;
        MR_CO_TRY(std::vector<IndexMark> parts, co_await stored.parts_of(first));
        if (parts.empty()) continue;
        // The index frame itself needs a mark now. It changes no number but the stored position.
        TopicPlace index = marks.empty() ? frames.end : marks.front().begin;
        index.stored = first.index_begin();
        parts.push_back({index, first.end});
        marks.insert(marks.begin(), parts.begin(), parts.end());
    }
    if (marks.empty()) co_return false;
    frames.start.frame = marks.front().begin;
    co_return true;
}

// Moves the end back to the last whole frame before `end`.
Task<Result<void>> drop_lost_tail(SegmentFrames& frames, StoredPosition end, StoredFrames& stored) {
    std::vector<IndexMark>& marks = frames.marks;
    frames.end = frames.start.frame;
    while (!marks.empty()) {
        const IndexMark last = marks.back();
        marks.pop_back();
        if (last.begin.stored > end) continue;
        std::vector<IndexMark> parts;
        if (last.has_index()) {
            MR_CO_TRY(parts, co_await stored.parts_of(last));
        }
        marks.insert(marks.end(), parts.begin(), parts.end());
        if (!parts.empty()) continue;
        if (last.begin.stored > frames.end.stored) frames.end = last.begin;
        break;
    }
    std::erase_if(marks, [&frames](const IndexMark& mark) { return mark.end <= frames.start.frame.stored; });
    const VisitFrame count = [&frames](const TopicPlace&, const FrameHead& frame) {
        frames.advance(frame, frames.marked_ms);
        return !MR_MUTANT("recover.topic_ends_after_one_frame");
    };
    MR_CO_TRY_VOID(co_await stored.walk(frames.end, end, count));
    co_return ok();
}

}  // namespace

Task<Result<void>> check_frames(const SegmentFrames& frames, ReadStored read) {
    StoredFrames stored{std::move(read)};
    const TopicPlace& start = frames.start.frame;
    TopicPlace place = start;
    IndexMark found;
    TransactionTally tally{start.stored};
    std::optional<StoredPosition> wrong_end;
    const VisitFrame note = [&](const TopicPlace& at, const FrameHead& frame) {
        found.include(mark_at(at, frame));
        found.greatest_ms = std::max(found.greatest_ms, greatest_timestamp(at, frame));
        // Fetch looks for an abort only where a span begins.
        if (!tally.note(at, frame) || (frame.abort_reach > 0 && at.stored != found.begin.stored)) wrong_end = at.stored;
        return true;
    };
    for (std::vector<IndexMark> left{frames.marks.rbegin(), frames.marks.rend()}; !left.empty();) {
        const IndexMark mark = left.back();
        left.pop_back();
        if (mark.end <= start.stored) continue;
        if (mark.has_index()) {
            MR_CO_TRY(const std::vector<IndexMark> parts, co_await stored.parts_of(mark));
            if (parts.empty())
                co_return Error{ErrorCode::kCorrupt,
                                "it lacks the index at stored position " + to_string(mark.index_begin())};
            for (const IndexMark& part : parts) MR_CO_TRY_VOID(check_covers(mark, part));
            left.insert(left.end(), parts.rbegin(), parts.rend());
            continue;
        }
        MR_CO_TRY(place, co_await stored.walk(place, mark.begin.stored, nullptr));
        if (mark.begin.stored >= start.stored) MR_CO_TRY_VOID(check_same_place(place, mark.begin));
        found = {mark.begin};
        MR_CO_TRY(place, co_await stored.walk(place, mark.end, note));
        MR_CO_TRY_VOID(check_covers(mark, found));
        if (wrong_end) {
            co_return Error{ErrorCode::kCorrupt, "the end of a transaction at stored position " +
                                                     to_string(*wrong_end) + " does not fit its batches or its mark"};
        }
    }
    MR_CO_TRY(place, co_await stored.walk(place, frames.end.stored, nullptr));
    co_return check_same_place(place, frames.end);
}

Task<Result<SegmentFrames>> keep_frames(SegmentFrames frames, StoredPosition begin, StoredPosition end,
                                        ReadStored read) {
    StoredFrames stored{std::move(read)};
    TopicCut& start = frames.start;
    if (begin > start.frame.stored) {
        // A front that stream clients read must end where the segment begins.
        if (start.event < start.frame.event) frames.front = {};
        MR_CO_TRY(const bool has_marks, co_await drop_lost_head(frames, begin, stored));
        if (!has_marks || start.frame.stored >= end) {
            frames.marks.clear();
            start.frame = frames.end;
            end = frames.end.stored;
        }
        start.event = std::max(start.event, start.frame.event);
        if (frames.front == SegmentKey{}) start.offset = std::max(start.offset, start.frame.offset);
        ++frames.truncations;
    }
    if (end < frames.end.stored)
        MR_CO_TRY_VOID(co_await drop_lost_tail(frames, std::max(end, start.frame.stored), stored));
    // The frame that a truncation had cut into is lost.
    if (frames.end.event < start.event) {
        frames.marks.clear();
        frames.end.event = start.event;
        start.frame = frames.end;
    }
    co_return frames;
}

Task<Result<EventPosition>> after_broken_commits(const SegmentFrames& frames, ReadStored read) {
    StoredFrames stored{std::move(read)};
    const WantedEnds wanted{true, frames.start.frame.stored, frames.start.frame.stored};
    EventPosition after = frames.start.event;
    const VisitFrame note = [&](const TopicPlace& place, const FrameHead& frame) {
        if (wanted.matches(place, frame)) after = std::max(after, place.event + frame.event_bytes);
        return true;
    };
    for (MarkSearch search = frames.search(wanted); !search.done(); search.skip()) {
        MR_CO_TRY_VOID(co_await descend_all(search, stored));
        if (search.done()) break;
        MR_CO_TRY(const TopicPlace walked, co_await stored.walk(search.from(), search.mark().end, note));
        // The rest is not available, so any of its events may be broken.
        if (walked.stored < search.mark().end) co_return frames.end.event;
    }
    co_return after;
}

Task<Result<std::vector<EndFrame>>> find_unended(const SegmentFrames& frames, StoredPosition from, ReadStored read) {
    StoredFrames stored{std::move(read)};
    MarkSearch search = frames.search(from);
    if (search.done() || from >= frames.end.stored) co_return std::vector<EndFrame>{};
    MR_CO_TRY_VOID(co_await descend_all(search, stored));
    TransactionTally tally{search.from().stored};
    const VisitFrame note = [&tally](const TopicPlace& place, const FrameHead& frame) {
        tally.note(place, frame);
        return true;
    };
    MR_CO_TRY_VOID(co_await stored.walk(search.from(), frames.end.stored, note));
    co_return tally.unended(frames.end.stored);
}

Task<Result<void>> visit_frames(const SegmentFrames& frames, RecordOffset from, ReadStored read, VisitFrame visit) {
    StoredFrames stored{std::move(read)};
    MarkSearch search = frames.search(from);
    if (search.done()) co_return ok();
    MR_CO_TRY_VOID(co_await descend_all(search, stored));
    MR_CO_TRY_VOID(co_await stored.walk(search.from(), frames.end.stored, std::move(visit)));
    co_return ok();
}

Task<Result<TopicPlace>> find_frame(const SegmentFrames& frames, EventPosition position, ReadStored read) {
    StoredFrames stored{std::move(read)};
    MarkSearch search = frames.search(position);
    if (search.done()) co_return frames.end;
    MR_CO_TRY_VOID(co_await descend_all(search, stored));
    const VisitFrame is_before = [position](const TopicPlace& place, const FrameHead& frame) {
        return place.event < position && place.event + frame.event_bytes <= position;
    };
    co_return co_await stored.walk(search.from(), frames.end.stored, is_before);
}

}  // namespace millrace::container
