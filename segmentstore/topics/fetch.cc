// SPDX-License-Identifier: Apache-2.0
//
// The part of Partitions that fetches batches.
#include <algorithm>
#include <set>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/pieces.h"
#include "segmentstore/topics/records.h"
#include "segmentstore/topics/reply_pieces.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

namespace {

// A fetch that has this much is answered, instead of waiting for another load.
constexpr std::size_t kFetchEnough = 1024 * 1024;
constexpr std::size_t kFetchAheadMin = 64 * 1024;
constexpr std::size_t kStrandAheadMin = 16 * 1024;
// A record in a batch exceeds its frame by at most this much, because its lengths and deltas are varints.
constexpr std::size_t kRecordGrowthMax = 32;
// Events and records are wrapped into batches of about this size, because some clients parse a batch at once.
constexpr std::size_t kWrappedBytesMax = 1024 * 1024;
// A fetch reads ahead in this many segments that begin later, as long as it has fewer bytes to go before them.
constexpr std::size_t kLaterStrandsMax = 32;
constexpr std::int64_t kLaterStrandsWithin = 8 * 1024 * 1024;

// The way of a fetch through one segment or front.
struct Strand {
    Strand(container::Container& container, SegmentHandle holder, std::size_t read_ahead)
        : frames{container, std::move(holder), read_ahead} {}

    RecordOffset head_end() const { return bound + head.offsets; }
    // Whether no other strand can have a record between the first and the last offset of the head.
    bool is_solid() const {
        return head.type != TopicFrame::kBatch ||
               (head.piece == container::Piece::kWhole && head.records == head.offsets);
    }
    void pass_head() {
        place = container::place_after(*place, head);
        bound = place->offset;
        has_head = false;
    }

    StoredFrames frames;
    std::uint64_t truncations = 0;    // of the holder, when the fetch began
    std::optional<TopicPlace> place;  // of the next frame; empty until a lookup
    RecordOffset bound{};             // the strand has no more records below it; with a head, the head's first offset
    // The lookup has passed unread frames below this offset. They matter only if the other strands lack a record.
    RecordOffset unread_until{};
    Shortcut shortcut = Shortcut::kToLog;
    bool has_head = false;
    FrameHead head;
    // The transactional batches that the answer has from this strand lie in this range.
    std::optional<container::WantedEnds> pending;
};

}  // namespace

// One answer in the making. It takes the frames of a window's segments and fronts, in the order of their offsets.
class Partitions::Fetch {
public:
    // REQUIRES: the caller has not suspended since it got the window.
    Fetch(Partitions& partitions, container::Container& container, const PartitionView& view,
          const SegmentWindow& window, const FetchRequest& request)
        : partitions_{partitions},
          container_{container},
          view_{view},
          request_{request},
          next_{request.offset},
          limit_{std::min(window.until, visible_end(view))} {
        if (view_.status != Status::kOk || !is_in_range()) return;
        const std::size_t ahead = std::clamp(request_.bytes_max, kFetchAheadMin, kFetchEnough);
        read_ahead_ = std::max(ahead / std::max<std::size_t>(window.segments.size(), 1), kStrandAheadMin);
        const auto has_front = [](const SegmentHandle& one) {
            return frames_of(*one).front != container::SegmentKey{};
        };
        strands_.reserve(window.segments.size() +
                         static_cast<std::size_t>(std::ranges::count_if(window.segments, has_front)));
        for (const SegmentHandle& segment : window.segments) {
            const SegmentHandle front = has_front(segment) ? front_of(container, *segment) : nullptr;
            if (front && frames_of(*front).end.offset > next_) add_strand(front);
            add_strand(segment);
        }
    }

    std::size_t size() const { return out_.size(); }

    // These two return false if they lack a frame, or the place of a strand's first one. They can go on after load().
    bool take_records() {
        if (view_.status != Status::kOk || !is_in_range()) return true;
        Taken taken = Taken::kYes;
        while (taken == Taken::kYes && next_ < limit_) taken = take_next();
        if (has_only_gap() && next_ >= visible_end(view_)) mark_gap();
        return taken != Taken::kLacking;
    }
    // Set if the window has no record for the consumer, but later segments may have one from this offset on.
    std::optional<RecordOffset> next_window() const { return has_only_gap() ? std::optional{next_} : std::nullopt; }
    // Call this once the answer takes no more records.
    bool find_aborted() {
        const EndSearch::Visit note = [this](const TopicPlace&, const FrameHead& abort) { note_abort(abort); };
        for (; request_.committed && searched_ < strands_.size(); ++searched_) {
            Strand& strand = strands_[searched_];
            if (!strand.pending || MR_MUTANT("topics.later_aborts_are_missed")) continue;
            if (!aborts_) aborts_.emplace(strand.frames, *strand.pending);
            if (!aborts_->run(note)) {
                lacking_ = &strand;
                return false;
            }
            aborts_.reset();
        }
        return true;
    }

    Task<Result<void>> load() {
        Strand& strand = *lacking_;
        advance();
        if (strand.place) co_return co_await strand.frames.load();
        MR_PROBE("topics.looks_up_offset");
        if (strands_.size() == 1) strand.shortcut = Shortcut::kNone;
        MR_CO_TRY(strand.place, co_await find_place_or_later(strand.frames, next_, strand.shortcut));
        if (strand.shortcut != Shortcut::kNone && strand.place != strand.frames.state().start.frame)
            strand.unread_until = strand.place->offset;
        unread_until_ = std::max(unread_until_, strand.unread_until);
        strand.frames.start_at(strand.place->stored);
        co_return ok();
    }

    // Call this in place of load(), while the answer is empty. Returns whether `waker` waits.
    bool wait_loaded(container::WaitingReader& waker) {
        if (!lacking_->place) return false;
        remember_places();
        // Segments that are merged need each other's bytes, so they cannot take turns.
        const bool takes_turns = advance() <= 1;
        return lacking_->frames.wait_loaded(takes_turns, waker);
    }

    // Whether a truncation or a cleaning may have removed frames that the fetch relies on.
    bool is_stale(const PartitionView& present) const {
        const auto has_changed = [](const Strand& strand) {
            return strand.frames.segment()->committed.deleted ||
                   strand.frames.state().truncations != strand.truncations;
        };
        return present.status != Status::kOk || present.start != view_.start ||
               std::ranges::any_of(strands_, has_changed);
    }

    // `present` is the partition as it is now.
    Fetched finish(const PartitionView& present) {
        Fetched fetched;
        end_wrapping();
        partitions_.decompressor_.trim();
        if (present.status != Status::kOk || !is_in_range()) {
            present.answer(fetched, Status::kOutOfRange);
            return fetched;
        }
        remember_places();
        advance();
        // Records are true without a proof. A waiting reader makes the container prove its ownership now and then.
        fetched.status = Status::kOk;
        fetched.start_offset = present.start.number();
        fetched.end_offset = present.end.number();
        fetched.stable_offset = present.stable.number();
        fetched.bytes = size();
        fetched.has_more = next_ < visible_end(present);
        const auto has_borrowed = [](const Strand& strand) { return strand.frames.has_borrowed(); };
        fetched.pieces = out_.take(static_cast<std::size_t>(std::ranges::count_if(strands_, has_borrowed)));
        fetched.aborted.assign(aborted_.begin(), aborted_.end());
        return fetched;
    }

private:
    enum class Taken : std::uint8_t { kYes, kNoRoom, kLacking };

    RecordOffset visible_end(const PartitionView& view) const {
        return request_.committed && !MR_MUTANT("topics.fetches_open_transactions") ? view.stable : view.end;
    }
    bool is_in_range() const {
        return request_.offset >= view_.start.number() && request_.offset <= view_.end.number();
    }
    bool has_room(std::size_t bytes) const {
        return size() + bytes <= request_.bytes_max ||
               (size() == 0 && request_.first_whole && bytes <= request_.first_bytes_max);
    }
    Taken lack(Strand& strand) {
        lacking_ = &strand;
        return Taken::kLacking;
    }

    void remember_places() {
        for (const Strand& strand : strands_) {
            const container::Segment& holder = *strand.frames.segment();
            if (!strand.place || strand.place == strand.frames.state().start.frame) continue;
            if (strand.unread_until > next_) continue;
            if (holder.committed.sealed && strand.frames.is_end(*strand.place)) continue;
            partitions_.places_.remember({container_.id(), holder.key, next_.number()}, {*strand.place});
        }
    }

    // Reports the strands' places to the read-ahead. Returns how many of them the consumer is reading.
    std::size_t advance() {
        std::size_t begun = 0;
        std::size_t later = 0;
        std::int64_t to_go = 0;
        for (Strand& strand : strands_) {
            if (!strand.place) continue;
            const container::SegmentFrames& state = strand.frames.state();
            if (next_ >= state.end.offset) {
                strand.frames.advance(state.end.stored);
                continue;
            }
            if (state.start.frame.offset <= next_ || &strand == lacking_)
                ++begun;
            else if (++later > kLaterStrandsMax || to_go > kLaterStrandsWithin || request_.bytes_max < kFetchAheadMin)
                continue;
            strand.frames.advance(strand.place->stored);
            to_go += state.end.stored - strand.place->stored;
        }
        return begun;
    }

    // Call this before the fetch passes an offset without a record. Returns whether a strand must look again first.
    bool undo_shortcut() {
        if (unread_until_ <= next_) return false;
        const auto strand =
            std::ranges::find_if(strands_, [this](const Strand& one) { return one.unread_until > next_; });
        if (strand == strands_.end()) return false;
        strand->shortcut = strand->shortcut == Shortcut::kToLog ? Shortcut::kPastDamage : Shortcut::kNone;
        strand->place.reset();
        strand->has_head = false;
        strand->bound = strand->unread_until = {};
        current_ = nullptr;
        lacking_ = &*strand;
        return true;
    }

    void add_strand(const SegmentHandle& holder) {
        Strand& strand = strands_.emplace_back(container_, holder, read_ahead_);
        const container::SegmentFrames& state = frames_of(*holder);
        const TopicCut& start = state.start;
        strand.truncations = state.truncations;
        if (next_ >= state.end.offset) {
            strand.place = state.end;
            strand.bound = container::kNoOffset;
            return;
        }
        const std::optional<Spot> spot = partitions_.places_.find({container_.id(), holder->key, next_.number()});
        // Any number of frames may lie between the first one and the start, if a transaction has needed them.
        const RecordOffset first =
            state.has_transactions ? start.frame.offset : std::max(start.offset, start.frame.offset);
        if (spot && spot->place.stored >= start.frame.stored)
            strand.place = spot->place;
        else if (next_ <= first)
            strand.place = start.frame;
        strand.bound = strand.place ? strand.place->offset : start.frame.offset;
        if (strand.place) strand.frames.start_at(strand.place->stored);
    }

    // Finds the strand's first frame with an offset that the consumer still needs.
    bool look(Strand& strand) {
        if (!strand.place) return false;
        for (;; strand.pass_head()) {
            if (!strand.has_head) {
                if (strand.frames.is_end(*strand.place)) {
                    strand.bound = container::kNoOffset;
                    return true;
                }
                if (!strand.frames.head(*strand.place, strand.head)) return false;
                // The next fetch then need not read a head that lies far ahead.
                strand.bound = strand.place->offset = container::first_offset(*strand.place, strand.head);
                strand.has_head = true;
            }
            if ((strand.head.records > 0 || strand.head.type == TopicFrame::kEnd) && strand.head_end() > next_)
                return true;
        }
    }

    Taken take_next() {
        // A run of frames in one segment needs no look at the others.
        if (current_ != nullptr && !look(*current_)) return lack(*current_);
        if (current_ == nullptr || current_->bound > next_) {
            const auto lowest = std::ranges::min_element(strands_, {}, &Strand::bound);
            if (lowest != strands_.end() && lowest->bound > next_ && undo_shortcut()) return Taken::kLacking;
            if (lowest == strands_.end() || lowest->bound >= limit_) return pass_gap();
            // The bound of another strand may rise when it is looked at.
            const bool stays =
                current_ != nullptr && current_->bound < limit_ && MR_MUTANT("topics.fetch_stays_in_segment");
            if (!stays && &*lowest != std::exchange(current_, &*lowest)) return Taken::kYes;
        }
        Strand& strand = *current_;
        if (strand.head.type == TopicFrame::kBatch) return take_batches(strand);
        const Taken taken = strand.head.type == TopicFrame::kEnd ? take_end(strand) : wrap(strand);
        if (taken == Taken::kYes) {
            next_ = strand.head_end();
            strand.pass_head();
        }
        return taken;
    }

    // Takes the strand's batch, together with all that overlap it.
    Taken take_batches(Strand& first) {
        end_wrapping();
        group_.assign(1, &first);
        RecordOffset end = first.head_end();
        for (bool grew = !first.is_solid(); std::exchange(grew, false);) {
            for (Strand& other : strands_) {
                if (other.bound >= end || std::ranges::count(group_, &other) > 0) continue;
                if (!look(other)) return lack(other);
                if (other.bound >= end || other.head.type != TopicFrame::kBatch) continue;
                group_.push_back(&other);
                grew = grew || other.head_end() > end;
                end = std::max(end, other.head_end());
            }
        }
        std::int64_t records = 0;
        RecordOffset begin = end;
        for (const Strand* const member : group_) {
            records += member->head.records;
            begin = std::min(begin, member->bound);
        }
        if (records != end - begin && undo_shortcut()) return Taken::kLacking;
        for (const Strand* const member : group_) {
            // The cleaner may have made several batches of one piece.
            if (group_.size() > 1 && member->frames.state().role == container::TopicRole::kFront)
                end = std::min(end, member->head_end());
        }
        const bool is_alone =
            group_.size() == 1 && first.head.piece == container::Piece::kWhole && (first.bound >= next_ || size() == 0);
        const Taken taken = !is_alone ? take_woven(end)
                            : first.bound < view_.start && !MR_MUTANT("topics.fetches_truncated")
                                ? take_rest_of_batch(first)
                                : take_whole(first);
        if (taken != Taken::kYes) return taken;
        next_ = end;
        for (Strand* const member : group_) {
            if (member->head.is_transactional()) {
                if (!member->pending) member->pending = {.from = member->place->stored};
                member->pending->before = member->place->stored + 1;
            }
            if (member->head_end() <= end) member->pass_head();
        }
        return taken;
    }

    static std::size_t batch_bytes(const Strand& strand) {
        return static_cast<std::size_t>(strand.head.stored_bytes) - container::kBatchBeginsAt;
    }

    Taken take_whole(Strand& strand) {
        if (!has_room(batch_bytes(strand))) return Taken::kNoRoom;
        slices_.clear();
        if (!strand.frames.slices(strand.place->stored + container::kBatchBeginsAt, batch_bytes(strand), slices_))
            return lack(strand);
        for (const Bytes& slice : slices_) out_.add(slice, 0, slice.size());
        return Taken::kYes;
    }

    Taken take_woven(RecordOffset end) {
        std::size_t least_bytes = 0;
        RecordOffset from = end;
        for (const Strand* const member : group_) {
            least_bytes += batch_bytes(*member) - kafka::kBatchHeaderBytes;
            from = std::min(from, member->bound);
        }
        if (!has_room(least_bytes)) return Taken::kNoRoom;
        views_.clear();
        for (Strand* const member : group_) {
            if (!member->frames.view(member->place->stored + container::kBatchBeginsAt, batch_bytes(*member),
                                     views_.emplace_back()))
                return lack(*member);
        }
        MR_PROBE("topics.weaves");
        ByteBuffer woven;
        const Result<void> made =
            weave(views_, std::max(from, next_).number(), end.number(), partitions_.decompressor_, woven);
        if (!made) {
            group_.front()->frames.fail(*group_.front()->place, made.error());
            return lack(*group_.front());
        }
        if (woven.size() == kafka::kBatchHeaderBytes) return Taken::kYes;  // the rest of the batch has no records
        if (!has_room(woven.size())) return Taken::kNoRoom;
        const Bytes batch{std::move(woven)};
        out_.add(batch, 0, batch.size());
        return Taken::kYes;
    }

    Taken take_end(const Strand& strand) {
        end_wrapping();
        ByteBuffer batch;
        append_control_batch(strand.head, batch);
        if (!has_room(batch.size())) return Taken::kNoRoom;
        out_.buffer().append(batch.view());
        if (request_.committed && !strand.head.commits) note_abort(strand.head);
        return Taken::kYes;
    }

    void note_abort(const FrameHead& abort) {
        if (abort.begun_at >= RecordOffset{0}) aborted_.insert({abort.begun_at.number(), abort.producer.id});
    }

    Taken take_rest_of_batch(Strand& strand) {
        MR_PROBE("topics.fetches_rest_of_batch");
        const auto is_kept = [this](RecordOffset offset, const kafka::Record&) { return offset >= view_.start; };
        ByteBuffer rest;
        RecordReader::Kept kept;
        if (!records_.keep(strand.frames, *strand.place, strand.head, is_kept, rest, kept)) return lack(strand);
        if (!has_room(rest.size())) return Taken::kNoRoom;
        out_.buffer().append(rest.view());
        return Taken::kYes;
    }

    Taken wrap(Strand& strand) {
        const FrameHead& head = strand.head;
        const std::size_t payload = static_cast<std::size_t>(head.stored_bytes) - container::kFramePrefixBytes;
        const bool is_omitted = payload > kRecordBytesMax;
        if (wrapping_ && (strand.bound != next_ || wrapping_->size() >= kWrappedBytesMax)) end_wrapping();
        const std::size_t bytes = is_omitted ? kOmittedHeader.size() + kRecordGrowthMax : payload;
        if (!has_room(bytes + container::kFramePrefixBytes + kRecordGrowthMax +
                      (wrapping_ ? 0 : kafka::kBatchHeaderBytes)))
            return Taken::kNoRoom;
        kafka::Record record;
        if (!records_.single(strand.frames, *strand.place, head, !is_omitted, record)) return lack(strand);
        ByteBuffer omitted;
        if (is_omitted) {
            MR_LOG_WARN("a Kafka consumer gets an event above 8 MiB without its key and value",
                        {"segment", strand.frames.segment()->name}, {"bytes", payload});
            kafka::append_header(omitted, kOmittedHeader, as_bytes(std::to_string(payload)));
            record.headers = {1, omitted.view()};
        }
        out_.make_room(bytes + kRecordGrowthMax + kafka::kBatchHeaderBytes);
        if (!wrapping_) wrapping_.emplace(out_.buffer(), kafka::BatchHeader{.base_offset = strand.bound.number()});
        wrapping_->append(record.timestamp, record.key, record.value, record.headers);
        return Taken::kYes;
    }

    void end_wrapping() {
        if (wrapping_) wrapping_->finish();
        wrapping_.reset();
    }

    // No record lies before the limit. An answer that has records ends with them.
    Taken pass_gap() {
        if (size() > 0) return Taken::kNoRoom;
        next_ = limit_;
        return Taken::kYes;
    }
    bool has_only_gap() const { return size() == 0 && next_ >= limit_ && next_.number() > request_.offset; }

    void mark_gap() {
        MR_PROBE("topics.bridges_gap");
        ByteBuffer marker;
        kafka::append_gap_marker(marker, next_.number());
        if (has_room(marker.size()))
            out_.buffer().append(marker.view());
        else
            next_ = RecordOffset{request_.offset};
    }

    Partitions& partitions_;
    container::Container& container_;
    const PartitionView view_;
    const FetchRequest request_;
    RecordOffset next_;         // the offset that the consumer will ask for after this answer
    const RecordOffset limit_;  // no frame lies across it
    std::size_t read_ahead_ = 0;
    std::vector<Strand> strands_;
    RecordOffset unread_until_{};  // no strand has a higher one
    Strand* current_ = nullptr;
    Strand* lacking_ = nullptr;
    std::size_t searched_ = 0;  // the strands whose aborts are known
    std::optional<EndSearch> aborts_;
    std::set<AbortedTransaction> aborted_;
    RecordReader records_{partitions_.decompressor_};
    ReplyPieces out_;
    std::optional<kafka::BatchBuilder> wrapping_;  // the open batch at the end of out_
    // These keep their memory from one batch to the next.
    std::vector<Strand*> group_;
    std::vector<Bytes> slices_;
    std::vector<ByteView> views_;
};

Fetched Partitions::fetch_now(container::Container& container, std::string_view partition,
                              const FetchRequest& request) {
    const PartitionView view{container, partition};
    const RecordOffset offset{request.offset};
    Fetched fetched;
    if (offset < view.start || !view.needs_shelves(offset)) {
        Fetch fetch{*this, container, view, view.window(offset), request};
        if ((fetch.take_records() || fetch.size() > 0) && !fetch.next_window() && fetch.find_aborted())
            return fetch.finish(view);
        fetched.is_loading =
            request.waker != nullptr && fetch.size() == 0 && !fetch.next_window() && fetch.wait_loaded(*request.waker);
    }
    fetched.status = Status::kNotCached;
    return fetched;
}

Task<Result<Fetched>> Partitions::try_fetch(container::Container& container, std::string_view partition,
                                            FetchRequest request) {
    MR_CO_TRY(const SegmentWindow window, co_await load_window(container, partition, RecordOffset{request.offset}));
    Fetch fetch{*this, container, {container, partition}, window, request};
    const Error overtaken{ErrorCode::kNotFound, "the partition was truncated during the read"};
    while (!fetch.take_records() && fetch.size() < kFetchEnough) {
        const Result<void> loaded = co_await fetch.load();
        if (fetch.is_stale({container, partition})) co_return overtaken;
        if (!loaded && fetch.size() == 0) co_return loaded.error();
        // The next fetch reports the error.
        if (!loaded) break;
    }
    if (const std::optional<RecordOffset> next = fetch.next_window()) {
        request.offset = next->number();
        co_return co_await try_fetch(container, partition, request);
    }
    while (!fetch.find_aborted()) {
        const Result<void> loaded = co_await fetch.load();
        if (fetch.is_stale({container, partition})) co_return overtaken;
        MR_CO_TRY_VOID(loaded);
    }
    co_return fetch.finish({container, partition});
}

Task<Fetched> Partitions::fetch(ContainerHandle container, std::string partition, FetchRequest request) {
    for (int attempt = 1;; ++attempt) {
        Result<Fetched> fetched = co_await try_fetch(*container, partition, request);
        if (fetched) co_return std::move(*fetched);
        if (fetched.error().is(ErrorCode::kNotFound) && attempt < PartitionView::kAttempts) continue;
        Fetched failed;
        PartitionView{*container, partition}.fail(failed, fetched.error());
        co_return failed;
    }
}

void Partitions::wait(container::Container& container, std::string_view partition, container::WaitingReader& reader) {
    const PartitionView view{container, partition};
    if (view.status != Status::kOk) return reader.on_readable();
    const container::Partition& found = *view.partition;
    // A sealed partition does not grow, and the caller's deadline ends the wait.
    if (found.segments.empty()) return;
    // Each change of the partition wakes the readers that wait before the first byte of its oldest open segment.
    const SegmentHandle segment = container.find(found.open.empty() ? found.segments.back() : found.open.front().key);
    container::ReadCursor cursor = cursor_at(segment, StoredPosition{-1});
    container.wait_readable(cursor, reader);
}

}  // namespace millrace::topics
