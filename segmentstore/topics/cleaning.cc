// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cleaning.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/tiering/turns.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/front_writer.h"
#include "segmentstore/topics/key_map.h"
#include "segmentstore/topics/records.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kCleaningAhead = 1024 * 1024;
// A rebuilt batch may compress worse than the original, and must still fit into an append. So it ends at this size.
constexpr std::size_t kRebuiltBytes = 4 * 1024 * 1024;

class Cleaning {
public:
    // With `keeps_positions`, the new front has the event positions of its records.
    Cleaning(CleanerShared& shared, container::Container& container, SegmentHandle segment, bool keeps_positions)
        : shared_{shared},
          container_{container},
          segment_{std::move(segment)},
          writer_{shared,
                  container,
                  segment_,
                  {.event = keeps_positions ? start_.event : EventPosition{0}, .offset = start_.offset}} {}

    Task<Result<void>> finish_cut() {
        TopicPlace until = start_.frame;
        if (start_.event > until.event) {
            StoredFrames frames{container_, segment_, container::kFrameHeadBytesMax};
            FrameHead head;
            while (!frames.head(until, head)) MR_CO_TRY_VOID(co_await frames.load());
            until = container::place_after(until, head);
        }
        MR_CO_TRY_VOID(co_await copy(until));
        if (writer_.event_bytes() != until.event - start_.event)
            co_return Error{ErrorCode::kCorrupt, "the rest of a truncated batch does not have the expected size"};
        MR_PROBE("topics.finishes_cut");
        co_return co_await switch_to({until, start_.event, start_.offset});
    }

    Task<Result<void>> clean(CleaningRules rules) {
        rules_ = rules;
        MR_CO_TRY(const TopicPlace until, co_await map_keys());
        MR_CO_TRY_VOID(co_await copy(until));
        keys_.reset();
        co_return co_await switch_to({until, until.event, start_.offset});
    }

private:
    // Whether the old front has been through a cleaning. Otherwise it has the rest of a truncated batch.
    bool front_is_clean() const { return start_.event >= start_.frame.event; }

    // Notes the keys of the records that no cleaning has seen, and returns the place where it stopped.
    Task<Result<TopicPlace>> map_keys() {
        const container::SegmentFrames& state = frames_of(*segment_);
        // Each record has at least eight event bytes.
        const auto records = std::min(state.end.offset - start_.offset, (rules_.until - start_.event) / 8);
        Random& random = shared_.runtime.random;
        keys_.emplace(Hash128{random.next(), random.next()}, shared_.options.key_map_bytes,
                      static_cast<std::size_t>(std::max<std::int64_t>(records, 0)));
        if (!front_is_clean() && !MR_MUTANT("topics.cut_batch_counts_as_clean"))
            MR_CO_TRY_VOID(co_await map_keys_of(front_, frames_of(*front_).start.frame, false));
        co_return co_await map_keys_of(segment_, start_.frame, true);
    }

    Task<Result<TopicPlace>> map_keys_of(SegmentHandle holder, TopicPlace place, bool may_stop) {
        StoredFrames frames{container_, std::move(holder), kCleaningAhead};
        const auto note = [this](RecordOffset offset, const kafka::Record& record) {
            if (record.key) keys_->put(*record.key, offset);
            return true;
        };
        // The first batch is always taken, or a cleaning could make no progress.
        const EventPosition begin = place.event;
        for (FrameHead head; !frames.is_end(place);) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            const TopicPlace after = container::place_after(place, head);
            if (may_stop && after.event > rules_.until) break;
            if (may_stop && place.event > begin && !keys_->has_room(static_cast<std::size_t>(head.records))) {
                MR_PROBE("topics.key_map_is_full");
                break;
            }
            while (!records_.each(frames, place, head, note)) MR_CO_TRY_VOID(co_await frames.load());
            place = after;
            if (turns_.is_over()) co_await turns_.rest();
        }
        co_return place;
    }

    Task<Result<void>> copy(TopicPlace until) {
        if (front_) {
            const container::SegmentFrames& old = frames_of(*front_);
            MR_CO_TRY_VOID(co_await copy_of(front_, old.start.frame, old.end.stored, front_is_clean()));
        }
        co_return co_await copy_of(segment_, start_.frame, until.stored, false);
    }

    Task<Result<void>> copy_of(SegmentHandle holder, TopicPlace place, StoredPosition end, bool is_clean) {
        StoredFrames frames{container_, std::move(holder), kCleaningAhead};
        for (FrameHead head; place.stored < end; place = container::place_after(place, head)) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            while (!copy_frame(frames, place, head, is_clean)) MR_CO_TRY_VOID(co_await frames.load());
            if (writer_.is_due()) MR_CO_TRY_VOID(co_await writer_.flush());
            if (turns_.is_over()) co_await turns_.rest();
        }
        co_return ok();
    }

    // `cleaned_ms` is set if an earlier cleaning has kept the record.
    bool keeps(RecordOffset offset, const kafka::Record& record, std::optional<std::int64_t> cleaned_ms) const {
        if (offset < start_.offset) return false;
        if (!keys_) return true;
        // A record without a key is older than the topic's compaction. Kafka drops it too.
        if (!record.key || keys_->is_replaced(*record.key, offset)) return false;
        if (!record.value && MR_MUTANT("topics.tombstone_goes_at_once")) return false;
        if (!cleaned_ms) return true;
        return *cleaned_ms > rules_.records_expire_ms && (record.value || *cleaned_ms > rules_.tombstones_expire_ms);
    }

    // Returns false as the calls of StoredFrames do, and has no effect then.
    bool copy_frame(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, bool is_clean) {
        const auto cleaned_ms = is_clean ? std::optional{place.stamp_ms} : std::nullopt;
        // The kept records, divided into the batches that they will make.
        struct Part {
            std::vector<RecordOffset> offsets;
            std::size_t bytes = 0;
            bool has_tombstone = false;
        };
        std::vector<Part> parts;
        std::int32_t kept = 0;
        const bool read = records_.each(frames, place, head, [&](RecordOffset offset, const kafka::Record& record) {
            if (!keeps(offset, record, cleaned_ms)) return true;
            if (parts.empty() || parts.back().bytes + record.size > kRebuiltBytes) parts.emplace_back();
            parts.back().offsets.push_back(offset);
            parts.back().bytes += record.size;
            parts.back().has_tombstone = parts.back().has_tombstone || !record.value;
            ++kept;
            return true;
        });
        if (!read) return false;
        const std::int64_t stamp_ms = cleaned_ms.value_or(now_ms_);
        if (head.type == TopicFrame::kBatch && kept == head.records && kept > 0) {
            ByteView frame;
            if (!frames.view(place.stored, static_cast<std::size_t>(head.stored_bytes), frame)) return false;
            writer_.add(frame.subspan(container::kBatchBeginsAt), head.event_bytes,
                        container::first_offset(place, head), stamp_ms,
                        std::ranges::any_of(parts, &Part::has_tombstone));
            return true;
        }
        std::vector<std::pair<ByteBuffer, RecordReader::Kept>> batches(parts.size());
        for (std::size_t i = 0; i < parts.size(); ++i) {
            const auto is_in_part = [&offsets = parts[i].offsets](RecordOffset offset, const kafka::Record&) {
                return std::ranges::binary_search(offsets, offset);
            };
            if (!records_.keep(frames, place, head, is_in_part, batches[i].first, batches[i].second)) return false;
        }
        for (std::size_t i = 0; i < parts.size(); ++i) {
            writer_.add(batches[i].first.view(), batches[i].second.event_bytes, parts[i].offsets.front(), stamp_ms,
                        parts[i].has_tombstone);
        }
        dropped_ += static_cast<std::uint64_t>(head.records - kept);
        return true;
    }

    Task<Result<void>> switch_to(TopicCut cut) {
        MR_CO_TRY_VOID(co_await writer_.finish(start_, cut));
        shared_.metrics.cleanings.add();
        shared_.metrics.dropped_records.add(dropped_);
        co_return ok();
    }

    CleanerShared& shared_;
    container::Container& container_;
    const SegmentHandle segment_;
    const TopicCut start_ = frames_of(*segment_).start;
    const SegmentHandle front_ = front_of(container_, *segment_);
    const std::int64_t now_ms_ = std::max<std::int64_t>(shared_.runtime.clock.wall_now().time_since_epoch().count(), 1);
    FrontWriter writer_;
    CleaningRules rules_;
    std::optional<KeyMap> keys_;  // empty if only truncated records go
    kafka::Decompressor decompressor_;
    RecordReader records_{decompressor_};
    tiering::Turns turns_{shared_.runtime.clock, shared_.pace, shared_.options.turn};
    std::uint64_t dropped_ = 0;
};

}  // namespace

bool stores_cut_batch(const container::Container& container, const container::Segment& segment) {
    const TopicCut& start = frames_of(segment).start;
    if (start.event >= start.frame.event) return start.event > start.frame.event;
    return frames_of(*front_of(container, segment)).start.event < start.event;
}

Task<Result<void>> finish_cut(CleanerShared& shared, container::Container& container, SegmentHandle segment) {
    const TopicCut start = frames_of(*segment).start;
    MR_CO_TRY(const TopicCut exact, co_await find_exact_start(container, segment));
    if (segment->committed.deleted || frames_of(*segment).start != start)
        co_return Error{ErrorCode::kNotFound, "the segment was truncated or deleted during the cleaning"};
    // The copy chooses its records by their offsets, so the first offset must agree with the first event position.
    if (exact.event > start.event || exact.offset > start.offset) {
        const container::TruncateOutcome raised = container.truncate_topic(*segment, exact);
        if (raised.status == container::Status::kFull) co_return Error{ErrorCode::kNoSpace, "the disk is full"};
        if (raised.status == container::Status::kOk && co_await container.wait_settled(raised.depends_on))
            co_return ok();
        co_return Error{ErrorCode::kNotFound, "the segment has changed during the cleaning"};
    }
    Cleaning cleaning{shared, container, std::move(segment), true};
    co_return co_await cleaning.finish_cut();
}

Task<Result<void>> clean_records(CleanerShared& shared, container::Container& container, SegmentHandle segment,
                                 CleaningRules rules) {
    Cleaning cleaning{shared, container, std::move(segment), false};
    co_return co_await cleaning.clean(rules);
}

}  // namespace millrace::topics
