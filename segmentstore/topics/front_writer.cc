// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/front_writer.h"

#include <algorithm>
#include <utility>

#include "segmentstore/container/topic_outcomes.h"

#include "common/kafka/batch_builder.h"
#include "common/telemetry/log.h"

namespace millrace::topics {

namespace {

// Some conditions of the throttle end without a notification.
constexpr std::chrono::milliseconds kCreditsPoll{250};
// The most that a front takes of the log's reserve, and the least that it leaves to deletions.
constexpr std::size_t kFrontInReserveMax = 8 * 1024 * 1024;
constexpr std::size_t kLeftToDeletions = 1024 * 1024;
// An urgent cleaning gives tiering this long for its own attempt.
constexpr std::chrono::seconds kTieringAttempt{3};

Error no_room_for_front() {
    return {ErrorCode::kNoSpace,
            "the disk is full, and too many of its records stay to clean it within the reserve. Free other space, or "
            "add 'delete' to its cleanup.policy and delete its oldest records"};
}

}  // namespace

FrontWriter::FrontWriter(CleanerShared& shared, container::Container& container, SegmentHandle segment,
                         const TopicPlace& begin, CleaningHooks hooks)
    : shared_{shared}, container_{container}, segment_{std::move(segment)}, begin_{begin}, hooks_{std::move(hooks)} {}

FrontWriter::~FrontWriter() {
    if (front_) container_.abandon(front_->name);
}

ByteBuffer& FrontWriter::buffer_for(std::size_t bytes) {
    bytes_ += static_cast<std::int64_t>(bytes);
    if (appends_.empty() || appends_.back().is_loss || appends_.back().frames.size() + bytes > kAppendBytes)
        appends_.emplace_back();
    return appends_.back().frames;
}

void FrontWriter::add_pending(ByteView frame) { buffer_for(frame.size()).append(frame); }

// No reader sees these frames. They make the container count the positions, and keep the front for the later commits.
void FrontWriter::add_loss(std::int64_t event_bytes, std::optional<RecordOffset> last_pending) {
    ByteBuffer frames;
    if (event_bytes > 0) container::encode_positions_frame(EventPosition{0}, EventPosition{event_bytes}, {}, frames);
    if (last_pending) {
        ByteBuffer batch;
        kafka::BatchBuilder builder{batch,
                                    {.base_offset = last_pending->number(),
                                     .transactional = true,
                                     .producer_id = 0,
                                     .producer_epoch = 0,
                                     .base_sequence = 0}};
        builder.add({0, kafka::kNoTimestamp, std::nullopt, std::nullopt});
        builder.finish();
        container::encode_batch_prefix(batch.size(), container::kFramePrefixBytes, frames);
        frames.append(batch.view());
    }
    bytes_ += std::ssize(frames);
    event_bytes_ += event_bytes;
    if (!frames.empty()) appends_.push_back({std::move(frames), true});
}

Task<Result<void>> FrontWriter::note_loss(TopicPlace from, Bytes frames) {
    MR_CO_TRY(const container::ScannedFrames scanned, container::scan_frames({&frames, 1}));
    container::Loss loss{front_->key, from, from};
    for (const FrameHead& head : scanned.heads) loss.to = container::place_after(loss.to, head);
    const container::Outcome noted = container_.create_internal(container::note_of(loss));
    co_return co_await settle(noted.status, noted.depends_on);
}

void FrontWriter::add(ByteView batch, std::int64_t event_bytes, RecordOffset first, std::int64_t cleaned_ms,
                      bool has_tombstone) {
    ByteBuffer& out = buffer_for(batch.size());
    if (std::exchange(stamp_ms_, cleaned_ms) != cleaned_ms) container::encode_stamp_frame(first, cleaned_ms, out);
    if (lists_positions_)
        container::encode_cleaned_prefix(batch.size(), out);
    else
        container::encode_batch_prefix(batch.size(), event_bytes, out);
    out.append(batch);
    if (kafka::BatchHeader header = kafka::read_batch_header(batch).value(); std::exchange(header.transactional, false))
        kafka::write_batch_header(header, batch.subspan(kafka::kBatchHeaderBytes),
                                  out.mutable_view().last(batch.size()));
    event_bytes_ += event_bytes;
    const auto lower = [cleaned_ms](std::int64_t& oldest_ms) {
        oldest_ms = oldest_ms == 0 ? cleaned_ms : std::min(oldest_ms, cleaned_ms);
    };
    lower(times_.cleaned_ms);
    if (has_tombstone) lower(times_.due_ms);
}

Task<Result<void>> FrontWriter::settle(container::Status status, container::Dependency depends_on) {
    using enum container::Status;
    if (status == kOk) {
        if (co_await container_.wait_settled(depends_on)) co_return ok();
    }
    if (status == kOk || status == kStopped) co_return Error{ErrorCode::kClosed, "the container stopped"};
    if (status == kFull) co_return Error{ErrorCode::kNoSpace, "the disk is full"};
    if (status == kNoSuchSegment || status == kConditionFailed)
        co_return Error{ErrorCode::kNotFound, "the segment was truncated or deleted during the cleaning"};
    co_return Error{ErrorCode::kInternal, "the container has refused the new front"};
}

bool FrontWriter::is_urgent() const { return container_.is_space_short() && hooks_.is_erasing(); }

Task<Result<bool>> FrontWriter::wait_for_room(bool is_complete) {
    Clock& clock = shared_.runtime.clock;
    while (!shared_.credits.available() && !container_.refusal()) {
        if (is_urgent() && shared_.credits.log_short()) {
            // A front that fails halfway would use up the reserve for nothing.
            std::size_t bytes = 0;
            for (const Append& one : appends_) bytes += one.frames.size();
            if (bytes > kFrontInReserveMax || !shared_.credits.available_to_free(bytes + kLeftToDeletions) ||
                (is_complete && !gains_space()))
                co_return no_room_for_front();
            co_return is_complete;
        }
        co_await shared_.credits.changed().wait_until(clock, clock.now() + kCreditsPoll);
    }
    co_return true;
}

// Tiering moves the log in order, so a full storage gets the front only after the switch has freed space.
Task<Result<bool>> FrontWriter::store() {
    const MonotonicTime tried_by = shared_.runtime.clock.now() + kTieringAttempt;
    const auto gives_up = [&] {
        return is_urgent() && shared_.runtime.clock.now() >= tried_by && !container_.tiering_trouble().empty() &&
               (gains_space() || shared_.credits.log_short());
    };
    const container::Status finished = co_await container_.topics().finish_front(front_, gives_up);
    if (finished == container::Status::kConditionFailed) {
        if (!gains_space()) co_return no_room_for_front();
        co_return false;
    }
    MR_CO_TRY_VOID(co_await settle(finished, {}));
    co_return true;
}

// One append at a time leaves most of the log to the clients.
Task<Result<void>> FrontWriter::write(std::size_t kept) {
    while (appends_.size() > kept) {
        MR_CO_TRY(const bool may_write, co_await wait_for_room(kept == 0));
        if (!may_write) break;
        if (!front_) {
            container::FrontOutcome created = container_.topics().create_front(*segment_, begin_);
            front_ = std::move(created.front);
            MR_CO_TRY_VOID(co_await settle(created.status, created.depends_on));
            continue;
        }
        const Bytes frames{std::move(appends_.front().frames)};
        const bool is_loss = appends_.front().is_loss;
        const TopicPlace from = front_->topic->admitted.end;
        appends_.pop_front();
        const container::AppendOutcome appended = container_.topics().append_to_front(*front_, {&frames, 1});
        MR_CO_TRY_VOID(co_await settle(appended.status, appended.depends_on));
        if (is_loss) MR_CO_TRY_VOID(co_await note_loss(from, frames));
        shared_.metrics.written_bytes.add(frames.size());
    }
    co_return ok();
}

Task<Result<void>> FrontWriter::finish(TopicCut expected, TopicCut cut, EventPosition skipped_until) {
    times_.skipped_until = skipped_until;
    const SegmentHandle old = front_of(container_, *segment_);
    replaced_bytes_ = cut.frame.stored - expected.frame.stored + (old ? old->live_bytes() : 0);
    MR_CO_TRY_VOID(co_await write(0));
    bool is_stored = true;
    if (front_) {
        co_await hooks_.on_written(bytes_);
        MR_CO_TRY(is_stored, co_await store());
    }
    // A user who has turned compaction off must not lose records to a cleaning that began before.
    if (!segment_->committed.deleted && partition_of(container_, *segment_).spec.settings != settings_)
        co_return Error{ErrorCode::kNotFound, "the topic's settings have changed during the cleaning"};
    times_.is_uncut = !segment_->topic->admitted.was_cut();
    const container::Outcome switched =
        container_.topics().switch_front(*segment_, front_.get(), expected, cut, times_, !is_stored);
    if (switched.status == container::Status::kOk) front_ = nullptr;
    if (!front_ && !is_stored)
        MR_LOG_WARN("only the log has a topic's cleaned records until the storage has room",
                    {"segment", segment_->name});
    co_return co_await settle(switched.status, switched.depends_on);
}

}  // namespace millrace::topics
