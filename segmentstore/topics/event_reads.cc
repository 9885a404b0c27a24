// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/event_reads.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/binary.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/topics/cleaned_reads.h"
#include "segmentstore/topics/records.h"
#include "segmentstore/topics/reply_pieces.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

namespace {

using container::kFramePrefixBytes;
using container::ReadOutcome;
using container::ReadStatus;

// A read that has this much is answered, instead of waiting for another load.
constexpr std::size_t kEventsEnough = 256 * 1024;
constexpr std::size_t kEventsAheadMin = 64 * 1024;
// A shorter read only looks at one place, so it does not wait for its turn.
constexpr std::size_t kEventReplayBytesMin = 1024;
// Kafka's default limit on a batch is a little above 1 MiB.
constexpr std::size_t kLargeLoadBytes = 1100 * 1024;
// Heads count only eight event bytes each. A short read of records may have this many bytes, or it would get very few.
constexpr std::size_t kRecordReplyBytesMin = 16 * 1024;
// A read starts again this often when a cleaner or a truncation overtakes it. Then the client asks again.
constexpr int kEventReadAttempts = 4;

ReadOutcome outcome_with(ReadStatus status) {
    ReadOutcome outcome;
    outcome.status = status;
    return outcome;
}

void put_event_prefix(std::size_t value_bytes, ByteBuffer& out) {
    BigEndianWriter{out}.u64(value_bytes);  // type 0, and the length
}

bool reads_cleaned(const container::Container& container, const container::Segment& segment, EventPosition position,
                   ReadForm form) {
    const container::SegmentFrames& frames = frames_of(segment);
    return wire::takes_gaps(form) && !container.stopped() && !segment.committed.deleted && frames.has_cleaned_range() &&
           position >= EventPosition{0} && position < frames.start.event;
}

// The segment that stores the event position: the segment itself, or its front.
SegmentHandle holder_of(const container::Container& container, const SegmentHandle& segment, EventPosition position) {
    if (position >= frames_of(*segment).start.frame.event) return segment;
    SegmentHandle front = front_of(container, *segment);
    MR_CHECK(front != nullptr);
    return front;
}

}  // namespace

// One reply in the making.
class EventReads::Conversion {
public:
    Conversion(EventReads& reads, ContainerId container, StoredFrames& frames, const Spot& spot, EventPosition position,
               std::size_t length, ReadForm form, const container::HiddenRecords& hidden)
        : reads_{reads},
          container_{container},
          frames_{frames},
          spot_{spot},
          position_{position},
          length_{length},
          form_{form == ReadForm::kEvents ? form : ReadForm::kRecords},
          passes_hidden_{form == ReadForm::kSparse},
          hidden_before_{form == ReadForm::kEvents ? hidden.deleted_before : hidden.expired_before},
          expired_before_{hidden.expired_before} {
        frames_.start_at(needed());
    }

    // In event bytes.
    std::size_t size() const { return out_.size() - heads_extra_; }
    bool has_outcome() const { return size() > 0 || resumes_at_; }
    // The frames that the conversion reads now, and may lack.
    StoredFrames& source() { return commit_ ? commit_->holder() : frames_; }

    // Call this before a load.
    void advance() { frames_.advance(needed()); }
    // Call this in place of a load, while the reply is empty. Returns whether `waker` waits.
    bool wait_loaded(container::WaitingReader& waker) {
        if (&source() != &frames_) return false;
        reads_.places_.remember({container_, frames_.segment()->key, position_.number()}, spot_);
        advance();
        return frames_.wait_loaded(length_ >= kEventReplayBytesMin, waker);
    }

    // Returns false if it lacks a frame. It can go on after a load.
    bool run() {
        while (room() > 0 && position_ < frames_.state().end.event) {
            if (position_ == spot_.place.event) {
                if (form_ == ReadForm::kEvents && take_plain_events()) continue;
                if (form_ == ReadForm::kRecords && length_ - size() < kFramePrefixBytes) return true;
            }
            FrameHead head;
            head.stored_bytes = head.event_bytes = spot_.plain_bytes;
            head.offsets = 1;
            if (commit_)
                head = commit_->commit();
            else if ((spot_.plain_bytes == 0 || frames_.loss_at(spot_.place) != nullptr) &&
                     !frames_.head(spot_.place, head))
                return false;
            const std::int64_t skip = position_ - spot_.place.event;
            if (skip < head.event_bytes) {
                if (head.type == TopicFrame::kEnd && !seek_in_commit(head, skip)) return false;
                const FrameHead& part = commit_ ? commit_->batch() : head;
                if (part.type == TopicFrame::kStamp) {
                    resumes_at_ = spot_.place.event + (commit_ ? spot_.commit.skipped : 0) + part.event_bytes;
                    return true;
                }
                if (part.type == TopicFrame::kBatch && *part.offset < hidden_before_) {
                    if (!find_hidden(part)) return false;
                    if (resumes_at_) return true;
                }
                has_expired_ =
                    has_expired_ || (commit_ && hidden_before_ < expired_before_ && *part.offset < expired_before_);
                // The next reply may have room for the whole batch.
                if (part.type == TopicFrame::kBatch && size() > 0 && !fits(part.event_bytes)) return true;
                const std::size_t before = size();
                const bool taken = take(part, static_cast<std::size_t>(commit_ ? skip - spot_.commit.skipped : skip));
                position_ = position_ + static_cast<std::int64_t>(size() - before);
                if (!taken) return false;
                if (size() == before) return true;  // the next head does not fit
                if (position_ - spot_.place.event < head.event_bytes) continue;
            }
            spot_ = {container::place_after(spot_.place, head)};
            commit_.reset();
        }
        return true;
    }

    ReadOutcome finish(const container::Segment& segment) {
        if (size() == 0 && is_hidden_) return pass_hidden(segment);
        if (size() == 0 && resumes_at_) return container::Reader::lost(resumes_at_->number());
        reads_.places_.remember({container_, frames_.segment()->key, position_.number()}, spot_);
        if (has_expired_)
            MR_LOG_INFO("a reader that cannot skip records may get expired ones of a commit",
                        {"segment", segment.name});
        reads_.decompressor_.trim();
        ReadOutcome outcome = outcome_with(ReadStatus::kData);
        advance();
        outcome.more = out_.take(frames_.has_borrowed() ? 1 : 0);
        if (!outcome.more.empty()) {
            outcome.data = std::move(outcome.more.front());
            outcome.more.erase(outcome.more.begin());
        }
        const bool is_end = position_ == frames_of(segment).end.event;
        outcome.at_tail = is_end && !segment.committed.sealed;
        outcome.end_of_segment = is_end && segment.committed.sealed;
        return outcome;
    }

private:
    // The first stored byte that the conversion still needs.
    StoredPosition needed() const {
        if (position_ >= frames_.state().end.event) return frames_.state().end.stored;
        if (spot_.commit.holder == frames_.segment()->key) return spot_.commit.stored;
        return spot_.place.stored + (spot_.plain_bytes > 0 ? position_ - spot_.place.event : 0);
    }
    std::size_t room() const { return std::min(length_ - size(), bytes_room()); }
    std::size_t bytes_room() const {
        const std::size_t most = std::max(length_, kRecordReplyBytesMin);
        return most - std::min(most, out_.size());
    }
    bool fits(std::int64_t bytes) const { return static_cast<std::size_t>(bytes) <= length_ - size(); }
    TopicPlace source_place() const { return commit_ ? commit_->place() : spot_.place; }

    // Ends the reply if its position lies among the batch's deleted records.
    bool find_hidden(const FrameHead& batch) {
        std::int64_t bytes = batch.event_bytes;
        if (*batch.offset + batch.offsets > hidden_before_) {
            std::optional<kafka::RecordWalk> walk;
            if (!source().records(source_place(), batch, reads_.decompressor_, walk)) return false;
            bytes = 0;
            for (kafka::Record record; walk->next(record) && *batch.offset + record.offset_delta < hidden_before_;)
                bytes += event_bytes_of(record);
        }
        const EventPosition end = spot_.place.event + (commit_ ? spot_.commit.skipped : 0) + bytes;
        is_hidden_ = position_ < end;
        if (is_hidden_) resumes_at_ = end;
        hidden_end_ = std::min(*batch.offset + batch.offsets, hidden_before_);
        return true;
    }

    ReadOutcome pass_hidden(const container::Segment& segment) {
        reads_.places_.remember({container_, frames_.segment()->key, resumes_at_->number()}, spot_);
        if (!passes_hidden_ && form_ != ReadForm::kEvents)
            return refuse_deleted(frames_.container(), segment, *resumes_at_, hidden_end_);
        ReadOutcome outcome = outcome_with(passes_hidden_ ? ReadStatus::kData : ReadStatus::kFailed);
        if (passes_hidden_) {
            // This reader may have begun after the deletion, and then it has missed nothing.
            MR_LOG_INFO("a reader passes records that were deleted from a commit", {"segment", frames_.segment()->name},
                        {"from", position_.number()}, {"to", resumes_at_->number()});
            ByteBuffer gap;
            wire::put_gap(*resumes_at_ - position_, gap);
            outcome.data = Bytes{std::move(gap)};
            return outcome;
        }
        outcome.resumes_at = resumes_at_->number();
        outcome.error = Error{ErrorCode::kTruncated, "the records up to offset " + to_string(*resumes_at_) +
                                                         " of the segment are deleted, and this client cannot skip "
                                                         "them. Begin behind them, or read with a Millrace client"};
        return outcome;
    }

    bool seek_in_commit(const FrameHead& commit, std::int64_t skip) {
        if (!commit_) commit_.emplace(frames_, spot_.place, commit, spot_.commit);
        const bool found = commit_->seek(skip);
        spot_.commit = commit_->spot();
        return found;
    }

    // Takes the whole plain events that follow in the same piece. Returns whether there were any.
    bool take_plain_events() {
        const Bytes* piece = nullptr;
        std::size_t skip = 0;
        if (!frames_.piece(spot_.place.stored, piece, skip)) return false;
        const ByteView bytes = piece->view().subspan(skip, std::min(piece->size() - skip, length_ - size()));
        std::size_t run = 0;
        std::int64_t events = 0;
        for (; bytes.size() - run >= kFramePrefixBytes; ++events) {
            // Another type makes this number too great.
            const std::uint64_t value_bytes = BigEndianReader{bytes.subspan(run)}.u64();
            if (value_bytes > bytes.size() - run - kFramePrefixBytes) break;
            run += kFramePrefixBytes + value_bytes;
        }
        if (run == 0) return false;
        out_.add(*piece, skip, run);
        const auto distance = static_cast<std::int64_t>(run);
        const TopicPlace from = spot_.place;
        spot_ = {{from.stored + distance, from.event + distance, from.offset + events, from.stamp_ms}};
        position_ = spot_.place.event;
        return true;
    }

    // Takes some of the frame's event bytes from `skip` on.
    bool take(const FrameHead& head, std::size_t skip) {
        const auto event_bytes = static_cast<std::size_t>(head.event_bytes);
        const std::size_t wanted = std::min(event_bytes - skip, length_ - size());
        if (head.type == TopicFrame::kBatch) return take_of_batch(head, skip, wanted);
        if (form_ == ReadForm::kRecords && skip == 0 && leaves_as_record(head)) {
            const std::size_t before = out_.size();
            if (!put_record_head(frames_, spot_.place, head, out_.buffer())) return false;
            heads_extra_ += out_.size() - before - kFramePrefixBytes;
            return true;
        }
        if (head.type == TopicFrame::kEvent) {
            spot_.plain_bytes = head.stored_bytes;
        } else if (skip < kFramePrefixBytes) {
            ByteBuffer prefix;
            put_event_prefix(event_bytes - kFramePrefixBytes, prefix);
            out_.buffer().append(prefix.view().subspan(skip, std::min(wanted, kFramePrefixBytes - skip)));
            return true;
        }
        // A record's value ends its frame, as an event's does.
        const Bytes* piece = nullptr;
        std::size_t begin = 0;
        const std::int64_t left = head.event_bytes - static_cast<std::int64_t>(skip);
        if (!frames_.piece(spot_.place.stored + (head.stored_bytes - left), piece, begin)) return false;
        out_.add(*piece, begin, std::min({wanted, bytes_room(), piece->size() - begin}));
        return true;
    }

    bool take_of_batch(const FrameHead& head, std::size_t skip, std::size_t wanted) {
        const auto event_bytes = static_cast<std::size_t>(head.event_bytes);
        const bool as_records = form_ == ReadForm::kRecords;
        if (wanted == event_bytes && !as_records) return convert(head, out_.buffer());
        const std::int64_t stored = source_place().stored.number();
        const Places::Key key{container_, source().segment()->key, as_records ? ~stored : stored};
        std::list<LargeBatch>& large = reads_.large_;
        if (const auto kept = std::ranges::find(large, key, &LargeBatch::key); kept != large.end()) {
            large.splice(large.begin(), large, kept);
        } else {
            LargeBatch batch{key, {}};
            if (!convert(head, batch.events)) return false;
            reads_.keep(std::move(batch));
        }
        // A slice could pin the whole batch in the queue of a slow reader.
        if (LargeBatch& batch = large.front(); as_records) {
            const std::size_t before = out_.size();
            wanted = batch.slicer.copy(batch.events.view(), skip, wanted, bytes_room(), out_.buffer());
            heads_extra_ += out_.size() - before - wanted;
        } else {
            out_.buffer().append(batch.events.view().subspan(skip, wanted));
        }
        if (skip + wanted == event_bytes) large.pop_front();
        return true;
    }

    bool convert(const FrameHead& head, ByteBuffer& out) {
        std::optional<kafka::RecordWalk> walk;
        if (!source().records(source_place(), head, reads_.decompressor_, walk)) return false;
        const std::size_t before = out.size();
        std::size_t event_bytes = 0;
        for (kafka::Record record; walk->next(record);) {
            if (!record.value && MR_MUTANT("topics.null_is_no_event")) continue;
            event_bytes += put_event(form_, record, out);
        }
        Result<void> status = walk->status();
        if (status && event_bytes != static_cast<std::size_t>(head.event_bytes))
            status = Error{ErrorCode::kCorrupt, "the batch's values do not have the size that its frame declares"};
        if (status) return true;
        out.resize(before);
        return source().fail(source_place(), status.error());
    }

    EventReads& reads_;
    const ContainerId container_;
    StoredFrames& frames_;
    Spot spot_;
    std::optional<CommitWalk> commit_;  // set while the spot is a commit
    EventPosition position_;            // of the next byte of the reply
    const std::size_t length_;
    const ReadForm form_;
    const bool passes_hidden_;
    const RecordOffset hidden_before_;
    const RecordOffset expired_before_;
    bool has_expired_ = false;
    bool is_hidden_ = false;
    RecordOffset hidden_end_{};
    std::optional<EventPosition> resumes_at_;  // set if the reply ends at an accepted loss, or at hidden records
    ReplyPieces out_;
    std::size_t heads_extra_ = 0;  // the bytes of records' heads beyond eight each
};

void EventReads::keep(LargeBatch batch) {
    large_.push_front(std::move(batch));
    std::size_t bytes = large_.front().events.capacity();
    auto kept = std::next(large_.begin());
    for (std::size_t count = 1; kept != large_.end() && count < kLargeBatchesMax; ++kept, ++count) {
        bytes += kept->events.capacity();
        if (bytes > kLargeBytesMax) break;
    }
    large_.erase(kept, large_.end());
}

std::optional<ReadOutcome> EventReads::without_frames(container::Container& container, const SegmentHandle& segment,
                                                      EventPosition position) {
    const container::SegmentFrames& frames = frames_of(*segment);
    // A read at the stored end learns whether the segment is gone or sealed, and whether the container has stopped.
    container::ReadCursor end = cursor_at(segment, frames.end.stored);
    ReadOutcome outcome = container.read_now(end, 1);
    if (outcome.status == ReadStatus::kNoSuchSegment) return outcome;
    if (position < EventPosition{0}) return outcome_with(ReadStatus::kIllegalOffset);
    if (position < frames.start.event) {
        // Otherwise cleaned records lie before the start.
        if (frames.role == container::TopicRole::kPartition && frames.first_position() == frames.start.event &&
            !container.stopped())
            return refuse_before_first(container, *segment);
        outcome = outcome_with(ReadStatus::kTruncated);
        outcome.start_offset = frames.start.event.number();
        return outcome;
    }
    if (position < frames.end.event) return std::nullopt;
    if (position > frames.end.event && outcome.end_of_segment) return outcome_with(ReadStatus::kIllegalOffset);
    if (!frames.unfinished.exists())
        places_.remember({container.id(), segment->key, frames.end.event.number()}, {frames.end});
    return outcome;
}

std::optional<Spot> EventReads::known_spot(ContainerId container, const container::Segment& holder,
                                           EventPosition position) const {
    const TopicCut& start = frames_of(holder).start;
    const std::optional<Spot> spot = places_.find({container, holder.key, position.number()});
    if (spot && spot->place.stored >= start.frame.stored) return spot;
    // Any number of frames may lie between the first one and the start, if a transaction has needed them.
    if (position <= (frames_of(holder).has_transactions ? start.frame.event : std::max(start.event, start.frame.event)))
        return Spot{start.frame};
    return std::nullopt;
}

ReadOutcome EventReads::read_now(container::Container& container, const SegmentHandle& segment, EventPosition position,
                                 std::size_t length, ReadForm form, container::WaitingReader* waker) {
    if (reads_cleaned(container, *segment, position, form)) return outcome_with(ReadStatus::kNotCached);
    if (auto outcome = without_frames(container, segment, position)) return std::move(*outcome);
    StoredFrames frames{container, holder_of(container, segment, position), std::max(length, kEventsAheadMin)};
    const std::optional<Spot> spot = known_spot(container.id(), *frames.segment(), position);
    if (!spot) return outcome_with(ReadStatus::kNotCached);
    Conversion conversion{*this,    container.id(), frames, *spot,
                          position, length,         form,   frames_of(*segment).front_times.hidden};
    const bool lacks = !conversion.run();
    if (conversion.has_outcome()) return conversion.finish(*segment);
    const bool waits = lacks && waker != nullptr && conversion.wait_loaded(*waker);
    return outcome_with(waits ? ReadStatus::kNotYet : ReadStatus::kNotCached);
}

Task<ReadOutcome> EventReads::read_back(ContainerHandle container, SegmentHandle segment, EventPosition position,
                                        std::size_t length, ReadForm form) {
    for (int attempt = 0; attempt < kEventReadAttempts; ++attempt) {
        if (reads_cleaned(*container, *segment, position, form))
            co_return co_await read_cleaned(*container, segment, position, std::max(length, kRecordReplyBytesMin),
                                            decompressor_, form == ReadForm::kStrict);
        const container::HiddenRecords hidden = frames_of(*segment).front_times.hidden;
        if (auto outcome = without_frames(*container, segment, position)) co_return std::move(*outcome);
        StoredFrames frames{*container, holder_of(*container, segment, position), std::max(length, kEventsAheadMin)};
        std::optional<Spot> spot = known_spot(container->id(), *frames.segment(), position);
        Result<void> loaded = ok();
        if (!spot) {
            MR_PROBE("topics.looks_up_position");
            const Result<TopicPlace> found = co_await find_place(frames, position);
            if (!found) loaded = found.error();
            spot = Spot{found ? *found : TopicPlace{}};
        }
        Conversion conversion{*this, container->id(), frames, *spot, position, length, form, hidden};
        std::optional<Permits::Permit> large_load;
        while (loaded && !conversion.run() && conversion.size() < kEventsEnough) {
            if (!large_load && conversion.source().lacking_bytes() > std::max(length, kLargeLoadBytes))
                large_load.emplace(co_await large_loads_->take());
            conversion.advance();
            loaded = co_await conversion.source().load();
        }
        // A truncation may have committed during a load.
        if (reads_cleaned(*container, *segment, position, form) || hidden != frames_of(*segment).front_times.hidden)
            continue;
        if (auto outcome = without_frames(*container, segment, position)) co_return std::move(*outcome);
        // If there is an error, the next read reports it.
        if (conversion.has_outcome()) co_return conversion.finish(*segment);
        if (loaded) loaded = Error{ErrorCode::kCorrupt, "the front of segment '" + segment->name + "' ends too early"};
        if (loaded.error().is(ErrorCode::kNotFound)) continue;
        if (loaded.error().is(ErrorCode::kClosed)) co_return outcome_with(ReadStatus::kStopped);
        // After a reply without data, the client asks again.
        if (loaded.error().is(ErrorCode::kCancelled)) break;
        ReadOutcome failed = outcome_with(ReadStatus::kFailed);
        failed.error = loaded.error();
        co_return failed;
    }
    co_return outcome_with(ReadStatus::kData);
}

void EventReads::redirect(const container::Container& container, const SegmentHandle& segment, EventPosition begin,
                          EventPosition end, EventPosition next) {
    // A reader that has begun inside a value can cause any `next`, and other readers share the places.
    if (next - end > static_cast<std::int64_t>(kLargeBytesMax)) return;
    const container::SegmentKey holder = holder_of(container, segment, begin)->key;
    const std::optional<Spot> spot = places_.find({container.id(), holder, end.number()});
    if (spot && next >= spot->place.event + spot->commit.skipped)
        places_.remember({container.id(), holder, next.number()}, {spot->place, 0, spot->commit});
}

void EventReads::wait_readable(container::Container& container, const SegmentHandle& segment,
                               container::WaitingReader& reader) {
    container::ReadCursor end = cursor_at(segment, frames_of(*segment).end.stored);
    container.wait_readable(end, reader);
}

}  // namespace millrace::topics
