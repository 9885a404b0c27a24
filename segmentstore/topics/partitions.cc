// SPDX-License-Identifier: Apache-2.0
//
// The part of Partitions that finds offsets, and truncates.
#include "segmentstore/topics/partitions.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/topics/cuts.h"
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
        const std::vector<SegmentHandle> holders = view_.holders();
        if (!time_ms) {
            for (const SegmentHandle& holder : holders) MR_CO_TRY_VOID(co_await search(holder, false));
            if (found_.timestamp_ms < 0) co_return Found{};
            time_ms = found_.timestamp_ms;
        }
        found_ = {};
        wanted_ms_ = *time_ms;
        for (auto holder = holders.begin(); holder != holders.end() && found_.offset < 0; ++holder)
            MR_CO_TRY_VOID(co_await search(*holder, true));
        co_return found_;
    }

private:
    bool matches(std::int64_t timestamp_ms) const {
        return timestamp_ms >= wanted_ms_ && timestamp_ms > found_.timestamp_ms;
    }

    // With `first`, it stops at the first match. Otherwise it only raises found_.timestamp_ms.
    Task<Result<void>> search(SegmentHandle holder, bool first) {
        StoredFrames frames{container_, std::move(holder), kTimeAhead};
        container::MarkSearch marks = frames.state().search_time(wanted_ms_);
        while (!marks.done() && !(first && found_.offset >= 0)) {
            const container::IndexMark mark = marks.mark();
            const bool is_whole = mark.begin.offset >= view_.start && mark.begin.stored == marks.from().stored;
            if (!matches(mark.greatest_ms)) {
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
            if (offset < view_.start || !matches(record.timestamp)) return true;
            found_.offset = offset.number();
            found_.timestamp_ms = record.timestamp;
            return !first;
        };
        for (FrameHead head; place.stored < end && !(first && found_.offset >= 0);) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            if (head.event_bytes > 0 && matches(container::greatest_timestamp(place, head))) {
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

}  // namespace

Description Partitions::describe(const container::Container& container, std::string_view partition) {
    const PartitionView view{container, partition};
    Description description;
    view.answer(description);
    for (const SegmentHandle& holder : view.holders()) description.stored_bytes += holder->live_bytes();
    for (const SegmentHandle& segment : view.segments)
        description.event_bytes += frames_of(*segment).end.event - frames_of(*segment).start.event;
    description.sealed = !view.segments.empty() && view.segments.back()->committed.sealed;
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
    SegmentHandle segment = view.segment_at(goal);
    if (!segment) segment = view.segments.back();
    const Result<TopicCut> cut = co_await find_cut(*container, segment, goal);
    const PartitionView present{*container, partition};
    cut ? present.answer(position) : present.fail(position, cut.error());
    if (cut && (cut->offset >= cut->frame.offset || cut->event < cut->frame.event))
        position.event_position = cut->event.number();
    co_return position;
}

Task<Answer> Partitions::truncate(ContainerHandle container, std::string partition, std::int64_t offset) {
    const PartitionView view{*container, partition};
    const RecordOffset goal{offset};
    Answer answer;
    if (view.status != Status::kOk || goal > view.end) {
        view.answer(answer, Status::kOutOfRange);
        co_return answer;
    }
    for (const SegmentHandle& segment : view.segments) {
        const Result<TopicCut> cut =
            co_await find_cut(*container, segment, std::min(goal, frames_of(*segment).end.offset));
        if (!cut) {
            view.fail(answer, cut.error());
            co_return answer;
        }
        const container::TruncateOutcome outcome = container->truncate_topic(*segment, *cut);
        if (outcome.status == container::Status::kFull) {
            view.fail(answer,
                      {ErrorCode::kNoSpace, "the segment store's disk is full; free some space, and try again"});
            co_return answer;
        }
        if (outcome.status == container::Status::kStopped || !co_await container->wait_settled(outcome.depends_on))
            co_return answer;
    }
    PartitionView{*container, partition}.answer(answer);
    co_return answer;
}

}  // namespace millrace::topics
