// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cleaning.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/tiering/turns.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/front_writer.h"
#include "segmentstore/topics/records.h"
#include "segmentstore/topics/replaced_records.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kCleaningAhead = 1024 * 1024;
constexpr std::size_t kTailAhead = 64 * 1024;
// A rebuilt batch may compress worse than the original, and must still fit into an append. So it ends at this size.
constexpr std::size_t kRebuiltBytes = 4 * 1024 * 1024;

// The last step of a cleaning. Many of them may wait for one window, so it keeps none of the cleaning's buffers.
struct FrontSwitch {
    std::unique_ptr<FrontWriter> writer{};  // null if nothing changes
    TopicCut expected{};
    TopicCut cut{};
    EventPosition skipped_until{};
    std::uint64_t dropped = 0;
};

Task<Result<void>> make_switch(CleanerShared& shared, FrontSwitch last) {
    if (!last.writer) co_return ok();
    MR_CO_TRY_VOID(co_await last.writer->finish(last.expected, last.cut, last.skipped_until));
    shared.metrics.cleanings.add();
    shared.metrics.dropped_records.add(last.dropped);
    co_return ok();
}

class Cleaning {
public:
    // With `keeps_positions`, the new front has the event positions of its records.
    Cleaning(CleanerShared& shared, container::Container& container, SegmentHandle segment, bool keeps_positions,
             CleaningHooks hooks)
        : shared_{shared},
          container_{container},
          segment_{std::move(segment)},
          hooks_{hooks},
          writer_{std::make_unique<FrontWriter>(
              shared, container, segment_,
              TopicPlace{
                  .event = keeps_positions ? start_.event : EventPosition{0},
                  // The batches of a later commit may lie below the start.
                  .offset = keeps_positions && frames_of(*segment_).has_transactions ? RecordOffset{0} : start_.offset},
              std::move(hooks))} {}

    Task<Result<FrontSwitch>> finish_cut() {
        TopicPlace until = start_.frame;
        if (start_.event > until.event) {
            MR_CO_TRY(until, co_await find_place(tail_, start_.event + -1));
            FrameHead head;
            while (!tail_.head(until, head)) MR_CO_TRY_VOID(co_await tail_.load());
            if (head.type == TopicFrame::kEnd) {
                cut_commit_ = {head.producer.id, head.begun_at, *head.offset, until.event};
                MR_CO_TRY_VOID(co_await find_lost_part(until, head));
            }
            until = container::place_after(until, head);
        }
        if (until.event == start_.event && until.offset < start_.offset && frames_of(*segment_).has_transactions) {
            MR_CO_TRY(until, co_await pass_aborts(until));
            if (until.offset < deleted_before_) {
                // The deleted batches of later commits move to the front, and lose their contents there.
                MR_CO_TRY(const TopicPlace kept, co_await find_place(tail_, deleted_before_));
                if (kept.event == until.event) until = kept;
            }
        }
        if (until == start_.frame && !stores_cut_batch(container_, *segment_)) co_return FrontSwitch{};
        MR_CO_TRY_VOID(co_await find_pending(until));
        MR_CO_TRY_VOID(co_await copy(until));
        // A front has no place for the records that only Kafka's consumers get.
        if (drops_uncut_batch_ && has_losses())
            co_return Error{ErrorCode::kFailedPrecondition,
                            "the transaction at the cut has lost its end or several parts. Truncate behind its end"};
        if (writer_->event_bytes() != until.event - start_.event)
            co_return Error{ErrorCode::kCorrupt, "the rest of a truncated batch does not have the expected size"};
        MR_PROBE("topics.finishes_cut");
        co_return switch_to({until, start_.event, start_.offset}, {});
    }

    Task<Result<FrontSwitch>> clean(CleaningRules rules) {
        rules_ = rules;
        replaced_.emplace(shared_, tail_, records_, turns_);
        MR_CO_TRY_VOID(co_await begin_positions());
        MR_CO_TRY(const TopicPlace until, co_await replaced_->find(rules_, [this] { return clean_other_fronts(); }));
        if (until != start_.frame || !front_is_clean_) MR_CO_TRY_VOID(co_await clean_other_fronts());
        co_return co_await rewrite(until);
    }

private:
    Task<Result<FrontSwitch>> rewrite(TopicPlace until) {
        EventPosition readable = std::max(until.event, start_.event);
        const EndSearch::Visit pass_commit = [&readable](const TopicPlace& place, const FrameHead& commit) {
            if (!MR_MUTANT("topics.cleaning_breaks_commits"))
                readable = std::max(readable, place.event + commit.event_bytes);
        };
        MR_CO_TRY_VOID(co_await visit_ends(tail_, {true, until.stored, until.stored}, pass_commit));
        MR_CO_TRY_VOID(co_await copy(until));
        MR_CO_TRY_VOID(replaced_->check_walk(walked_));
        MR_CO_TRY_VOID(co_await list_overhang(until, readable));
        MR_CO_TRY_VOID(positions_->finish(readable, writer_->times()));
        if (const std::size_t unlisted = positions_->unlisted(); unlisted > 0) {
            MR_LOG_ERROR("stream readers miss cleaned records that Kafka's consumers get", {"segment", segment_->name},
                         {"records", unlisted}, {"advice", "write those keys again"});
        }
        co_return switch_to({until, readable, start_.offset}, readable > until.event ? readable : EventPosition{0});
    }

    Task<Result<void>> begin_positions() {
        positions_.emplace(*writer_, frames_of(*segment_));
        if (lacks_positions(container_, *segment_))
            MR_CO_TRY_VOID(co_await positions_->make_up_positions(tail_, front_));
        if (front_is_clean_ && has_lost_lists(container_, *segment_)) {
            StoredFrames lists{container_, front_, kTailAhead};
            MR_CO_TRY_VOID(co_await positions_->survey_lists(lists));
        }
        co_return ok();
    }

    // Lists the records that stay in the segment, but lie before its new start.
    Task<Result<void>> list_overhang(TopicPlace place, EventPosition end) {
        StoredFrames frames{container_, segment_, kCleaningAhead};
        for (FrameHead head; place.event < end; place = container::place_after(place, head)) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            placed_.clear();
            EventPosition at{0};
            const auto note = [&](RecordOffset offset, const kafka::Record& record) {
                if (record.key && offset >= start_.offset) placed_.push_back({at, offset, event_bytes_of(record)});
                at = at + event_bytes_of(record);
                return true;
            };
            while (!records_.each(frames, place, head, note)) MR_CO_TRY_VOID(co_await frames.load());
            positions_->pass(place, head, placed_);
            if (writer_->is_due()) MR_CO_TRY_VOID(co_await writer_->flush());
            if (turns_.is_over()) co_await turns_.rest();
        }
        co_return ok();
    }

    // The fronts of a partition together have each key once. The others lose their replaced records first, so a
    // tombstone in a front never expires before its key's value has gone.
    Task<Result<void>> clean_other_fronts() {
        const Error changed{ErrorCode::kNotFound, "the partition has changed during the cleaning"};
        if (segment_->committed.deleted) co_return changed;
        for (const container::SegmentKey key : std::vector{partition_of(container_, *segment_).segments}) {
            const SegmentHandle other = container_.find(key);
            if (!other || other == segment_ || !has_clean_front(container_, *other)) continue;
            const SegmentHandle front = front_of(container_, *other);
            MR_CO_TRY(const bool has_replaced, co_await replaced_->compare_keys(front));
            if (!has_replaced) continue;
            if (other->committed.deleted || front_of(container_, *other) != front ||
                !partition_of(container_, *other).spec.settings.compacts)
                co_return changed;
            const auto cleaning = std::make_unique<Cleaning>(shared_, container_, other, false, hooks_);
            cleaning->rules_.last = rules_.last;
            cleaning->replaced_.emplace(shared_, cleaning->tail_, cleaning->records_, cleaning->turns_);
            cleaning->replaced_->swap_keys(*replaced_);
            MR_CO_TRY_VOID(co_await cleaning->begin_positions());
            MR_CO_TRY(FrontSwitch last, co_await cleaning->rewrite(cleaning->start_.frame));
            cleaning->replaced_->swap_keys(*replaced_);
            MR_CO_TRY_VOID(co_await make_switch(shared_, std::move(last)));
        }
        co_return ok();
    }

    // A commit counts on the sizes of its batches, so a deleted one keeps values of zeros. No reader gets them.
    bool copy_blank(StoredFrames& frames, const TopicPlace& place, const FrameHead& head) {
        std::optional<kafka::RecordWalk> walk;
        if (!frames.records(place, head, decompressor_, walk)) return false;
        kafka::BatchHeader header = walk->header();
        header.compression = kafka::Compression::kLz4;
        ByteBuffer batch;
        kafka::BatchBuilder builder{batch, header};
        for (kafka::Record record; walk->next(record);) {
            const ByteBuffer zeros(record.value.value_or(ByteView{}).size(), std::byte{0});
            builder.add({record.offset_delta, record.timestamp, std::nullopt, zeros.view()});
        }
        if (const Result<void> status = walk->status(); !status) return frames.fail(place, status.error());
        builder.finish();
        ByteBuffer frame;
        container::encode_batch_prefix(batch.size(), head.pending_bytes, frame, head.piece);
        frame.append(batch.view());
        writer_->add_pending(frame.view());
        return true;
    }

    // The commit that a truncation has cut into.
    struct CutCommit {
        std::int64_t producer = 0;
        RecordOffset begun_at;
        RecordOffset ended_at;
        EventPosition next;  // of the records of its next batch
        // Stream clients skip so many bytes from this loss on, and go on with the batch at `resumes_at`.
        std::int64_t lost_bytes = 0;
        CommitSpot loss{};
        RecordOffset resumes_at = ended_at;
    };

    bool has_losses() const { return !tail_.losses().empty() || (front_ && !container_.losses(front_->key).empty()); }

    Task<Result<void>> find_lost_part(TopicPlace place, FrameHead commit) {
        if (!has_losses() || start_.event == place.event + commit.event_bytes) co_return ok();
        CommitWalk walk{tail_, place, commit};
        for (std::int64_t skip = 0; skip < commit.event_bytes; skip += walk.batch().event_bytes) {
            while (!walk.seek(skip)) MR_CO_TRY_VOID(co_await walk.holder().load());
            if (walk.batch().type == TopicFrame::kStamp) {
                cut_commit_->lost_bytes = walk.batch().event_bytes;
                cut_commit_->loss = walk.spot();
            } else if (cut_commit_->lost_bytes > 0) {
                cut_commit_->resumes_at = *walk.batch().offset;
                break;
            }
            if (turns_.is_over()) co_await turns_.rest();
        }
        co_return ok();
    }

    // The front gets a loss of its own, so the records around it keep their positions.
    void copy_loss(const container::Loss& loss, const TopicPlace& place) {
        const auto uncut = [this](EventPosition from, EventPosition to) {
            return std::max(to, start_.event) - std::max(from, start_.event);
        };
        std::int64_t bytes = uncut(place.event, loss.to.event);
        if (cut_commit_ && cut_commit_->loss.holder == loss.segment && cut_commit_->loss.stored >= place.stored &&
            cut_commit_->loss.stored < loss.to.stored) {
            const EventPosition from = std::exchange(cut_commit_->next, cut_commit_->next + cut_commit_->lost_bytes);
            bytes += uncut(from, cut_commit_->next);
            cut_commit_->begun_at = cut_commit_->resumes_at;
        }
        const auto has_begun = [&loss](const auto& pending) { return pending.second < loss.to.offset; };
        const bool may_be_pending =
            !loss.is_aborted && place.offset < loss.to.offset && std::ranges::any_of(pending_, has_begun);
        writer_->add_loss(bytes, may_be_pending ? std::optional{loss.to.offset + -1} : std::nullopt);
    }

    // Returns the place behind the last truncated abort from `from` on, or else `from`.
    Task<Result<TopicPlace>> pass_aborts(TopicPlace from) {
        MR_CO_TRY(const TopicPlace kept, co_await find_place(tail_, start_.offset));
        StoredPosition behind = from.stored;
        const EndSearch::Visit pass = [&](const TopicPlace& place, const FrameHead& abort) {
            if (place.stored < kept.stored) behind = std::max(behind, place.stored + abort.stored_bytes);
        };
        MR_CO_TRY_VOID(co_await visit_ends(tail_, {false, from.stored, kept.stored}, pass));
        if (behind == from.stored) co_return from;
        MR_CO_TRY(const TopicPlace place, co_await find_place(tail_, behind));
        co_return place.event == from.event ? place : from;
    }

    // Notes the transactions that have batches before the place, and may commit after it.
    Task<Result<void>> find_pending(TopicPlace place) {
        if (segment_->committed.deleted)
            co_return Error{ErrorCode::kNotFound, "the segment was deleted during the cleaning"};
        for (const auto& [producer, open] : partition_of(container_, *segment_).transactions) {
            const container::OpenTransaction::Part* const part = open.part_in(segment_->key);
            if (part != nullptr && part->first < place.stored) pending_[producer] = open.first;
        }
        const EndSearch::Visit note = [this](const TopicPlace&, const FrameHead& commit) {
            pending_[commit.producer.id] = commit.begun_at;
        };
        for (EndSearch search{tail_, {true, place.stored, place.stored}}; !search.run(note);)
            MR_CO_TRY_VOID(co_await tail_.load());
        co_return ok();
    }
    bool is_pending(const FrameHead& head) const {
        const auto found = head.is_transactional() ? pending_.find(head.producer.id) : pending_.end();
        return found != pending_.end() && *head.offset >= found->second;
    }
    bool is_of_cut_commit(const FrameHead& head) const {
        return cut_commit_ && head.is_transactional() && head.producer.id == cut_commit_->producer &&
               *head.offset >= cut_commit_->begun_at && *head.offset < cut_commit_->ended_at;
    }

    Task<Result<void>> copy(TopicPlace until) {
        walked_ = 0;
        if (front_) {
            const container::SegmentFrames& old = frames_of(*front_);
            MR_CO_TRY_VOID(co_await copy_of(front_, old.start.frame, old.end.stored, front_is_clean_));
        }
        if (positions_) positions_->end_cleaned();
        co_return co_await copy_of(segment_, start_.frame, until.stored, false);
    }

    Task<Result<void>> copy_of(SegmentHandle holder, TopicPlace place, StoredPosition end, bool is_clean) {
        StoredFrames frames{container_, std::move(holder), kCleaningAhead};
        for (FrameHead head; place.stored < end; place = container::place_after(place, head)) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            while (!copy_frame(frames, place, head, is_clean)) MR_CO_TRY_VOID(co_await frames.load());
            if (positions_ && !is_clean) positions_->pass(place, head, placed_);
            while (positions_ && is_clean && !positions_->pass_cleaned(frames, place, head, placed_))
                MR_CO_TRY_VOID(co_await frames.load());
            walked_ += static_cast<std::uint64_t>(head.records);
            if (writer_->is_due()) MR_CO_TRY_VOID(co_await writer_->flush());
            if (turns_.is_over()) co_await turns_.rest();
        }
        co_return ok();
    }

    // `cleaned_ms` is set if an earlier cleaning has kept the record.
    bool keeps(RecordOffset offset, const kafka::Record& record, std::optional<std::int64_t> cleaned_ms) const {
        if (offset < start_.offset) return false;
        // A record without a key is older than the topic's compaction. Kafka drops it too.
        if (!record.key || replaced_->is_replaced(*record.key, offset)) return false;
        if (!record.value && MR_MUTANT("topics.tombstone_goes_at_once")) return false;
        return !cleaned_ms || record.value || *cleaned_ms > rules_.tombstones_expire_ms || offset == rules_.last;
    }

    // Returns false as the calls of StoredFrames do, and has no effect then.
    bool copy_frame(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, bool is_clean) {
        placed_.clear();
        if (const container::Loss* const loss = frames.loss_at(place); loss != nullptr && !replaced_) {
            if (head.stored_bytes != loss->to.stored - place.stored)
                return frames.fail(place, {ErrorCode::kCorrupt, "its loss was accepted during the cleaning"});
            copy_loss(*loss, place);
            return true;
        }
        if (is_pending(head)) {
            MR_PROBE("topics.front_takes_pending");
            if (*head.offset + head.offsets <= deleted_before_) return copy_blank(frames, place, head);
            ByteView frame;
            if (!frames.view(place.stored, static_cast<std::size_t>(head.stored_bytes), frame)) return false;
            writer_->add_pending(frame);
            return true;
        }
        const bool is_cut = is_of_cut_commit(head);
        if (replaced_ ? replaced_->is_aborted(head) : head.is_transactional() && !is_cut) {
            drops_uncut_batch_ = drops_uncut_batch_ || *head.offset + head.offsets > start_.offset;
            dropped_ += static_cast<std::uint64_t>(head.records);
            return true;
        }
        EventPosition position = is_cut ? cut_commit_->next : place.event;
        const auto cleaned_ms = is_clean ? std::optional{place.stamp_ms} : std::nullopt;
        // The kept records, divided into the batches that they will make.
        struct Part {
            std::vector<RecordOffset> offsets;
            std::size_t bytes = 0;
            bool has_tombstone = false;
        };
        std::vector<Part> parts;
        std::int32_t kept = 0;
        std::uint64_t number = walked_;
        const bool read = records_.each(frames, place, head, [&](RecordOffset offset, const kafka::Record& record) {
            const auto bytes =
                static_cast<std::int64_t>(container::kFramePrefixBytes + record.value.value_or(ByteView{}).size());
            const bool is_truncated = std::exchange(position, position + bytes) < start_.event;
            if (replaced_ ? replaced_->is_marked(number++) || !keeps(offset, record, cleaned_ms) : is_truncated) {
                const bool is_last = offset >= start_.offset && offset + 1 == partition_end_;
                if (replaced_ && is_last && (!record.value || !record.key)) warn_of_last_record();
                // A cut by position leaves such a record to stream readers if its commit lies behind the cut.
                if (positions_ && head.is_transactional() && offset < start_.offset && offset >= expired_before_)
                    warn_of_later_commit();
                // A deleted record may lie behind kept ones. It keeps its place in the lists, so that a reader that has
                // missed it gets an error.
                if (positions_ && !is_clean && head.is_transactional() && offset < expired_before_)
                    placed_.push_back({EventPosition{position - place.event - bytes}, offset, bytes});
                return true;
            }
            if (parts.empty() || parts.back().bytes + record.size > kRebuiltBytes) parts.emplace_back();
            parts.back().offsets.push_back(offset);
            placed_.push_back({EventPosition{position - place.event - bytes}, offset, bytes});
            parts.back().bytes += record.size;
            const bool is_overdue =
                replaced_ && !record.value && cleaned_ms && *cleaned_ms <= rules_.tombstones_expire_ms;
            if (is_overdue) writer_->note_overdue();
            parts.back().has_tombstone = parts.back().has_tombstone || (!record.value && !is_overdue);
            ++kept;
            return true;
        });
        if (!read) return false;
        const std::int64_t stamp_ms = cleaned_ms.value_or(now_ms_);
        // A piece names the first offset of its whole batch, which may lie before the front. It may also have lz4.
        if (head.type == TopicFrame::kBatch && head.piece == container::Piece::kWhole && kept == head.records &&
            kept > 0 && (!replaced_ || *head.offset >= start_.offset)) {
            ByteView frame;
            if (!frames.view(place.stored, static_cast<std::size_t>(head.stored_bytes), frame)) return false;
            writer_->add(frame.subspan(container::kBatchBeginsAt), head.event_bytes + head.pending_bytes,
                         container::first_offset(place, head), stamp_ms,
                         std::ranges::any_of(parts, &Part::has_tombstone));
            if (is_cut) cut_commit_->next = position;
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
            writer_->add(batches[i].first.view(), batches[i].second.event_bytes, parts[i].offsets.front(), stamp_ms,
                         parts[i].has_tombstone);
        }
        if (is_cut) cut_commit_->next = position;
        dropped_ += static_cast<std::uint64_t>(head.records - kept);
        return true;
    }

    void warn_of_last_record() const {
        MR_LOG_WARN("the record at the end of a partition is erased", {"segment", segment_->name},
                    {"advice", "if a program such as Faust waits for that offset, write another record"});
    }

    void warn_of_later_commit() {
        if (std::exchange(warned_of_commit_, true)) return;
        MR_LOG_WARN(
            "stream readers may lose a transaction's records that a truncation took only from Kafka's consumers",
            {"segment", segment_->name}, {"before", start_.offset.number()});
    }

    FrontSwitch switch_to(const TopicCut& cut, EventPosition skipped_until) {
        return {std::move(writer_), start_, cut, skipped_until, dropped_};
    }

    CleanerShared& shared_;
    container::Container& container_;
    const SegmentHandle segment_;
    const CleaningHooks hooks_;
    const RecordOffset deleted_before_ = frames_of(*segment_).front_times.hidden.deleted_before;
    const RecordOffset expired_before_ = frames_of(*segment_).front_times.hidden.expired_before;
    const RecordOffset partition_end_ = partition_of(container_, *segment_).end;
    const TopicCut start_ = frames_of(*segment_).start;
    const SegmentHandle front_ = front_of(container_, *segment_);
    const bool front_is_clean_ = has_clean_front(container_, *segment_);
    StoredFrames tail_{container_, segment_, kTailAhead};
    const std::int64_t now_ms_ = std::max<std::int64_t>(shared_.runtime.clock.wall_now().time_since_epoch().count(), 1);
    std::unique_ptr<FrontWriter> writer_;
    CleaningRules rules_;
    std::optional<FrontPositions> positions_;
    std::vector<PlacedRecord> placed_;  // the records that the present frame keeps
    std::uint64_t walked_ = 0;          // the records before the present frame
    std::optional<CutCommit> cut_commit_;
    bool drops_uncut_batch_ = false;
    bool warned_of_commit_ = false;
    std::map<std::int64_t, RecordOffset> pending_;  // the first offset of a transaction, by its producer
    kafka::Decompressor decompressor_;
    RecordReader records_{decompressor_};
    tiering::Turns turns_{shared_.runtime.clock, shared_.pace, shared_.options.turn};
    std::optional<ReplacedRecords> replaced_;  // empty if only truncated records go
    std::uint64_t dropped_ = 0;
};

}  // namespace

bool has_clean_front(const container::Container& container, const container::Segment& segment) {
    const TopicCut& start = frames_of(segment).start;
    const SegmentHandle front = front_of(container, segment);
    return front && start.event >= start.frame.event && !frames_of(*front).has_transactions;
}

bool stores_cut_batch(const container::Container& container, const container::Segment& segment) {
    const container::SegmentFrames& frames = frames_of(segment);
    if (frames.start.event > frames.start.frame.event) return frames.start.event > frames.front_times.skipped_until;
    const SegmentHandle front = front_of(container, segment);
    return front && !has_clean_front(container, segment) && frames_of(*front).start.event < frames.start.event;
}

Task<Result<void>> finish_cut(CleanerShared& shared, container::Container& container, SegmentHandle segment,
                              CleaningHooks hooks) {
    const TopicCut start = frames_of(*segment).start;
    MR_CO_TRY(const TopicCut exact, co_await find_exact_start(container, segment));
    if (segment->committed.deleted || frames_of(*segment).start != start)
        co_return Error{ErrorCode::kNotFound, "the segment was truncated or deleted during the cleaning"};
    // The copy chooses its records by their offsets, so the first offset must agree with the first event position.
    if (exact.event > start.event || exact.offset > start.offset) {
        const container::TruncateOutcome raised = container.topics().truncate_topic(*segment, exact);
        if (raised.status == container::Status::kFull) co_return Error{ErrorCode::kNoSpace, "the disk is full"};
        if (raised.status == container::Status::kOk) {
            if (co_await container.wait_settled(raised.depends_on)) co_return ok();
        }
        co_return Error{ErrorCode::kNotFound, "the segment has changed during the cleaning"};
    }
    auto cleaning = std::make_unique<Cleaning>(shared, container, std::move(segment), true, std::move(hooks));
    MR_CO_TRY(FrontSwitch last, co_await cleaning->finish_cut());
    cleaning.reset();
    co_return co_await make_switch(shared, std::move(last));
}

Task<Result<void>> clean_records(CleanerShared& shared, container::Container& container, SegmentHandle segment,
                                 CleaningRules rules, CleaningHooks hooks) {
    if (const container::Partition& partition = partition_of(container, *segment);
        partition.segments.size() + partition.shelved > 1) {
        // The other fronts must not change before the switch.
        hooks.on_written = [](std::int64_t) -> Task<void> { co_return; };
    }
    auto cleaning = std::make_unique<Cleaning>(shared, container, std::move(segment), false, std::move(hooks));
    MR_CO_TRY(FrontSwitch last, co_await cleaning->clean(rules));
    cleaning.reset();
    co_return co_await make_switch(shared, std::move(last));
}

}  // namespace millrace::topics
