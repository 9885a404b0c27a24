// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cleaned_reads.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/wire/deletion_note.h"
#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/record_replies.h"
#include "segmentstore/topics/records.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kCleanedAhead = 512 * 1024;

// A cleaning can raise a segment's start without a deletion.
RecordOffset deleted_before(const container::Container& container, const container::Segment& segment) {
    return std::min(frames_of(segment).start.offset, partition_of(container, segment).start);
}

// One reply in the making. It takes its records from one list of positions, and loads them in the order of offsets.
class CleanedRead {
public:
    CleanedRead(container::Container& container, SegmentHandle segment, EventPosition position, std::size_t bytes_max,
                kafka::Decompressor& decompressor, RecordOffset refused_before)
        : tail_{container, std::move(segment), kCleanedAhead},
          position_{position},
          bytes_max_{bytes_max},
          refused_before_{refused_before},
          records_{decompressor} {}

    Task<Result<void>> run() {
        const SegmentHandle holder = front_of(tail_.container(), *tail_.segment());
        if (!holder) co_return ok();
        StoredFrames front{tail_.container(), holder, kCleanedAhead};
        MR_CO_TRY(std::vector<PlacedRecord> wanted, co_await choose(front));
        std::ranges::sort(wanted, {}, &PlacedRecord::offset);
        const auto own = std::ranges::lower_bound(wanted, start_.frame.offset, {}, &PlacedRecord::offset);
        MR_CO_TRY_VOID(co_await collect(front, {wanted.begin(), own}));
        co_return co_await collect(tail_, {own, wanted.end()});
    }

    container::ReadOutcome finish() {
        if (last_refused_) return refuse_deleted(tail_.container(), *tail_.segment(), resumes_at_, *last_refused_ + 1);
        if (end_ == position_) return container::Reader::lost(resumes_at_.number());
        ByteBuffer out;
        EventPosition at = position_;
        for (const auto& [position, one] : found_) {
            if (out.empty() || position > at) wire::put_gap(position - at, out);
            out.append(one.frame.view());
            at = one.end;
        }
        if (end_ > at) wire::put_gap(end_ - at, out);
        container::ReadOutcome outcome;
        outcome.status = container::ReadStatus::kData;
        outcome.data = Bytes{std::move(out)};
        return outcome;
    }

private:
    struct Rendered {
        ByteBuffer frame;
        EventPosition end;
    };

    Task<Result<std::vector<PlacedRecord>>> choose(StoredFrames& front) {
        std::vector<PlacedRecord> listed;
        // A recovery may have cut the front at either end.
        const EventPosition first = front.state().start.frame.event;
        if (position_ < first || position_ >= front.state().end.event) {
            lose(position_, position_ < first ? first : end_);
            co_return listed;
        }
        MR_CO_TRY(const TopicPlace place, co_await find_place(front, position_));
        FrameHead head;
        while (!front.head(place, head)) MR_CO_TRY_VOID(co_await front.load());
        end_before(place.event + head.event_bytes);
        if (front.loss_at(place) != nullptr) {
            lose(position_, end_);
            co_return listed;
        }
        while (!read_positions(front, place, head, listed)) MR_CO_TRY_VOID(co_await front.load());
        std::erase_if(listed, [this](const PlacedRecord& one) { return one.position < position_; });
        end_at_deleted(listed);
        std::erase_if(listed,
                      [this](const PlacedRecord& one) { return one.position >= end_ || one.offset < start_.offset; });
        std::size_t bytes = 0;
        for (std::size_t count = 0; count < listed.size(); ++count) {
            bytes += static_cast<std::size_t>(listed[count].event_bytes) + wire::kRecordFixedBytes;
            if (count == 0 || bytes <= bytes_max_) continue;
            end_before(listed[count].position);
            listed.resize(count);
        }
        co_return listed;
    }

    // The reply ends before the first deleted record. If it would begin there, it refuses all up to the next kept one.
    void end_at_deleted(const std::vector<PlacedRecord>& listed) {
        const auto is_deleted = [this](const PlacedRecord& one) { return one.offset < refused_before_; };
        auto one = std::ranges::find_if(listed, is_deleted);
        if (one != listed.end()) end_before(one->position);
        for (; end_ == position_ && one != listed.end() && is_deleted(*one); ++one) {
            last_refused_ = std::max(last_refused_.value_or(one->offset), one->offset);
            resumes_at_ = one->end();
        }
    }

    // A listed record may be missing, because the last cleaning had copied the list before it judged the record.
    Task<Result<void>> collect(StoredFrames& frames, std::span<const PlacedRecord> wanted) {
        const RecordReader::Filter take = [&](RecordOffset offset, const kafka::Record& record) {
            for (; !wanted.empty() && wanted.front().offset <= offset; wanted = wanted.subspan(1)) {
                if (wanted.front().offset == offset) render(wanted.front(), record);
            }
            return !wanted.empty();
        };
        TopicPlace place;
        StoredPosition walks_until{-1};
        for (FrameHead head; !wanted.empty(); place = container::place_after(place, head)) {
            // The batches of a long transaction lie far apart. A lookup walks at most one span.
            if (place.stored > walks_until) {
                MR_CO_TRY(place, co_await find_place(frames, wanted.front().offset));
            }
            if (frames.is_end(place)) break;
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            const TopicPlace after = container::place_after(place, head);
            if (after.offset <= wanted.front().offset) continue;
            while (!records_.each(frames, place, head, take)) MR_CO_TRY_VOID(co_await frames.load());
            for (; !wanted.empty() && wanted.front().offset < after.offset; wanted = wanted.subspan(1)) {
                if (frames.loss_at(place) != nullptr) lose(wanted.front().position, wanted.front().end());
            }
            walks_until = after.stored + container::SegmentFrames::kSpanBytes;
        }
        if (fits_) co_return ok();
        co_return Error{ErrorCode::kCorrupt, "a record of segment '" + tail_.segment()->name +
                                                 "' does not have the size that its front lists"};
    }

    void render(const PlacedRecord& placed, const kafka::Record& record) {
        if (placed.position >= end_) return;
        fits_ = fits_ && event_bytes_of(record) == placed.event_bytes;
        Rendered& one = found_[placed.position] = {{}, placed.end()};
        put_event(ReadForm::kRecords, record, one.frame);
        bytes_ += one.frame.size() + wire::kGapFrameBytes;
        // The list does not know the size of keys and headers.
        while (bytes_ > bytes_max_ && found_.size() > 1) end_before(found_.rbegin()->first);
    }

    void end_before(EventPosition position) {
        end_ = std::min(end_, position);
        for (auto one = found_.lower_bound(end_); one != found_.end(); one = found_.erase(one))
            bytes_ -= one->second.frame.size() + wire::kGapFrameBytes;
    }
    void lose(EventPosition from, EventPosition until) {
        if (from == resumes_at_) resumes_at_ = until;
        end_before(from);
    }

    StoredFrames tail_;
    const TopicCut start_ = tail_.state().start;
    const EventPosition position_;
    const std::size_t bytes_max_;
    const RecordOffset refused_before_;  // lower offsets are a truncation, and not a gap
    std::optional<RecordOffset> last_refused_;
    RecordReader records_;
    EventPosition end_ = start_.event;
    EventPosition resumes_at_ = position_;  // behind the lost records at the position
    std::map<EventPosition, Rendered> found_;
    std::size_t bytes_ = 0;
    bool fits_ = true;
};

}  // namespace

container::ReadOutcome refuse_deleted(const container::Container& container, const container::Segment& segment,
                                      EventPosition until, RecordOffset before) {
    container::ReadOutcome outcome;
    outcome.status = container::ReadStatus::kTruncated;
    outcome.start_offset = until.number();
    outcome.error =
        Error{ErrorCode::kTruncated, wire::deletion_note(partition_of(container, segment).spec.index, before.number())};
    return outcome;
}

container::ReadOutcome refuse_before_first(const container::Container& container, const container::Segment& segment) {
    return refuse_deleted(container, segment, frames_of(segment).first_position(), deleted_before(container, segment));
}

Task<container::ReadOutcome> read_cleaned(container::Container& container, SegmentHandle segment,
                                          EventPosition position, std::size_t bytes_max,
                                          kafka::Decompressor& decompressor, bool is_strict) {
    using enum container::ReadStatus;
    const container::SegmentFrames& frames = frames_of(*segment);
    container::ReadOutcome outcome;
    if (position < frames.front_times.cleaned_from) co_return refuse_before_first(container, *segment);
    const std::uint64_t truncations = frames.truncations;
    CleanedRead read{container, segment,      position,
                     bytes_max, decompressor, is_strict ? deleted_before(container, *segment) : RecordOffset{0}};
    const Result<void> done = co_await read.run();
    decompressor.trim();
    outcome.status = container.stopped() ? kStopped : kData;
    if (container.stopped() || segment->committed.deleted || frames.truncations != truncations) co_return outcome;
    if (done) co_return read.finish();
    if (done.error().is(ErrorCode::kCancelled)) co_return outcome;
    outcome.status = kFailed;
    outcome.error = done.error();
    co_return outcome;
}

}  // namespace millrace::topics
