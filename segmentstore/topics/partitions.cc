// SPDX-License-Identifier: Apache-2.0
//
// The part of Partitions that finds offsets, and truncates.
#include "segmentstore/topics/partitions.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/records.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kTimeAhead = 256 * 1024;

// Searches the records of a partition by their timestamps. The marks also count truncated records, so only a walk can
// tell what the first span has.
class TimeSearch {
public:
    TimeSearch(container::Container& container, const PartitionView& view) : container_{container}, view_{view} {}

    // Without a time, it searches for the greatest one.
    Task<Result<Found>> run(std::optional<std::int64_t> time_ms) {
        if (!time_ms) {
            // The segments in memory are the newest, so they spare the search most shelves.
            const SegmentWindow newest = view_.window(std::max(view_.start, view_.end + -1));
            for (const SegmentHandle& segment : newest.segments)
                MR_CO_TRY_VOID(co_await search_with_front(segment, false));
            MR_CO_TRY_VOID(co_await search_all(false));
            if (found_.timestamp_ms < 0) co_return Found{};
            time_ms = found_.timestamp_ms;
        }
        found_ = {};
        wanted_ms_ = *time_ms;
        MR_CO_TRY_VOID(co_await search_all(true));
        co_return found_;
    }

private:
    // A search for the greatest time wants only greater ones than it has found.
    std::int64_t least_ms(bool first) const {
        return first ? wanted_ms_ : found_.timestamp_ms + (found_.timestamp_ms < INT64_MAX ? 1 : 0);
    }
    // Whether a search for the first match has found one that no record from this offset on can replace.
    bool is_settled(RecordOffset offset, bool first) const {
        return first && found_.offset >= 0 &&
               (found_.offset <= offset.number() || MR_MUTANT("topics.time_of_first_segment"));
    }

    // With `first`, it finds the first match. Otherwise it only raises found_.timestamp_ms.
    Task<Result<void>> search_all(bool first) {
        for (RecordOffset from = view_.start; from < view_.end && !is_settled(from, first);) {
            MR_CO_TRY(const SegmentWindow window, co_await load_window(container_, view_.name, from, least_ms(first)));
            for (const SegmentHandle& segment : window.segments)
                MR_CO_TRY_VOID(co_await search_with_front(segment, first));
            from = window.until;
        }
        co_return ok();
    }

    Task<Result<void>> search_with_front(SegmentHandle segment, bool first) {
        const TopicCut start = frames_of(*segment).start;
        if (SegmentHandle front = front_of(container_, *segment))
            MR_CO_TRY_VOID(co_await search(std::move(front), first));
        if (frames_of(*segment).start != start)
            co_return Error{ErrorCode::kNotFound, "the segment was cleaned during the search"};
        co_return co_await search(std::move(segment), first);
    }

    Task<Result<void>> search(SegmentHandle holder, bool first) {
        StoredFrames frames{container_, std::move(holder), kTimeAhead};
        container::MarkSearch marks = frames.state().search_time(least_ms(first));
        while (!marks.done() && !is_settled(marks.from().offset, first)) {
            const container::IndexMark mark = marks.mark();
            const bool is_whole = mark.begin.offset >= view_.start && mark.begin.stored == marks.from().stored;
            if (mark.greatest_ms < least_ms(first)) {
                marks.skip();
            } else if (!first && (is_whole || MR_MUTANT("topics.time_of_truncated"))) {
                found_.timestamp_ms = mark.greatest_ms;
                marks.skip();
            } else if (mark.has_index()) {
                MR_CO_TRY_VOID(co_await descend(frames, marks));
            } else {
                frames.read_ahead_until(mark.end);
                MR_CO_TRY_VOID(co_await walk(frames, marks.from(), mark.end, first));
                marks.skip();
            }
        }
        co_return ok();
    }

    Task<Result<void>> walk(StoredFrames& frames, TopicPlace place, StoredPosition end, bool first) {
        const auto look = [&](RecordOffset offset, const kafka::Record& record) {
            if (is_settled(offset, first)) return false;
            if (offset < view_.start || record.timestamp < least_ms(first)) return true;
            found_.offset = offset.number();
            found_.timestamp_ms = record.timestamp;
            return !first;
        };
        for (FrameHead head; place.stored < end && !is_settled(place.offset, first);) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            if (head.records > 0 && container::greatest_timestamp(place, head) >= least_ms(first)) {
                while (!records_.each(frames, place, head, look)) MR_CO_TRY_VOID(co_await frames.load());
            }
            place = container::place_after(place, head);
        }
        co_return ok();
    }

    container::Container& container_;
    const PartitionView& view_;
    kafka::Decompressor decompressor_;
    RecordReader records_{decompressor_};
    std::int64_t wanted_ms_ = 0;
    Found found_;
};

Task<Found> search_time(ContainerHandle container, std::string partition, std::optional<std::int64_t> time_ms) {
    for (int attempt = 1;; ++attempt) {
        const PartitionView view{*container, partition};
        TimeSearch search{*container, view};
        Result<Found> found = co_await search.run(time_ms);
        const PartitionView present{*container, partition};
        if (found && present.start != view.start)
            found = Error{ErrorCode::kNotFound, "the partition was truncated during the search"};
        if (!found && found.error().is(ErrorCode::kNotFound) && attempt < PartitionView::kAttempts) continue;
        Found answer = found && present.status == Status::kOk ? *found : Found{};
        found ? present.answer(answer) : present.fail(answer, found.error());
        co_return answer;
    }
}

Task<Result<SegmentWindow>> load_window_patiently(container::Container& container, std::string_view partition,
                                                  RecordOffset from) {
    for (int attempt = 1;; ++attempt) {
        Result<SegmentWindow> window = co_await load_window(container, partition, from);
        if (window || !window.error().is(ErrorCode::kNotFound) || attempt == PartitionView::kAttempts) co_return window;
    }
}

Task<Result<std::vector<Position::InSegment>>> positions_of(container::Container& container, std::string_view partition,
                                                            RecordOffset goal) {
    MR_CO_TRY(SegmentWindow window, co_await load_window_patiently(container, partition, goal));
    // A truncation has hidden the order in which the segments began. It has also passed the goal, so nothing needs a
    // cut.
    if (window.until <= PartitionView{container, partition}.start) co_return std::vector<Position::InSegment>(1);
    // The window has each open segment, however young.
    std::erase_if(window.segments,
                  [&window](const SegmentHandle& one) { return frames_of(*one).start.offset >= window.until; });
    std::vector<Position::InSegment> positions;
    for (const SegmentHandle& segment : window.segments) {
        MR_CO_TRY(const TopicCut cut, co_await find_cut(container, segment, goal));
        MR_CO_TRY(const ParsedSegmentName name, parse_segment_name(segment->name));
        const bool is_visible = cut.offset >= cut.frame.offset || cut.event < cut.frame.event;
        // A cleaned range may list records behind the cut's frame, and the head must stay before those.
        const container::SegmentFrames& frames = frames_of(*segment);
        const bool lists_more =
            frames.has_cleaned_range() && cut.event == frames.start.event && cut.event > cut.frame.event;
        positions.push_back({name.segment, is_visible && !lists_more ? cut.event.number() : -1});
    }
    co_return positions;
}

Task<Result<void>> settle_cut(container::Container& container, container::Status status, container::Dependency on) {
    if (status == container::Status::kFull)
        co_return Error{ErrorCode::kNoSpace, "the segment store's disk is full; free some space, and try again"};
    if (status != container::Status::kStopped) {
        if (co_await container.wait_settled(on)) co_return ok();
    }
    co_return Error{ErrorCode::kClosed, "the container stopped"};
}

Task<Result<void>> cut_segments(container::Container& container, std::string_view partition, RecordOffset goal,
                                bool for_all, bool by_user) {
    // Stream clients may still see records below the partition's start.
    for (RecordOffset from{0}; from < goal;) {
        Result<SegmentWindow> loaded = co_await load_window_patiently(container, partition, from);
        // A lost shelf must not block the stream's workflows. The controller's cut by position follows.
        if (for_all && !loaded && loaded.error().is(ErrorCode::kCorrupt)) break;
        MR_CO_TRY(const SegmentWindow window, std::move(loaded));
        for (const SegmentHandle& segment : window.segments) {
            const RecordOffset offset = std::min(goal, frames_of(*segment).end.offset);
            const RecordOffset start = frames_of(*segment).start.offset;
            // A cut by position may have passed the offsets of records that commit behind it.
            const bool hides =
                for_all && frames_of(*segment).has_transactions && (offset > start || frames_of(*segment).was_cut());
            if (!hides && (offset < start || (offset == start && !for_all))) continue;
            const container::HiddenRecords hidden{hides ? offset : RecordOffset{},
                                                  hides && by_user ? offset : RecordOffset{}};
            auto lookup = for_all ? find_cut_for_all(container, segment, offset) : find_cut(container, segment, offset);
            MR_CO_TRY(const TopicCut cut, co_await std::move(lookup));
            // Only the controller's cut also moves the stream's head there.
            EventPosition cleaned_from{0};
            if (for_all) {
                MR_CO_TRY(cleaned_from, co_await first_cleaned_after(container, segment, cut));
            }
            const container::TruncateOutcome outcome =
                container.topics().truncate_topic(*segment, cut, hidden, cleaned_from);
            MR_CO_TRY_VOID(co_await settle_cut(container, outcome.status, outcome.depends_on));
        }
        from = window.until;
    }
    // The offset may lie in a gap.
    const container::Outcome raised = container.topics().raise_start(partition, goal);
    co_return co_await settle_cut(container, raised.status, raised.depends_on);
}

}  // namespace

Description Partitions::describe(const container::Container& container, std::string_view partition) {
    const PartitionView view{container, partition};
    Description description;
    view.answer(description);
    if (view.status != Status::kOk) return description;
    for (const container::SegmentKey key : view.partition->segments) {
        const SegmentHandle segment = container.find(key);
        const SegmentHandle front = front_of(container, *segment);
        description.stored_bytes += segment->live_bytes() + (front ? front->live_bytes() : 0);
        description.event_bytes += segment->visible_length() - segment->visible_start();
    }
    const auto& shelved = container.shelves().partitions();
    if (const auto found = shelved.find(partition); found != shelved.end()) {
        description.stored_bytes += found->second.stored_bytes;
        description.event_bytes += found->second.event_bytes;
    }
    description.sealed = view.partition->open.empty();
    return description;
}

Task<Found> Partitions::find_time(ContainerHandle container, std::string partition, std::int64_t timestamp_ms) {
    return search_time(std::move(container), std::move(partition), std::max<std::int64_t>(timestamp_ms, 0));
}

Task<Found> Partitions::find_latest_time(ContainerHandle container, std::string partition) {
    return search_time(std::move(container), std::move(partition), std::nullopt);
}

Task<Position> Partitions::position_of(ContainerHandle container, std::string partition, std::int64_t offset) {
    const PartitionView view{*container, partition};
    const RecordOffset goal{offset};
    Position position;
    if (view.status != Status::kOk || goal > view.end) {
        view.answer(position, Status::kOutOfRange);
        co_return position;
    }
    Result<std::vector<Position::InSegment>> segments = co_await positions_of(*container, partition, goal);
    const PartitionView present{*container, partition};
    segments ? present.answer(position) : present.fail(position, segments.error());
    if (segments) position.segments = std::move(*segments);
    if (position.segments.size() == 1 && position.segments.front().position >= 0)
        position.event_position = position.segments.front().position;
    co_return position;
}

Task<Answer> Partitions::truncate(ContainerHandle container, std::string partition, std::int64_t offset, bool for_all,
                                  bool by_user) {
    const PartitionView view{*container, partition};
    const RecordOffset goal{offset};
    Answer answer;
    if (view.status != Status::kOk || goal > view.end) {
        view.answer(answer, Status::kOutOfRange);
        co_return answer;
    }
    const Result<void> cut = co_await cut_segments(*container, partition, goal, for_all, by_user);
    const PartitionView present{*container, partition};
    cut ? present.answer(answer) : present.fail(answer, cut.error());
    co_return answer;
}

}  // namespace millrace::topics
