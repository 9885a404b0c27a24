// SPDX-License-Identifier: Apache-2.0
//
// Calls that create, show and change the copy of a stream (docs/formats/copies.md). A mirror chooses the epochs and the
// ids of the segments, so these calls check everything that a scale would have computed.

#include <algorithm>
#include <map>
#include <set>

#include "common/model/copy.h"
#include "common/telemetry/log.h"
#include "controller/retention/tail.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/service/topic_copies.h"
#include "controller/store/cuts.h"
#include "controller/store/histories.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/transaction_store.h"
#include "proto/records/copy_calls.pb.h"

namespace millrace::controller::service {

namespace {

using records::CopyRequest;
using CopySegments = google::protobuf::RepeatedPtrField<records::CopySegment>;

constexpr Feature kFailoverHoldsRetention{7};

Error misfit_copy(const std::string& why) {
    return {ErrorCode::kInvalidArgument, "the source's history does not fit a stream: " + why};
}

Result<StreamName> copy_name(const CopyRequest& request) {
    MR_TRY_VOID(check_internal_name("scope", request.scope()));
    MR_TRY_VOID(check_internal_name("stream", request.stream()));
    return StreamName{request.scope(), request.stream()};
}

Result<stream::Segment> given_segment(const records::CopySegment& given) {
    const SegmentId id{given.id()};
    if (id.number() < 0 || id.number() >= stream::kMaxSegmentNumber || id.epoch().number() < 0 ||
        id.epoch().number() > stream::kMaxEpoch || given.offset() > kCopyStartMax) {
        return misfit_copy("segment " + std::to_string(id.value) + " is out of range");
    }
    return stream::Segment{id, {given.low(), given.high()}};
}

Result<stream::Epoch> given_epoch(const StreamName& name, std::int32_t number, const CopySegments& segments,
                                  std::int64_t now_ms) {
    const std::string which = "epoch " + std::to_string(number);
    if (number < 0 || number > stream::kMaxEpoch) return misfit_copy(which + " is out of range");
    if (std::cmp_greater(segments.size(), max_segments(name)))
        return misfit_copy(too_many(name, static_cast<std::size_t>(segments.size())));
    stream::Epoch epoch{StreamEpoch{number}, StreamEpoch{number}, now_ms, {}};
    std::set<std::int32_t> numbers;
    for (const records::CopySegment& given : segments) {
        MR_TRY(const stream::Segment segment, given_segment(given));
        if (segment.id.epoch() > epoch.epoch || !numbers.insert(segment.id.number()).second)
            return misfit_copy(which + " cannot have segment " + std::to_string(segment.id.value));
        epoch.segments.push_back(segment);
    }
    if (const auto tiles = stream::check_tiles(epoch.segments); !tiles)
        return misfit_copy(which + ": " + tiles.error().detail());
    return epoch;
}

Result<records::ConfigRecord> given_config(const CopyRequest& request) {
    pb::StreamConfig config;
    if (config.ParseFromString(request.config())) return to_config(config);
    return Error{ErrorCode::kInvalidArgument, "the mirror stream's configuration is not a StreamConfig"};
}

records::StreamCutRecord cut_record(const stream::Cut& cut) {
    records::StreamCutRecord record;
    for (const stream::CutEntry& entry : cut.entries()) {
        record.add_segments(entry.segment.id.value);
        record.add_offsets(entry.offset);
    }
    return record;
}

Result<void> note_source_head(StreamRecord& record, const stream::Epoch& first, const CopySegments& head) {
    const stream::Cut start = stream::Cut::before(first);
    if (first.epoch.number() > 0) *record.mutable_head() = cut_record(start);
    if (head.empty()) return ok();
    std::vector<stream::CutEntry> entries;
    for (const records::CopySegment& given : head) {
        MR_TRY(const stream::Segment segment, given_segment(given));
        entries.push_back({segment, given.offset()});
    }
    const Result<stream::Cut> cut = stream::Cut::of(std::move(entries));
    if (!cut) return misfit_copy(cut.error().detail());
    if (!cut->at_or_after(start)) return misfit_copy("its head lies before its oldest epoch");
    records::CopyRecord& copy = *record.mutable_copy();
    *copy.mutable_head() = cut_record(*cut);
    for (const stream::CutEntry& entry : cut->entries()) *copy.add_head_segments() = store::to_record(entry.segment);
    return ok();
}

bool has_reached_source_head(const StreamRecord& record) {
    const auto& ids = record.copy().head().segments();
    return record.state() == StreamRecord::ACTIVE && !ids.empty() &&
           std::cmp_less_equal(SegmentId{*ids.rbegin()}.epoch().number(), record.current().epoch());
}

// Returns false if the copy has the epoch already.
Result<bool> begin_given_scale(const StreamName& name, const store::StoredStream& was, const CopyRequest& request,
                               std::int64_t now_ms, StreamRecord& now) {
    if (request.epoch() <= was.current_epoch()) return false;
    if (now.state() == StreamRecord::SEALED)
        return Error{ErrorCode::kFailedPrecondition, "the mirror stream '" + name.to_string() + "' is sealed"};
    if (request.epoch() != was.current_epoch() + 1 || request.epoch() > was.last_epoch)
        return misfit_copy("the mirror stream cannot go on with epoch " + std::to_string(request.epoch()));
    const stream::Epoch current = store::to_epoch(now.current());
    stream::ScalePlan plan;
    MR_TRY(plan.next, given_epoch(name, request.epoch(), request.segments(), std::max(now_ms, current.created_ms + 1)));
    std::set<stream::Segment> leaving{current.segments.begin(), current.segments.end()};
    for (const stream::Segment& segment : plan.next.segments) {
        if (segment.id.epoch() == plan.next.epoch) {
            plan.created.push_back(segment);
        } else if (leaving.erase(segment) == 0) {
            return misfit_copy("the mirror stream's current epoch lacks segment " + std::to_string(segment.id.value));
        }
    }
    for (const stream::Segment& segment : leaving) plan.sealed.push_back(segment.id);
    store::begin_scale(now, plan);
    return true;
}

// Returns false if nothing is left to change. REQUIRES: the stream is a copy, and is not busy.
Result<bool> decide_for_copy(const StreamName& name, const store::StoredStream& was, const CopyRequest& request,
                             std::int64_t now_ms, StreamRecord& now) {
    const bool sealed = now.state() == StreamRecord::SEALED;
    if (request.change() == CopyRequest::FINISH) {
        if (sealed) {
            now.clear_copy();
        } else {
            now.set_state(StreamRecord::UPDATING);
            now.mutable_update()->set_new_policy(true);
            now.mutable_copy()->set_finishing(true);
        }
        return true;
    }
    if (now.has_topic() && request.change() == CopyRequest::NOTE) return note_in_copy(request, now);
    if (now.has_topic()) return Error{ErrorCode::kInvalidArgument, "'" + name.to_string() + "' is a topic"};
    if (request.change() == CopyRequest::ADVANCE) return begin_given_scale(name, was, request, now_ms, now);
    if (request.change() == CopyRequest::INHERIT) return store::inherit_histories(now, request.histories());
    if (request.change() == CopyRequest::SEAL) {
        if (sealed) return false;
        now.set_state(StreamRecord::SEALING);
        now.mutable_seal();
        return true;
    }
    if (request.change() != CopyRequest::CONFIGURE)
        return Error{ErrorCode::kInvalidArgument, "the change " + std::to_string(request.change()) + " is unknown"};
    MR_TRY(*now.mutable_config(), given_config(request));
    return now.config().SerializeAsString() != was.record.config().SerializeAsString();
}

// Writers can append only after the finish, so the copy has nothing but its source's events up to this tail.
Task<Result<void>> end_followed_histories(store::StreamStore& streams, segments::Segments& segments, Clock& clock,
                                          StreamName name, store::StoredStream was, StreamRecord& now) {
    if (!store::follows_source(was.record) || was.record.histories().empty()) co_return ok();
    const auto shared = std::make_shared<const store::StoredStream>(std::move(was));
    MR_CO_TRY(const retention::Tail tail,
              co_await retention::find_tail(streams, segments, clock, name, shared, std::nullopt));
    store::HistoryEnd end;
    for (int i = 0; i < tail.cut.segments_size(); ++i) end[SegmentId{tail.cut.segments(i)}] = tail.cut.offsets(i);
    store::leave_source(now, end);
    co_return ok();
}

// Returns false if a commit that was decided before the call is still not visible after a short time.
Task<Result<bool>> await_commits(store::StreamStore& streams, Clock& clock, StreamName name) {
    const Deadline deadline = Deadline::after(clock, std::chrono::seconds{1});
    store::TransactionStore transactions{streams};
    MR_CO_TRY(std::set<std::uint64_t> awaited, co_await transactions.pending_commits(name));
    while (!awaited.empty() && !deadline.passed(clock)) {
        co_await sleep_for(clock, std::chrono::milliseconds{50});
        MR_CO_TRY(const std::set<std::uint64_t> pending, co_await transactions.pending_commits(name));
        std::erase_if(awaited, [&pending](std::uint64_t number) { return !pending.contains(number); });
    }
    co_return awaited.empty();
}

// The hold comes before the record that ends the copy, so retention never sees the stream without it.
Task<Result<void>> hold_retention_of(store::StreamStore& streams, StreamRecord& now) {
    if (!store::has_retention(now) || !streams.allows(kFailoverHoldsRetention)) co_return ok();
    now.set_failed_over(true);
    co_return co_await streams.hold_failovers();
}

records::CopySegment& add_copy_segment(const records::SegmentRecord& segment, CopySegments& to) {
    records::CopySegment& added = *to.Add();
    added.set_id(store::to_segment(segment).id.value);
    added.set_low(segment.low());
    added.set_high(segment.high());
    return added;
}

Task<Result<records::Copy>> copy_reply(store::StreamStore& streams, StreamName name, store::StoredStream stored) {
    const auto shared = std::make_shared<const store::StoredStream>(std::move(stored));
    const StreamRecord& record = shared->record;
    records::Copy copy;
    copy.set_source(record.copied_from());
    copy.set_finished(!record.has_copy());
    copy.set_holds_retention(record.failed_over());
    copy.set_sealed(record.state() == StreamRecord::SEALED);
    copy.set_id(record.nonce());
    copy.set_epoch(shared->current_epoch());
    copy.set_topic(record.topic().name());
    for (const auto& segment : record.current().segments()) add_copy_segment(segment, *copy.mutable_segments());
    const records::CopyRecord& noted = record.copy();
    describe_notes(noted, copy);
    for (int i = 0; i < noted.head_segments_size(); ++i)
        add_copy_segment(noted.head_segments(i), *copy.mutable_head()).set_offset(noted.head().offsets(i));
    MR_CO_TRY(const auto origin, co_await streams.epoch_record(name, shared, 0));
    for (const auto& segment : origin->segments()) add_copy_segment(segment, *copy.mutable_origin());
    co_return copy;
}

}  // namespace

Task<Result<records::Copy>> Service::create_copy(CopyRequest request) {
    MR_CO_TRY(const StreamName name, copy_name(request));
    MR_CO_TRY_VOID(check_user_name("stream", name.stream));
    MR_CO_TRY(records::ConfigRecord config, given_config(request));
    StreamRecord record = new_stream(std::move(config), request.ticket());
    MR_CO_TRY_VOID(store::mark_as_copy(record, request.source()));
    MR_CO_TRY(const stream::Epoch origin, given_epoch(name, 0, request.origin(), record.created_ms()));
    MR_CO_TRY(const stream::Epoch first, given_epoch(name, request.epoch(), request.segments(), record.created_ms()));
    if (request.epoch() % store::kEpochsPerChunk != 0)
        co_return misfit_copy("it cannot begin at epoch " + std::to_string(request.epoch()));
    *record.mutable_current() = store::to_record(first, {});
    record.set_first_epoch(record.current().epoch());
    MR_CO_TRY_VOID(note_source_head(record, first, request.head()));

    std::optional<Error> last;
    for (int attempt = 0; attempt < kStreamAttempts; ++attempt) {
        const Result<void> created =
            co_await (request.dry_run() ? store_.check_is_free(name) : store_.create_copy(name, record, origin));
        if (created && request.dry_run()) co_return records::Copy{};
        if (created)
            MR_LOG_INFO("mirror stream is being created", {"stream", name.to_string()}, {"source", request.source()});
        if (created || created.error().is(ErrorCode::kAlreadyExists)) {
            Result<records::Copy> found = co_await describe_copy(request);
            if (found || !found.error().is(ErrorCode::kNotFound)) co_return found;
        } else if (created.error().is(ErrorCode::kNotFound) || !decide_again(created.error())) {
            co_return created.error();
        } else {
            last = created.error();
        }
    }
    co_return gave_up(name, last);
}

Task<Result<records::Copy>> Service::describe_copy(CopyRequest request) {
    MR_CO_TRY(const StreamName name, copy_name(request));
    bool is_settled = true;
    if (request.awaits_commits()) {
        MR_CO_TRY(is_settled, co_await await_commits(store_, runtime_.clock, name));
    }
    MR_CO_TRY(store::StoredStream stream, co_await store_.load(name));
    if (busy(stream.record)) {
        MR_CO_TRY_VOID(co_await engine_.settled(name, workflow_deadline()));
        MR_CO_TRY(stream, co_await store_.load(name));
    }
    std::vector<std::int64_t> reaches;
    if (!request.limits().empty()) {
        MR_CO_TRY(reaches, co_await find_reaches(segments_, name, stream.record, request, workflow_deadline()));
    }
    MR_CO_TRY(records::Copy copy, co_await copy_reply(store_, name, std::move(stream)));
    copy.set_has_pending_commits(!is_settled);
    copy.mutable_reaches()->Add(reaches.begin(), reaches.end());
    co_return copy;
}

Task<Result<records::Copy>> Service::change_copy(CopyRequest request) {
    MR_CO_TRY(const StreamName name, copy_name(request));
    const Deadline deadline = workflow_deadline();
    records::Copy reply;
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return stream.error();
        // A mirror names a topic by its id, which equals the nonce only until a recovery.
        const bool is_same_topic = stream->record.has_topic() && stream->record.topic().id() == request.id();
        if (stream->record.nonce() != request.id() && !is_same_topic)
            co_return Error{ErrorCode::kNotFound, "the mirror stream '" + name.to_string() + "' was deleted"};
        if (busy(stream->record)) co_return Decision::wait();
        StreamRecord now = stream->record;
        const bool reaches_head = !request.dry_run() && has_reached_source_head(now);
        bool changes = reaches_head || (now.has_copy() && !has_change_of(now, request));
        if (reaches_head) {
            const auto shared = std::make_shared<const store::StoredStream>(*stream);
            MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, now.head()));
            const Result<stream::Cut> wanted = co_await store::find_cut(store_, name, shared, now.copy().head());
            if (!wanted && !wanted.error().is(ErrorCode::kInvalidArgument)) co_return wanted.error();
            // A user may have truncated the copy further.
            if (wanted && wanted->at_or_after(head)) store::begin_truncation(now, now.copy().head());
            now.mutable_copy()->Clear();
        } else if (changes) {
            MR_CO_TRY(changes, decide_for_copy(name, *stream, request, now_ms(), now));
            if (request.change() == CopyRequest::FINISH && !request.dry_run()) {
                MR_CO_TRY_VOID(co_await settle_copied_ages(segments_, name, now, deadline));
                MR_CO_TRY_VOID(co_await end_followed_histories(store_, segments_, runtime_.clock, name, *stream, now));
                if (request.holds_retention()) MR_CO_TRY_VOID(co_await hold_retention_of(store_, now));
            }
        }
        if (!changes) {
            MR_CO_TRY(reply, co_await copy_reply(store_, name, *stream));
            co_return Decision::unchanged();
        }
        Decision next{.waits = busy(now), .repeats = true, .is_the_change = !reaches_head};
        next.record = std::move(now);
        if (next.waits) co_return next;
        next.intent = Intent::kAsItIs;
        // Two mirrors that note different ages must not undo each other in turns.
        next.on_stored = [&] { request.clear_ages(); };
        co_return next;
    };
    MR_CO_TRY_VOID(co_await change_stream(name, Once::resuming(request), deadline, decide));
    co_return reply;
}

}  // namespace millrace::controller::service
