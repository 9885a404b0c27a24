// SPDX-License-Identifier: Apache-2.0
//
// Routing between staging and segment writers, hand-over of sealed segments, failing and stopping.
#include "client/writer/writer_core.h"

#include <algorithm>
#include <utility>

#include "client/writer/record_frames.h"
#include "client/writer/topic_check.h"
#include "common/runtime/mutant.h"

namespace millrace::client {

namespace {

constexpr std::size_t kWriterMemoryMin = 1024 * 1024;
constexpr std::size_t kWriterMemoryMax = std::size_t{4} * 1024 * 1024 * 1024;
constexpr std::chrono::milliseconds kNoteTimeEveryMin{100};
constexpr std::chrono::milliseconds kNoteTimeEveryMax = std::chrono::hours{1};

// Whether the successors, sorted by range, cover all keys of `range`.
bool successors_cover(const std::vector<SegmentRange>& successors, const KeyRange& range) {
    double covered = range.low;
    for (const SegmentRange& successor : successors) {
        const KeyRange& next = successor.range;
        if (next.low > covered) return false;
        covered = std::max(covered, next.high);
    }
    return covered >= range.high;
}

}  // namespace

Result<void> check_writer_memory(std::string_view option, std::size_t bytes) {
    if (bytes >= kWriterMemoryMin && bytes <= kWriterMemoryMax) return ok();
    return Error{ErrorCode::kInvalidArgument,
                 std::string{option} + " is " + std::to_string(bytes) + "; it can be 1 MiB to 4 GiB"};
}

Error sealed_stream_error(const StreamName& stream) {
    return {ErrorCode::kSealed, "stream " + stream.to_string() + " is sealed; it accepts no more events"};
}

Task<Result<std::shared_ptr<WriterCore>>> WriterCore::open(ClientCore& client, StreamName stream,
                                                           WriterOptions options) {
    MR_CO_TRY_VOID(check_writer_memory("WriterOptions::memory_bytes", options.memory_bytes));
    const std::chrono::milliseconds every = options.note_time_every;
    if (every.count() != 0 && (every < kNoteTimeEveryMin || every > kNoteTimeEveryMax)) {
        co_return Error{ErrorCode::kInvalidArgument, "WriterOptions::note_time_every is " +
                                                         std::to_string(every.count()) +
                                                         " ms; it can be 100 ms to 1 h, or 0 for never"};
    }
    MR_CO_TRY_VOID(check_internal_name("scope", stream.scope));
    MR_CO_TRY_VOID(check_internal_name("stream", stream.stream));
    MR_CO_TRY(auto segments, co_await client.controller.current_segments(stream, client.controller.normally()));
    if (segments.empty()) co_return sealed_stream_error(stream);
    TopicCheck topic;
    MR_CO_TRY(const TopicKeys keys, co_await topic.keys(client, stream, segments.front().id));
    auto writer = std::make_shared<WriterCore>(client, std::move(stream), options, segments);
    writer->set_topic(keys);
    co_return writer;
}

WriterCore::WriterCore(ClientCore& client, StreamName stream, WriterOptions options,
                       const std::vector<SegmentRange>& segments)
    : client_{client},
      stream_{std::move(stream)},
      staging_{options.memory_bytes, client.runtime.random.next(), segments, options.wait_timeout},
      note_time_every_{options.note_time_every} {
    for (const SegmentRange& segment : segments) ranges_.emplace(segment.id, segment);
    if (note_time_every_.count() > 0) gate_.spawn(client_.runtime.executor, [this] { return note_wall_clock(); });
}

WriterCore::WriterCore(ClientCore& client, StreamName stream, std::size_t memory_bytes,
                       const std::vector<SegmentRange>& parents, std::string transaction, bool connected_before)
    : client_{client},
      stream_{std::move(stream)},
      transaction_{std::move(transaction)},
      staging_{memory_bytes, client.runtime.random.next(), parents},
      note_time_every_{0},
      connected_before_{connected_before} {}

WriterCore::~WriterCore() = default;

std::string WriterCore::name_of(SegmentId segment) const {
    if (transaction_.empty()) return segment_name(stream_, segment);
    std::string digits = transaction_;
    std::erase(digits, '-');
    return segment_name(stream_, segment) + "#transaction." + digits;
}

Result<void> WriterCore::write(std::optional<double> position, std::string_view payload,
                               EventWriter::Acknowledged acknowledged, std::optional<std::string_view> key) {
    MR_TRY(const bool taken, stage(position, payload, std::move(acknowledged), waiting_rule(), {}, key));
    MR_CHECK(taken);
    return ok();
}

Result<bool> WriterCore::try_write(double position, std::string_view payload, EventWriter::Acknowledged acknowledged,
                                   std::optional<std::string_view> key) {
    return stage(position, payload, std::move(acknowledged), Staging::WhenFull::kLeave, {}, key);
}

Result<bool> WriterCore::stage(std::optional<double> position, std::string_view payload,
                               EventWriter::Acknowledged acknowledged, Staging::WhenFull when_full,
                               ByteView record_head, std::optional<std::string_view> key) {
    if (ForkWatch::is_child()) return forked_error();
    if (payload.size() > kMaxEventBytes) return too_large_for_stream(payload.size());
    if (is_topic() && record_head.empty()) MR_TRY_VOID(is_stored_whole({key, payload}));
    MR_TRY(const Staging::Written written,
           staging_.write(position, payload, std::move(acknowledged), when_full, record_head, key));
    if (!written.taken) return false;
    if (client_.home.is_here()) {
        if (written.wake) {
            drain();
        } else if (const auto found = segments_.find(written.segment); found != segments_.end()) {
            found->second->work();
        }
    } else if (written.wake) {
        post(client_.runtime.executor, [self = shared_from_this()] { self->drain(); });
    }
    return true;
}

EventWriter::Stats WriterCore::stats() {
    const Staging::Totals totals = staging_.totals();
    return {totals.acknowledged_events, totals.outstanding_bytes, reconnects_.load(std::memory_order_relaxed),
            totals.failed_events, totals.segments};
}

SegmentWriter& WriterCore::segment_writer(const SegmentRange& segment) {
    auto& writer = segments_[segment.id];
    if (!writer) {
        WriterId id;
        client_.runtime.random.fill(id.bytes);
        writer = std::make_unique<SegmentWriter>(*this, segment, with_hash_tag(id));
    }
    return *writer;
}

void WriterCore::drain() {
    const std::vector<SegmentId> woken = staging_.take_woken();
    if (stopping_) return;
    for (const SegmentId segment : woken) {
        // A segment that was replaced meanwhile is in neither map, and has nothing staged any more.
        if (const auto writer = segments_.find(segment); writer != segments_.end()) {
            writer->second->work();
        } else if (const auto range = ranges_.find(segment); range != ranges_.end()) {
            segment_writer(range->second).work();
        } else if (!transaction_.empty()) {
            segment_writer({segment, {}}).work();
        }
    }
}

Task<bool> WriterCore::pause(std::chrono::nanoseconds duration) {
    const MonotonicTime end = client_.runtime.clock.now() + duration;
    while (!stopping_) {
        if (!co_await stop_.wait_until(client_.runtime.clock, end)) break;
    }
    co_return !stopping_;
}

void WriterCore::finish(Blocks blocks, const Result<void>& outcome) {
    // Run the callbacks first, so that they have all been called when flush() returns.
    for (const BlockPtr& block : blocks) block->notify(outcome);
    staging_.settle(std::move(blocks), outcome.ok());
    settled_.notify_all();
}

Task<Result<void>> WriterCore::hand_over(SegmentWriter& sealed, bool gone) {
    // Scaling does not affect a transaction's segments. They end only with the transaction.
    if (!transaction_.empty()) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "transaction " + transaction_ +
                            " is no longer open: it was aborted, has expired, or was committed elsewhere"};
    }
    const SegmentRange segment = sealed.segment();
    const std::string name = segment_name(stream_, segment.id);
    Retry retry{client_.runtime.clock, client_.timeouts.retry, client_.timeouts.retry};
    std::vector<SegmentRange> successors;
    while (true) {
        retry.trying();
        auto answer = co_await successors_.find(segment, sealed.acknowledged_offset() == 0);
        if (answer) {
            if (const Result<void> learnt = co_await learn_routing(*answer); !learnt) answer = learnt.error();
        }
        if (stopping_) co_return Error{ErrorCode::kClosed, "the writer is closed"};
        if (answer) {
            successors = std::move(*answer);
            break;
        }
        MR_CO_TRY(const auto wait, retry.failed(std::move(answer).error(), "asking for the successors of " + name));
        if (!co_await pause(wait)) co_return Error{ErrorCode::kClosed, "the writer is closed"};
    }

    if (gone && sealed.waits_for_acknowledgements()) {
        // Resending the events to the successors could duplicate them, and dropping them could lose them.
        co_return Error{ErrorCode::kTruncated,
                        name + " was truncated away before the segment store confirmed the last events"};
    }
    if (successors.empty()) {
        // The stream is sealed. Its other segments may still have stored their in-flight events.
        const Error error = sealed_stream_error(stream_);
        staging_.fail(error);
        Blocks lost = sealed.surrender();
        for (BlockPtr& block : staging_.surrender(segment.id)) lost.push_back(std::move(block));
        finish(std::move(lost), error);
        co_return ok();
    }
    if (!successors_cover(successors, segment.range)) {
        co_return Error{ErrorCode::kInternal,
                        "the successors that the controller names for " + name + " do not cover its keys"};
    }

    std::erase_if(retired_, [](const auto& writer) { return writer->ended(); });
    // Keep the sealed writer alive, because this code runs in its coroutine.
    const auto place = segments_.find(segment.id);
    MR_CHECK(place != segments_.end() && place->second.get() == &sealed);
    retired_.push_back(std::move(place->second));
    segments_.erase(place);
    ranges_.erase(segment.id);
    Blocks unacknowledged = sealed.surrender();
    if (MR_MUTANT("client.forget_order_on_split")) std::reverse(unacknowledged.begin(), unacknowledged.end());
    for (const SegmentRange& heir : staging_.replace(segment.id, std::move(unacknowledged), successors)) {
        ranges_.emplace(heir.id, heir);
        segment_writer(heir).work();
    }
    if (is_topic()) drain();
    co_return ok();
}

void WriterCore::fail(Error error) {
    staging_.fail(error);
    end(error);
}

void WriterCore::end(const Error& error) {
    stopping_ = true;
    Blocks sent;  // their fate is unknown
    Blocks lost;
    for (const SegmentId id : staging_.used_segments()) {
        if (const auto found = segments_.find(id); found != segments_.end()) {
            for (BlockPtr& block : found->second->surrender()) sent.push_back(std::move(block));
        }
        for (BlockPtr& block : staging_.surrender(id)) lost.push_back(std::move(block));
    }
    stop_.notify_all();
    client_.locations.interrupt();
    client_.tokens.interrupt();
    for (auto& [id, writer] : segments_) writer->interrupt();
    finish(std::move(sent), Error{error}.with_unknown_fate());
    finish(std::move(lost), error);
}

Task<Result<void>> WriterCore::flush(std::uint64_t flush) {
    while (!staging_.flushed(flush)) co_await settled_.wait();
    if (auto failure = staging_.failure()) co_return std::move(*failure);
    co_return ok();
}

void WriterCore::abandon() {
    if (stopping_) return;
    const Error closed{ErrorCode::kClosed, "the writer is closed"};
    // Refuse new writes first, so that only the events outstanding now are lost.
    staging_.refuse(closed);
    if (staging_.totals().outstanding_bytes > 0) staging_.fail(closed);
    end(closed);
}

Task<void> WriterCore::stop() {
    gate_.shut();
    abandon();
    co_await gate_.close();
    settled_.notify_all();
    const Permits::Permit last = co_await one_note_.take();
    co_await notes_.remove_writer();
}

}  // namespace millrace::client
