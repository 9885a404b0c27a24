// SPDX-License-Identifier: Apache-2.0
//
// The part of Partitions that fetches batches.
#include <algorithm>
#include <limits>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/records.h"
#include "segmentstore/topics/reply_pieces.h"

namespace millrace::topics {

namespace {

// A fetch that has this much is answered, instead of waiting for another load.
constexpr std::size_t kFetchEnough = 1024 * 1024;
constexpr std::size_t kFetchAheadMin = 64 * 1024;
// A record in a batch exceeds its frame by at most this much, because its lengths and deltas are varints.
constexpr std::size_t kRecordGrowthMax = 32;
// Events and records are wrapped into batches of about this size, because some clients parse a batch at once.
constexpr std::size_t kWrappedBytesMax = 1024 * 1024;

}  // namespace

// One answer in the making. It takes the frames of one segment or front.
class Partitions::Fetch {
public:
    Fetch(Partitions& partitions, container::Container& container, std::string_view partition,
          const FetchRequest& request)
        : partitions_{partitions},
          container_{container},
          view_{container, partition},
          request_{request},
          next_{request.offset} {}

    const PartitionView& view() const { return view_; }
    std::size_t size() const { return out_.size(); }

    // Returns false if it lacks a frame, or the place of its first one. It can go on after load().
    bool run() {
        if (view_.status != Status::kOk || !is_in_range()) return true;
        // A holder may have no record from the offset on, if the offset lies in a gap.
        while (frames_ || open_holder()) {
            if (!place_ || !take_frames()) return false;
            if (size() > 0 || !frames_->is_end(*place_)) return true;
            next_ = std::max(next_, place_->offset);
            frames_.reset();
        }
        if (request_.offset < view_.end.number()) bridge_gap();
        return true;
    }

    Task<Result<void>> load() {
        if (place_) co_return co_await frames_->load();
        MR_PROBE("topics.looks_up_offset");
        MR_CO_TRY(place_, co_await find_place(*frames_, next_));
        co_return ok();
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
        if (frames_ && place_) remember(*frames_->segment(), *place_);
        if (const SegmentHandle& last = present.segments.back(); next_ == present.end)
            remember(*last, frames_of(*last).end);
        // Records are true without a proof. A waiting reader makes the container prove its ownership now and then.
        fetched.status = Status::kOk;
        fetched.start_offset = present.start.number();
        fetched.end_offset = present.end.number();
        fetched.bytes = size();
        fetched.has_more = next_ < present.end;
        fetched.pieces = out_.take();
        return fetched;
    }

private:
    bool is_in_range() const {
        return request_.offset >= view_.start.number() && request_.offset <= view_.end.number();
    }
    bool has_room(std::size_t bytes) const {
        return size() + bytes <= request_.bytes_max || (size() == 0 && request_.first_whole);
    }
    void remember(const container::Segment& holder, const TopicPlace& place) {
        partitions_.places_.remember({container_.id(), holder.key, next_.number()}, {place});
    }

    bool open_holder() {
        SegmentHandle holder = view_.holder_at(next_);
        if (!holder) return false;
        const TopicCut& start = frames_of(*holder).start;
        const std::optional<Spot> spot = partitions_.places_.find({container_.id(), holder->key, next_.number()});
        place_.reset();
        if (spot && spot->place.stored >= start.frame.stored)
            place_ = spot->place;
        else if (next_ <= std::max(start.offset, start.frame.offset))
            place_ = start.frame;
        frames_.emplace(container_, std::move(holder), std::clamp(request_.bytes_max, kFetchAheadMin, kFetchEnough));
        return true;
    }

    enum class Taken : std::uint8_t { kYes, kNoRoom, kLacking };

    bool take_frames() {
        for (FrameHead head; !frames_->is_end(*place_);) {
            if (!frames_->head(*place_, head)) return false;
            const TopicPlace after = container::place_after(*place_, head);
            if (head.event_bytes > 0 && after.offset > next_) {
                const Taken taken = head.type == TopicFrame::kBatch ? take_batch(head) : wrap(head);
                if (taken != Taken::kYes) return taken == Taken::kNoRoom;
                next_ = after.offset;
            }
            place_ = after;
        }
        return true;
    }

    Taken take_batch(const FrameHead& head) {
        end_wrapping();
        if (container::first_offset(*place_, head) < view_.start && !MR_MUTANT("topics.fetches_truncated"))
            return take_rest_of_batch(head);
        const std::size_t bytes = static_cast<std::size_t>(head.stored_bytes) - container::kBatchBeginsAt;
        if (!has_room(bytes)) return Taken::kNoRoom;
        slices_.clear();
        if (!frames_->slices(place_->stored + container::kBatchBeginsAt, bytes, slices_)) return Taken::kLacking;
        for (const Bytes& slice : slices_) out_.add(slice, 0, slice.size());
        return Taken::kYes;
    }

    Taken take_rest_of_batch(const FrameHead& head) {
        MR_PROBE("topics.fetches_rest_of_batch");
        const auto is_kept = [this](RecordOffset offset, const kafka::Record&) { return offset >= view_.start; };
        ByteBuffer rest;
        RecordReader::Kept kept;
        if (!records_.keep(*frames_, *place_, head, is_kept, rest, kept)) return Taken::kLacking;
        if (!has_room(rest.size())) return Taken::kNoRoom;
        out_.buffer().append(rest.view());
        return Taken::kYes;
    }

    Taken wrap(const FrameHead& head) {
        const std::size_t payload = static_cast<std::size_t>(head.stored_bytes) - container::kFramePrefixBytes;
        const bool is_omitted = payload > kRecordBytesMax;
        if (wrapping_ && (place_->offset != next_ || wrapping_->size() >= kWrappedBytesMax)) end_wrapping();
        const std::size_t bytes = is_omitted ? kOmittedHeader.size() + kRecordGrowthMax : payload;
        if (!has_room(bytes + container::kFramePrefixBytes + kRecordGrowthMax +
                      (wrapping_ ? 0 : kafka::kBatchHeaderBytes)))
            return Taken::kNoRoom;
        kafka::Record record;
        if (!records_.single(*frames_, *place_, head, !is_omitted, record)) return Taken::kLacking;
        ByteBuffer omitted;
        if (is_omitted) {
            kafka::append_header(omitted, kOmittedHeader, as_bytes(std::to_string(payload)));
            record.headers = {1, omitted.view()};
        }
        if (!wrapping_) wrapping_.emplace(out_.buffer(), kafka::BatchHeader{.base_offset = place_->offset.number()});
        wrapping_->append(record.timestamp, record.key, record.value, record.headers);
        return Taken::kYes;
    }

    void end_wrapping() {
        if (wrapping_) wrapping_->finish();
        wrapping_.reset();
    }

    // No record follows the offset, so a batch without records moves the consumer to the end.
    void bridge_gap() {
        if (!has_room(kafka::kBatchHeaderBytes)) return;
        MR_PROBE("topics.bridges_gap");
        next_ = view_.end;
        kafka::BatchBuilder{out_.buffer(), {.base_offset = next_.number() - 1, .last_offset_delta = 0}}.finish();
    }

    Partitions& partitions_;
    container::Container& container_;
    PartitionView view_;
    const FetchRequest request_;
    RecordOffset next_;  // the offset that the consumer will ask for after this answer
    std::optional<StoredFrames> frames_;
    std::optional<TopicPlace> place_;  // of the next frame; empty until a lookup
    RecordReader records_{partitions_.decompressor_};
    ReplyPieces out_;
    std::optional<kafka::BatchBuilder> wrapping_;  // the open batch at the end of out_
    std::vector<Bytes> slices_;
};

Fetched Partitions::fetch_now(container::Container& container, std::string_view partition,
                              const FetchRequest& request) {
    Fetch fetch{*this, container, partition, request};
    if (fetch.run() || fetch.size() > 0) return fetch.finish(fetch.view());
    Fetched fetched;
    fetched.status = Status::kNotCached;
    return fetched;
}

Task<Fetched> Partitions::fetch(ContainerHandle container, std::string partition, FetchRequest request) {
    for (int attempt = 1;; ++attempt) {
        Fetch fetch{*this, *container, partition, request};
        Result<void> loaded = ok();
        bool is_stale = false;
        while (loaded && !is_stale && !fetch.run() && fetch.size() < kFetchEnough) {
            loaded = co_await fetch.load();
            // A truncation may have removed the fetched records meanwhile.
            const PartitionView present{*container, partition};
            is_stale = present.start != fetch.view().start || present.segments != fetch.view().segments;
        }
        if (is_stale) loaded = Error{ErrorCode::kNotFound, "the partition was truncated during the read"};
        // If there is an error, the next fetch reports it.
        if (loaded || (fetch.size() > 0 && !is_stale)) co_return fetch.finish({*container, partition});
        if (loaded.error().is(ErrorCode::kNotFound) && attempt < PartitionView::kAttempts) continue;
        Fetched failed;
        fetch.view().fail(failed, loaded.error());
        co_return failed;
    }
}

void Partitions::wait(container::Container& container, std::string_view partition, container::WaitingReader& reader) {
    const PartitionView view{container, partition};
    if (view.status != Status::kOk) return reader.on_readable();
    // Batches go to the oldest unsealed segment.
    const auto open = std::ranges::find_if(view.segments, [](const auto& one) { return !one->committed.sealed; });
    const SegmentHandle& segment = open == view.segments.end() ? view.segments.back() : *open;
    container::ReadCursor end = cursor_at(segment, frames_of(*segment).end.stored);
    container.wait_readable(end, reader);
}

}  // namespace millrace::topics
