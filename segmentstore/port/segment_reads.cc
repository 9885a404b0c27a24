// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/segment_reads.h"

#include <iterator>
#include <utility>

#include "common/transport/send_reservation.h"
#include "common/wire/deletion_note.h"
#include "segmentstore/port/requests.h"

namespace millrace::segmentstore {

namespace {

// A connection looks up places in topics side by side, while their replies stay below this. Each counts with at least
// the bytes that a lookup holds.
constexpr std::size_t kLookupsBytesMax = 2 * 1024 * 1024;
constexpr std::size_t kLookupBytesMin = 64 * 1024;

Bytes joined(const container::ReadOutcome& outcome) {
    if (outcome.more.empty()) return outcome.data;
    ByteBuffer all;
    all.append(outcome.data);
    for (const Bytes& piece : outcome.more) all.append(piece);
    return Bytes{std::move(all)};
}

// The readers that ask for records go on at the offset that the reply names, and report the gap. Pravega's readers
// would return to the segment's start, and repeat its events without end, so they keep the error.
void skip_accepted_loss(wire::ReadForm form, container::ReadOutcome& outcome) {
    if (outcome.resumes_at == 0 || form == wire::ReadForm::kEvents) return;
    outcome.status = container::ReadStatus::kTruncated;
    outcome.start_offset = outcome.resumes_at;
    outcome.error = Error{ErrorCode::kTruncated, wire::kLossNote};
}

}  // namespace

std::size_t size_of(const container::ReadOutcome& outcome) {
    std::size_t bytes = outcome.data.size();
    for (const Bytes& piece : outcome.more) bytes += piece.size();
    return bytes;
}

void SegmentReads::on(wire::ReadSegment message, const Permit& permit, wire::ReadForm form,
                      std::shared_ptr<const wire::RecordFilter> filter) {
    if (replies_.refuse_non_stream(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    const Asked asked{message.request_id, message.segment, message.offset};
    const std::size_t limit = read_limit(message, permit);
    container::ReadCursor cursor = container->open_read(asked.segment, asked.offset);
    if (!cursor.found() || !cursor.is_in_topic()) filter.reset();
    const bool at_once = !cursor.found() || (!filter && readable_.empty() && outlet_.has_drained(kReadBelowQueued));
    container::ReadOutcome outcome;
    std::size_t charged = limit;
    if (at_once) {
        outcome = read_cached(*container, cursor, limit, form);
        settle(permit, charged, outcome);
        skip_accepted_loss(form, outcome);
        if (answer_read(container, asked, outcome)) return;
    }
    static_assert(sizeof(Read) <= 160, "a waiting read is cheap");
    Read& read = readable_.emplace_back(*this, container, std::move(cursor), limit, asked.request);
    read.form = form;
    read.place = std::prev(readable_.end());
    if (permit.expires() || permit.tenant || filter)
        read.terms = std::make_unique<Terms>(permit, charged, std::move(filter));
    count_.fetch_add(1, std::memory_order_relaxed);
    ++shared_.waiting_reads;
    shared_.metrics.waiting_reads.add(1);
    if (at_once && outcome.status == container::ReadStatus::kNotYet)
        put_by(read, outcome.status);
    else
        answer_soon();
}

container::ReadOutcome SegmentReads::read_cached(container::Container& container, container::ReadCursor& cursor,
                                                 std::size_t limit, wire::ReadForm form, Read* waker) {
    if (cursor.is_in_topic())
        return shared_.topic_reads.read_now(container, cursor.state(), topics::EventPosition{cursor.offset()}, limit,
                                            form, waker);
    container::ReadOutcome outcome = container.read_now(cursor, limit);
    if (waker != nullptr && outcome.status == container::ReadStatus::kNotCached)
        return container.reader().replay_now(cursor, limit, *waker);
    container.read_on(cursor, limit, outcome);
    return outcome;
}

void SegmentReads::put_by(Read& read, container::ReadStatus status) {
    if (status == container::ReadStatus::kNotYet) {
        waiting_.splice(waiting_.end(), readable_, read.place);
        if (!read.cursor.is_in_topic()) return read.container->wait_readable(read.cursor, read);
        read.waited_in_topic = true;
        return topics::EventReads::wait_readable(*read.container, read.cursor.state(), read);
    }
    MR_CHECK(status == container::ReadStatus::kNotCached);
    uncached_.splice(uncached_.end(), readable_, read.place);
    if (std::exchange(reading_back_, true)) return;
    gate_.spawn(shared_.runtime.executor, [this] { return read_back(); });
}

void SegmentReads::Read::on_readable() {
    reads.readable_.splice(reads.readable_.end(), reads.waiting_, place);
    reads.answer_soon();
}

void SegmentReads::answer_expired() {
    for (auto next = waiting_.begin(); next != waiting_.end();) {
        Read& read = *next++;
        if (!read.terms || !read.terms->permit.has_expired(shared_.runtime.clock)) continue;
        read.unlink();
        read.on_readable();
    }
}

bool SegmentReads::answer(const Read& read, container::ReadOutcome& outcome) {
    const bool is_past_seal =
        outcome.status == container::ReadStatus::kIllegalOffset || (outcome.end_of_segment && outcome.data.empty());
    if (read.waited_in_topic && is_past_seal) outcome.status = container::ReadStatus::kSealedWhileWaiting;
    if (read.terms && read.terms->permit.has_expired(shared_.runtime.clock)) {
        // After an empty reply, clients ask again at once, with a fresh token.
        outcome = {};
        outcome.status = container::ReadStatus::kData;
    }
    skip_accepted_loss(read.form, outcome);
    if (read.terms) settle(read.terms->permit, read.terms->charged, outcome);
    if (read.terms && read.terms->filter && outcome.status == container::ReadStatus::kData) apply_filter(read, outcome);
    return answer_read(read.container, {read.request, read.cursor.segment(), read.cursor.offset()}, outcome);
}

void SegmentReads::apply_filter(const Read& read, container::ReadOutcome& outcome) {
    const Bytes all = joined(outcome);
    filtered_bytes_ += all.size();
    std::optional<wire::RecordFilter::Reply> reply = read.terms->filter->apply(all.view());
    if (!reply) return;
    const topics::EventPosition begin{read.cursor.offset()};
    if (reply->positions != reply->scanned)
        shared_.topic_reads.redirect(*read.container, read.cursor.state(), begin, begin + reply->scanned,
                                     begin + reply->positions);
    outcome.data = Bytes{std::move(reply->frames)};
    outcome.more.clear();
}

bool SegmentReads::answer_read(const ContainerHandle& container, const Asked& asked, container::ReadOutcome& outcome) {
    container->count_served(asked.segment, size_of(outcome));
    using enum container::ReadStatus;
    switch (outcome.status) {
        case kNotYet:
        case kNotCached:
            return false;
        case kData:
            send_read_data(asked, outcome);
            break;
        case kNoSuchSegment:
            replies_.reply_frame(container, outcome.depends_on, error_frame(container::Status::kNoSuchSegment, asked),
                                 asked);
            break;
        case kTruncated:
            if (outcome.error && outcome.error->is(ErrorCode::kTruncated)) {
                replies_.send(wire::SegmentIsTruncated{asked.request, asked.segment, outcome.start_offset,
                                                       outcome.error->detail(), asked.offset});
            } else {
                outlet_.send(error_frame(container::Status::kTruncated, asked, outcome.start_offset));
            }
            break;
        case kSealedWhileWaiting:
            outlet_.send(error_frame(container::Status::kSealed, asked));
            break;
        case kIllegalOffset:
            replies_.send(error_message(asked.request, asked.segment,
                                        "offset " + std::to_string(asked.offset) +
                                            " cannot be read: it is negative or beyond the end of a sealed segment",
                                        kIllegalArgument));
            break;
        case kFailed:
            if (!outcome.error.value().is(ErrorCode::kTruncated))
                shared_.pressure.report_bad_read(outcome.error.value());
            replies_.send(
                error_message(asked.request, asked.segment, outcome.error.value().to_string(), kUnspecifiedError));
            break;
        case kCancelled:
        case kStopped:
            replies_.refuse_stopped(asked);
            break;
    }
    return true;
}

void SegmentReads::send_read_data(const Asked& asked, container::ReadOutcome& outcome) {
    const std::size_t bytes = size_of(outcome);
    wire::SegmentRead reply;
    reply.segment = asked.segment;
    reply.offset = asked.offset;
    reply.at_tail = outcome.at_tail;
    reply.end_of_segment = outcome.end_of_segment;
    reply.request_id = asked.request;
    if (bytes <= Outlet::kCopiedUpTo) {
        reply.data = joined(outcome);
        return replies_.send(reply);
    }
    ReplyParts parts{.before = {}, .data = std::move(outcome.more), .after = {}};
    parts.data.insert(parts.data.begin(), std::move(outcome.data));
    wire::encode_segment_read_around(reply, bytes, parts.before, parts.after);
    outlet_.send(std::move(parts));
}

void SegmentReads::settle(const Permit& permit, std::size_t& charged, const container::ReadOutcome& outcome) {
    if (!permit.tenant || outcome.status == container::ReadStatus::kNotCached) return;
    permit.budget().settle_read(std::exchange(charged, 0), size_of(outcome), shared_.runtime.clock.now());
}

void SegmentReads::answer_soon() {
    if (std::exchange(answering_, true)) return;
    gate_.spawn(shared_.runtime.executor, [this] { return answer_readable(); });
}

Task<void> SegmentReads::answer_readable() {
    while (!readable_.empty() && !outlet_.over()) {
        if (!outlet_.has_drained(kReadBelowQueued)) {
            if (!co_await outlet_.drained(kReadBelowQueued)) break;
            continue;
        }
        // Filtered replies do not fill the send queue, so nothing else would pause this loop.
        if (filtered_bytes_ > kReadBelowQueued) {
            filtered_bytes_ = 0;
            co_await yield();
            continue;
        }
        Read& read = readable_.front();
        container::ReadOutcome outcome = read_cached(*read.container, read.cursor, read.limit, read.form, &read);
        if (read.is_linked() && read.terms && read.terms->permit.has_expired(shared_.runtime.clock)) read.unlink();
        if (read.is_linked())
            waiting_.splice(waiting_.end(), readable_, read.place);
        else if (answer(read, outcome))
            forget(readable_, read);
        else
            put_by(read, outcome.status);
    }
    answering_ = false;
}

Task<void> SegmentReads::read_back() {
    while (!uncached_.empty()) {
        Read& read = uncached_.front();
        const std::size_t bytes = read.cursor.is_in_topic() ? std::max(read.limit, kLookupBytesMin) : kLookupsBytesMax;
        while (loading_bytes_ > 0 && loading_bytes_ + bytes > kLookupsBytesMax) co_await loaded_.wait();
        const auto drained = co_await outlet_.drained(kReadBelowQueued);
        if (!drained) break;
        if (!co_await outlet_.room_to_prepare() || gate_.closed()) break;
        // room_to_prepare() grants room for one read, so the reservation cannot wait for the task.
        auto reserved = std::make_unique<transport::SendReservation>(shared_.connections, read.limit);
        loading_.splice(loading_.end(), uncached_, read.place);
        loading_bytes_ += bytes;
        gate_.spawn(shared_.runtime.executor, [this, &read, bytes, reserved = std::move(reserved)]() -> Task<void> {
            co_await load(read);
            loading_bytes_ -= bytes;
            loaded_.notify_all();
        });
    }
    reading_back_ = false;
}

Task<void> SegmentReads::load(Read& read) {
    container::ReadOutcome outcome;
    if (read.cursor.is_in_topic()) {
        const topics::EventPosition position{read.cursor.offset()};
        outcome = co_await shared_.topic_reads.read_back(read.container, read.cursor.state(), position, read.limit,
                                                         read.form);
    } else {
        outcome = co_await read.container->read_back(read.cursor, read.limit);
    }
    if (outlet_.over()) co_return;
    if (!read.cursor.is_in_topic()) read.container->read_on(read.cursor, read.limit, outcome);
    if (answer(read, outcome)) co_return forget(loading_, read);
    readable_.splice(readable_.end(), loading_, read.place);
    answer_soon();
}

void SegmentReads::forget(std::list<Read>& reads, const Read& read) {
    reads.erase(read.place);
    count_.fetch_sub(1, std::memory_order_relaxed);
    --shared_.waiting_reads;
    shared_.metrics.waiting_reads.add(-1);
}

Task<bool> SegmentReads::wait_for_room() {
    Clock& clock = shared_.runtime.clock;
    const MonotonicTime limit = clock.now() + kRoomLimit;
    while (!have_room() && !stopped_) {
        if (clock.now() >= limit) {
            // The session is not reading from the connection, so it would not notice a dead peer.
            const Error reason{ErrorCode::kTimedOut, "the store is at its limit of reads that wait for events, and " +
                                                         outlet_.peer() + " has " + std::to_string(waiting_.size()) +
                                                         " of them; use fewer readers or segments, or more nodes"};
            replies_.tell([reason](SessionCalls& session) { session.shut(reason); });
            co_return false;
        }
        co_await stop_.wait_until(clock, clock.now() + kRoomCheckEvery);
    }
    co_return true;
}

void SegmentReads::stop() {
    stopped_ = true;
    stop_.notify_all();
}

void SegmentReads::clear() {
    for (std::list<Read>* const reads : {&waiting_, &readable_, &uncached_, &loading_}) {
        while (!reads->empty()) forget(*reads, reads->front());
    }
}

}  // namespace millrace::segmentstore
