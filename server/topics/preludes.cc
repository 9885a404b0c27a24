// SPDX-License-Identifier: Apache-2.0
#include "server/topics/preludes.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/streams/segment_questions.h"
#include "common/base/binary.h"
#include "common/base/recent.h"
#include "common/kafka/batch_builder.h"
#include "common/model/store_attributes.h"
#include "common/runtime/crossing.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "common/wire/event.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"
#include "server/frontend/stored_times.h"
#include "server/topics/node_client.h"
#include "server/topics/shared.h"

namespace millrace::kafka::topic_service {
namespace {

constexpr auto kEventHead = static_cast<std::int64_t>(wire::kEventHeaderBytes);
constexpr std::size_t kWindowMin = 64 * 1024;
constexpr std::size_t kWindowMax = 1024 * 1024;
// A record exceeds its value by at most this much.
constexpr std::size_t kRecordExtraMax = 64;
// A Fetch begins no further step after the first time, and gives up after the second.
constexpr std::chrono::milliseconds kPreludeStepsFor{500};
constexpr std::chrono::seconds kPreludeFetchLimit{5};
// After so many questions, or so long, rough timestamps are good enough for one window.
constexpr int kExactQuestionsMax = 64;
constexpr std::chrono::milliseconds kExactTimesFor{100};
// A place takes up to 14 KB, most of which it shares with the consumer's other places.
constexpr std::size_t kPreludePlacesMax = 2048;
// This counts the readings whose callers have given up, too.
constexpr std::size_t kPreludeReadingsMax = 256;

struct Span {
    SegmentId segment;
    std::int64_t begin = 0;
    std::int64_t end = 0;
    std::int64_t offset = 0;  // of the byte at `begin`
    std::int64_t last_ms = 0;

    std::int64_t offset_of(std::int64_t position) const { return offset + (position - begin); }
};

// The work that a reading has done for the next one at an offset.
struct PreludePlace {
    std::shared_ptr<const std::vector<Span>> spans{};  // the next segments, without a gap
    SegmentId segment{-1};                             // the other members describe this one
    std::optional<std::int64_t> boundary{};            // an event begins here, at or before the offset
    server::StoredTimes times{};
};

bool is_gone(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kTruncated); }

}  // namespace

struct Preludes::State {
    std::optional<NodeClient> client;                                                      // made on first use
    Recent<std::pair<std::string, std::int64_t>, PreludePlace> places{kPreludePlacesMax};  // by partition and offset
    Gate gate;
};

class Preludes::Reading {
public:
    Reading(Shared& shared, State& state, Asked asked) : shared_{shared}, state_{state}, asked_{std::move(asked)} {}

    Task<Result<void>> run();

    // The caller sets these. Without `bytes_max`, the reading ends at the first event.
    std::optional<std::size_t> bytes_max;
    bool first_whole = true;
    std::int64_t from_ms = 0;
    Deadline steps_by = Deadline::never();

    std::optional<PreludeEvent> first;
    ByteBuffer batches;
    MemoryBudget::Grant grant;
    bool is_at_end() const { return offset_ >= partition_.first_offset; }

private:
    Task<Result<std::optional<Span>>> find_span();
    Task<Result<void>> step(Span span);
    Task<Result<void>> learn_times(std::int64_t from, std::int64_t to);
    Task<Result<void>> take_window(const Span& span, std::int64_t end);
    Task<bool> reserve(std::size_t window);
    void remember() { state_.places.put({partition_.name, offset_}, place_); }

    Shared& shared_;
    State& state_;
    const Asked asked_;
    const Topic::Partition& partition_ = asked_.topic->partitions[static_cast<std::size_t>(asked_.partition)];
    const StreamName& stream_ = asked_.topic->stream;
    Clock& clock_ = shared_.main.clock;
    std::int64_t offset_ = asked_.offset;  // the next event ends here or later
    PreludePlace place_;
    std::size_t window_ = 0;
    bool is_full_ = false;
};

Task<Result<void>> Preludes::Reading::run() {
    if (const auto* const known = state_.places.find(std::pair{partition_.name, offset_}); known && from_ms == 0)
        place_ = *known;
    if (!co_await reserve(std::clamp(bytes_max.value_or(0), kWindowMin, kWindowMax))) {
        if (bytes_max) co_return ok();
        co_return Error{ErrorCode::kUnavailable, "other consumers use the port's memory; try again"};
    }
    Result<void> done = ok();
    do {
        const Result<std::optional<Span>> span = co_await find_span();
        if (!span) {
            done = span.error();
        } else if (*span) {
            done = co_await step(**span);
            // The next step learns how far the truncation went.
            if (!done && is_gone(done.error())) done = ok();
        } else {
            offset_ = partition_.first_offset;
        }
    } while (done && !is_full_ && !is_at_end() && !steps_by.passed(clock_) && !state_.gate.closed());
    if (from_ms == 0) remember();
    if (!batches.empty()) co_return ok();  // the next Fetch meets the error again
    // The bytes in between are truncated, so a marker moves the consumer on.
    if (bytes_max && offset_ > asked_.offset && !MR_MUTANT("kafka.prelude_stalls_in_gap")) {
        append_gap_marker(batches, offset_);
        co_return ok();
    }
    co_return done;
}

// Holds memory for a window and its batch. Only the first part of a reply may wait for it, because it holds none.
Task<bool> Preludes::Reading::reserve(std::size_t window) {
    MemoryBudget& budget = shared_.read_back_memory;
    const std::size_t bytes = std::min(3 * window, budget.bytes_max());
    window_ = window;
    grant = {};
    if (first_whole)
        grant = co_await take_memory(budget, bytes, clock_, steps_by);
    else
        grant = budget.try_take(bytes, budget.bytes_max() / 4 * 3);
    co_return static_cast<bool>(grant);
}

Task<Result<std::optional<Span>>> Preludes::Reading::find_span() {
    const auto is_next = [this](const Span& one) { return one.offset_of(one.end) > offset_; };
    if (!place_.spans || std::ranges::none_of(*place_.spans, is_next)) {
        records::TopicRequest request;
        request.set_scope(stream_.scope);
        request.set_topic(asked_.topic->name);
        request.set_id(asked_.topic->id);
        request.mutable_prelude()->set_partition(asked_.partition);
        request.mutable_prelude()->set_offset(offset_);
        request.mutable_prelude()->set_from_ms(from_ms / 1000 * 1000);
        MR_CO_TRY(const auto listed, co_await shared_.control.call(proto::kListPreludeMethod, request,
                                                                   Deadline::after(clock_, Control::kReadLimit)));
        std::vector<Span> spans;
        for (const auto& one : listed.segments())
            spans.push_back({SegmentId{one.id()}, one.begin(), one.end(), one.offset(), one.last_ms()});
        place_.spans = std::make_shared<const std::vector<Span>>(std::move(spans));
    }
    const auto found = std::ranges::find_if(*place_.spans, is_next);
    co_return found == place_.spans->end() ? std::nullopt : std::optional{*found};
}

Task<Result<void>> Preludes::Reading::step(Span span) {
    client::SegmentQuestions questions{state_.client->core()};
    const Result<wire::StreamSegmentInfo> info = co_await questions.info(stream_, span.segment);
    if (!info && !is_gone(info.error())) co_return info.error();
    // A truncation raises the start, and a recovery may have lost the end.
    std::int64_t start = info ? std::max(span.begin, info->start_offset) : span.end;
    const std::int64_t end = info ? std::min(span.end, info->write_offset) : span.end;
    if (from_ms > 0 && start < end) {
        MR_CO_TRY(const auto later, co_await questions.attribute(stream_, span.segment, offset_at_attribute(from_ms)));
        start = std::max(start, later);
    }
    offset_ = std::max(offset_, span.offset_of(std::min(start, end)));
    if (offset_ >= span.offset_of(end)) {
        offset_ = span.offset_of(span.end);
        co_return ok();
    }
    const std::int64_t position = span.begin + (offset_ - span.offset);
    if (place_.segment != span.segment) place_ = {place_.spans, span.segment, {}, {span.last_ms, span.end}};
    if (!place_.boundary && position > start) {
        MR_CO_TRY_VOID(co_await learn_times(position, position + 1));
        place_.boundary = MR_MUTANT("kafka.prelude_trusts_offset") ? position : place_.times.before(position).position;
    }
    place_.boundary = std::max(place_.boundary.value_or(start), start);
    co_return co_await take_window(span, end);
}

Task<Result<void>> Preludes::Reading::learn_times(std::int64_t from, std::int64_t to) {
    client::SegmentQuestions questions{state_.client->core()};
    const Deadline exact_until = Deadline::after(clock_, kExactTimesFor);
    for (int asked = 0;; ++asked) {
        const auto second = place_.times.question(from, to, asked >= kExactQuestionsMax || exact_until.passed(clock_));
        if (!second) co_return ok();
        MR_CO_TRY(const std::int64_t position,
                  co_await questions.attribute(stream_, place_.segment, offset_at_attribute(*second * 1000)));
        place_.times.learn({*second, position});
        // The caller may give up on a slow storage, and its next Fetch then goes on from here.
        if (from_ms == 0 && steps_by.passed(clock_)) remember();
    }
}

// Reads from the boundary on, passes the events that end before the offset, and takes the others.
Task<Result<void>> Preludes::Reading::take_window(const Span& span, std::int64_t end) {
    std::int64_t& at = *place_.boundary;
    const std::int64_t begin = at;
    std::int64_t read_end = std::min(end, begin + static_cast<std::int64_t>(window_));
    client::SegmentQuestions questions{state_.client->core()};
    // The segment has only plain events, but only a read of records learns where an accepted loss ends.
    Result<ByteBuffer> read = co_await questions.records(stream_, span.segment, begin, read_end, window_);
    if (!read && questions.gap().from > begin) {
        read_end = questions.gap().from;
        read = co_await questions.records(stream_, span.segment, begin, read_end, window_);
    }
    if (!read && questions.gap().from == begin && questions.gap().to > begin) {
        at = std::min(questions.gap().to, end);
        offset_ = std::max(offset_, span.offset_of(at));
        co_return ok();
    }
    MR_CO_TRY(const ByteBuffer window, std::move(read));
    // The end of the event at the boundary. It is empty if the window lacks its head, and negative for other bytes.
    const auto event_end = [&]() -> std::optional<std::int64_t> {
        if (at + kEventHead > read_end) return at < end && read_end == end ? std::optional{-1} : std::nullopt;
        BigEndianReader in{window.view().subspan(static_cast<std::size_t>(at - begin))};
        const std::int32_t type = in.i32();
        const std::int32_t size = in.i32();
        return type == 0 && size >= 0 && size <= end - at - kEventHead ? at + kEventHead + size : -1;
    };
    std::optional<std::int64_t> next = event_end();
    for (; next > 0 && span.offset_of(*next) <= offset_; next = event_end()) at = *next;
    if (next > 0) MR_CO_TRY_VOID(co_await learn_times(at, bytes_max ? read_end : at + 1));

    std::optional<BatchBuilder> batch;
    std::int64_t base = 0;
    std::size_t needed = 0;
    for (; next > 0; next = event_end()) {
        const std::int64_t offset = span.offset_of(*next) - (MR_MUTANT("kafka.prelude_offset_of_next") ? 0 : 1);
        const std::int64_t timestamp_ms = place_.times.before(at).second * 1000;
        if (!first) first = {offset, timestamp_ms, span.segment, at};
        const auto size = static_cast<std::size_t>(*next - at - kEventHead);
        const bool is_omitted = size > topics::Partitions::kRecordBytesMax;
        const std::size_t grows = (is_omitted ? 0 : size) + kRecordExtraMax + (batch ? 0 : kBatchHeaderBytes);
        is_full_ = !bytes_max ||
                   (batches.size() + grows > std::min(*bytes_max, kWindowMax) && !(batches.empty() && first_whole));
        if (is_full_ || (batch && offset - base > INT32_MAX)) break;
        if (!is_omitted && *next > read_end) {
            needed = size + wire::kEventHeaderBytes;
            break;
        }
        if (!batch) batch.emplace(batches, BatchHeader{.base_offset = base = offset});
        Record record{static_cast<std::int32_t>(offset - base), timestamp_ms, std::nullopt, ByteView{}};
        ByteBuffer omitted;
        if (is_omitted) {
            MR_LOG_WARN("a Kafka consumer gets an event above 8 MiB without its key and value",
                        {"stream", stream_.to_string()}, {"bytes", size});
            append_header(omitted, topics::Partitions::kOmittedHeader, as_bytes(std::to_string(size)));
            record.headers = {1, omitted.view()};
        } else {
            record.value = window.view().subspan(static_cast<std::size_t>(at - begin + kEventHead), size);
        }
        batch->add(record);
        at = *next;
        offset_ = span.offset_of(at);
    }
    if (batch) batch->finish();
    // Another window would be read mostly in vain.
    is_full_ = is_full_ || (batch && 2 * batches.size() >= std::min(*bytes_max, kWindowMax));
    place_.times.forget_before(at);
    if (!bytes_max && first) state_.places.put({partition_.name, first->offset}, {{}, span.segment, at, place_.times});
    // Only a reply's first event can be larger than the window.
    if (needed > window_) {
        if (batches.empty())
            is_full_ = !co_await reserve(needed);
        else
            is_full_ = true;
    }
    if (next != -1) co_return ok();
    if (end < span.end) {
        offset_ = span.offset_of(span.end);
        co_return ok();
    }
    co_return Error{ErrorCode::kCorrupt, "no event begins at position " + std::to_string(at) + " of segment " +
                                             segment_name(stream_, span.segment) + ". Go on at offset " +
                                             std::to_string(span.offset_of(span.end))};
}

Failure prelude_failure(const Error& error) {
    if (error.is(ErrorCode::kNotFound)) return {Code::kUnknownTopicOrPartition, error.detail()};
    return {error.is(ErrorCode::kCorrupt) ? Code::kCorruptMessage : Code::kKafkaStorageError, error.detail()};
}

Preludes::Preludes(Shared& shared) : shared_{shared}, state_{std::make_unique<State>()} {}
Preludes::~Preludes() = default;

// A question to a store cannot be cancelled, so the reading goes on by itself if the caller gives up.
Task<Result<void>> Preludes::run(std::shared_ptr<Reading> reading, Deadline deadline) {
    co_return co_await on(shared_.main.executor, [&]() -> Task<Result<void>> {
        if (state_->gate.closed() || state_->gate.inside() >= kPreludeReadingsMax)
            co_return Error{ErrorCode::kUnavailable, "too many reads of older segments are under way; try again"};
        if (!state_->client) state_->client.emplace(shared_.main, shared_.options, shared_.control);
        const auto done = std::make_shared<OneShot<Result<void>>>();
        state_->gate.spawn(shared_.main.executor,
                           [reading, done]() -> Task<void> { done->set(co_await reading->run()); });
        std::optional<Result<void>> result = co_await done->wait_until(shared_.main.clock, deadline.when());
        co_return result ? std::move(*result) : Error{ErrorCode::kTimedOut, "an older segment's store is slow"};
    });
}

Task<Result<PreludeBatches>> Preludes::fetch(Asked asked, std::size_t bytes_max, bool first_whole) {
    const auto reading = std::make_shared<Reading>(shared_, *state_, std::move(asked));
    reading->bytes_max = bytes_max;
    reading->first_whole = first_whole;
    reading->steps_by = Deadline::after(shared_.main.clock, kPreludeStepsFor);
    MR_CO_TRY_VOID(co_await run(reading, Deadline::after(shared_.main.clock, kPreludeFetchLimit)));
    if (reading->batches.empty()) co_return PreludeBatches{};
    MemoryBudget::Grant exact = shared_.read_back_memory.try_take(reading->batches.size());
    co_return PreludeBatches{Bytes{std::move(reading->batches)}, exact ? std::move(exact) : std::move(reading->grant)};
}

Task<Result<std::optional<PreludeEvent>>> Preludes::find(Asked asked, std::int64_t from_ms, Deadline deadline) {
    const auto reading = std::make_shared<Reading>(shared_, *state_, std::move(asked));
    reading->from_ms = from_ms;
    reading->steps_by = deadline;
    MR_CO_TRY_VOID(co_await run(reading, deadline));
    if (reading->first || reading->is_at_end()) co_return reading->first;
    co_return Error{ErrorCode::kTimedOut, "the search in the older segments needs more time; try again"};
}

Task<Result<void>> Preludes::find_time(TopicHandle topic, std::int32_t partition, std::int64_t time_ms,
                                       topics::Found& found, Deadline deadline) {
    const std::int64_t start = topic->partitions[static_cast<std::size_t>(partition)].start(found.start_offset);
    if (start == found.start_offset) co_return ok();
    MR_CO_TRY(const auto event, co_await find({std::move(topic), partition, start}, time_ms, deadline));
    if (!event) co_return ok();
    found.offset = event->offset;
    found.timestamp_ms = event->timestamp_ms;
    co_return ok();
}

Task<void> Preludes::close() {
    state_->gate.shut();
    // This ends the questions to a store that does not answer.
    if (state_->client) co_await state_->client->core().pool.close();
    co_await state_->gate.close();
    if (state_->client) co_await state_->client->core().close();
}

}  // namespace millrace::kafka::topic_service
