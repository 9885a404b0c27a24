// SPDX-License-Identifier: Apache-2.0
#include "server/events/numbered_request.h"

#include <algorithm>
#include <map>

#include "client/streams/segment_questions.h"
#include "client/transaction/transaction_calls.h"
#include "client/writer/record_frames.h"
#include "common/model/void_number.h"
#include "common/runtime/at_once.h"
#include "common/wire/event.h"
#include "server/events/numbered_flow.h"
#include "server/events/writing.h"

namespace millrace::server::events {
namespace {

// The purposes of a writer's attributes.
constexpr char kMark = 'm';
constexpr char kClaim = 'c';
constexpr char kClaimHigh = 'h';
constexpr char kClaimLow = 'l';

// A mark has 34 bits of sequence, a zero, 12 bits of digest and 16 bits of epoch. The store subtracts the number of
// events from a mark, and the zero keeps that result above the previous mark. A claim has the same fields, but counts
// transactions instead of epochs.
constexpr int kSequenceShift = 29;
constexpr int kDigestShift = 16;
constexpr std::int64_t kDigestMask = 0xFFF;
constexpr std::int32_t kEpochsMax = 0xFFFF;
constexpr std::size_t kPartsAtOnce = 256;
static_assert(kHttpMarkMin == std::int64_t{1} << kSequenceShift);

std::int64_t sequence_in(std::int64_t mark) { return mark == kNoEventNumber ? 0 : mark >> kSequenceShift; }

SegmentId covering(const std::vector<client::SegmentRange>& segments, double key) {
    const auto is_below = [key](const client::SegmentRange& one) { return one.range.high <= key; };
    return std::partition_point(segments.begin(), segments.end() - 1, is_below)->id;
}

class Attempt {
public:
    Attempt(client::ClientCore& client, const NumberedRequest& request, const Batch& batch, const Layout& layout,
            bool again)
        : client_{client}, request_{request}, batch_{batch}, layout_{layout}, again_{again} {}

    Task<Result<Verdict>> run() {
        using enum Verdict::Kind;
        if (layout_.epoch < request_.writer.epoch) co_return foreign();
        NumberedFlow home = flow_to(homes_.front());
        MR_CO_TRY(std::int64_t mark, co_await home.set_up(again_));
        MR_CO_TRY(mark, co_await last_complete(mark));
        const std::int64_t next = sequence_in(mark) + 1;
        if (request_.sequence < next) co_return Verdict{is_of_other_events(mark) ? kReused : kDuplicate, next};
        if (request_.sequence > next) {
            // A successor may have a later mark.
            MR_CO_TRY(const auto info, co_await questions_.info(request_.stream, homes_.front()));
            if (info.is_sealed && !layout_.sealed) co_return Error{ErrorCode::kSealed, "the stream is scaling"};
            co_return Verdict{kGap, next};
        }
        // The events of one key go into one append, which is atomic by itself.
        if (request_.atomic && !batch_.has_one_key()) {
            MR_CO_TRY_VOID(co_await store_in_transaction());
        } else {
            MR_CO_TRY_VOID(co_await store_other_parts());
        }
        if (reused_) co_return Verdict{kReused, next};
        // The mark in the home segment comes last, because it declares the request complete.
        const Part& own = parts_[homes_.front()];
        if (!layout_.sealed || !own.empty()) MR_CO_TRY_VOID(co_await append(home, homes_.front(), own));
        co_return Verdict{kStored, next + 1};
    }

private:
    using Part = std::vector<const Batch::Event*>;

    Error undecidable(const std::string& why) const {
        return {ErrorCode::kFailedPrecondition, "cannot decide whether sequence " + std::to_string(request_.sequence) +
                                                    " is stored already: " + why + ". Continue with a new writer id"};
    }
    Error truncated() const { return undecidable("a truncation has removed a segment that had this writer's numbers"); }
    Error recovered() const { return undecidable("a recovery of the cluster may have lost events of this writer"); }
    Error foreign() const {
        if (!again_) return {ErrorCode::kUnavailable, "the cached segments are older than the writer id"};
        return undecidable("the writer id belongs to a deleted stream, or the server was restored from an older copy");
    }

    bool is_of_other_events(std::int64_t mark) const {
        return sequence_in(mark) == request_.sequence && ((mark >> kDigestShift ^ request_.digest) & kDigestMask) != 0;
    }

    // The bits of a mark or a claim that name the request.
    std::int64_t stamp() const {
        return request_.sequence << kSequenceShift | (request_.digest & kDigestMask) << kDigestShift;
    }

    // Whether the segment with this mark has stored its part of the request.
    bool has_part(std::int64_t mark) {
        if (is_of_other_events(mark)) reused_ = true;
        return sequence_in(mark) >= request_.sequence;
    }

    // Other streams may hold this writer's numbers from an older version. A topic's hash never changes.
    WriterId id_for(SegmentId segment, char purpose) const {
        const WriterId id = request_.writer.attribute(segment, purpose);
        return layout_.keys && layout_.keys->has_kafka_hash() ? with_hash_tag(id) : id;
    }

    NumberedFlow flow_to(SegmentId segment) {
        return {client_, request_.stream, segment, id_for(segment, kMark), request_.ends_at};
    }

    Task<Result<std::int64_t>> attribute(SegmentId segment, char purpose) {
        const AttributeId id{id_for(segment, purpose).bytes};
        auto value = co_await questions_.attribute(request_.stream, segment, id);
        if (value || !value.error().is(ErrorCode::kNotFound)) co_return value;
        if (!again_) co_return Error{ErrorCode::kUnavailable, value.error().detail()};
        co_return truncated();
    }

    // Returns the segment that had `key` before `segment`.
    Task<Result<SegmentId>> predecessor(SegmentId segment, double key) {
        const StreamEpoch epoch{segment.epoch().number() - 1};
        const Permits::Permit turn = co_await asking_.take();
        if (!epochs_.contains(epoch)) {
            auto segments = co_await client_.controller.epoch_segments(request_.stream, epoch);
            if (!segments && !segments.error().is(ErrorCode::kNotFound)) co_return segments.error();
            if (!segments || segments->empty()) co_return truncated();
            epochs_[epoch] = std::move(*segments);
        }
        const SegmentId found = covering(epochs_.at(epoch), key);
        // The controller answers with a later epoch if it has dropped this one.
        if (found.epoch() > epoch) co_return truncated();
        co_return found;
    }

    // Goes back from the home segment, which has `mark`, to the first one that has a mark. Sets since_.
    Task<Result<std::int64_t>> last_complete(std::int64_t mark) {
        const WriterTicket& writer = request_.writer;
        while (mark == kNoEventNumber && homes_.back().epoch() > writer.epoch) {
            MR_CO_TRY(const SegmentId earlier, co_await predecessor(homes_.back(), writer.key()));
            homes_.push_back(earlier);
            MR_CO_TRY(mark, co_await attribute(earlier, kMark));
        }
        if (mark == kVoidEventNumber) co_return recovered();
        if (mark != kNoEventNumber) {
            const std::int64_t epoch = homes_.back().epoch().number() + (mark & kEpochsMax);
            since_ = StreamEpoch{static_cast<std::int32_t>(std::min<std::int64_t>(epoch, INT32_MAX))};
        } else if (homes_.back() != writer.home) {
            co_return foreign();
        }
        co_return mark;
    }

    // Whether `segment`, or one that had `key` before it, has stored its part. No attempt of this request has reached
    // a segment that was sealed before the epoch since_.
    Task<Result<bool>> was_stored(SegmentId segment, double key) {
        while (true) {
            if (!marks_.contains(segment)) {
                MR_CO_TRY(const std::int64_t mark, co_await attribute(segment, kMark));
                marks_[segment] = mark;
            }
            if (marks_.at(segment) == kVoidEventNumber) co_return recovered();
            if (has_part(marks_.at(segment))) co_return true;
            if (segment.epoch() <= since_) co_return false;
            MR_CO_TRY(segment, co_await predecessor(segment, key));
        }
    }

    Task<Result<void>> drop_stored(SegmentId segment) {
        if (segment.epoch() <= since_) co_return ok();
        Part missing;
        std::optional<double> key;
        bool stored = false;
        for (const Batch::Event* const event : parts_.at(segment)) {
            if (std::exchange(key, event->key) != event->key) {
                MR_CO_TRY(stored, co_await was_stored(segment, layout_.position_of(batch_, *event)));
            }
            if (!stored) missing.push_back(event);
        }
        parts_.at(segment) = std::move(missing);
        co_return ok();
    }

    // With Kafka's hash, new partitions move the keys. A mark from before does not say which events it stands for.
    Task<Result<void>> check_older_partitions() {
        if (!layout_.keys || !layout_.keys->has_kafka_hash()) co_return ok();
        for (StreamEpoch epoch = since_; epoch < layout_.keys->epoch; epoch = next(epoch)) {
            const auto segments = co_await client_.controller.epoch_segments(request_.stream, epoch);
            if (!segments) co_return segments.error().is(ErrorCode::kNotFound) ? truncated() : segments.error();
            const auto check = [&](std::size_t i) -> Task<Result<void>> {
                const SegmentId segment = (*segments)[i].id;
                if (marks_.contains(segment)) co_return ok();
                MR_CO_TRY(const std::int64_t mark, co_await attribute(segment, kMark));
                marks_[segment] = mark;
                if (mark == kVoidEventNumber) co_return recovered();
                co_return has_part(mark) ? undecidable("the topic has gained partitions in the middle of it") : ok();
            };
            MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, segments->size(), check, kPartsAtOnce));
        }
        co_return ok();
    }

    Task<Result<void>> store_other_parts() {
        MR_CO_TRY_VOID(co_await check_older_partitions());
        for (const Batch::Event& event : batch_.events)
            parts_[layout_.segment_of(layout_.position_of(batch_, event))].push_back(&event);
        std::vector<SegmentId> segments;
        for (const auto& [segment, part] : parts_) segments.push_back(segment);
        // Decide all parts first, so that a refused request stores nothing.
        const auto decide = [this](SegmentId segment) { return drop_stored(segment); };
        MR_CO_TRY_VOID(co_await for_each_at_once(segments, decide, kPartsAtOnce));
        std::erase_if(segments, [this](SegmentId one) { return one == homes_.front() || parts_.at(one).empty(); });
        const auto store = [this](SegmentId segment) -> Task<Result<void>> {
            NumberedFlow flow = flow_to(segment);
            MR_CO_TRY(const std::int64_t mark, co_await flow.set_up(again_));
            if (mark == kVoidEventNumber) co_return recovered();
            if (has_part(mark) || reused_) co_return ok();
            co_return co_await append(flow, segment, parts_.at(segment));
        };
        co_return co_await for_each_at_once(segments, store, kPartsAtOnce);
    }

    Result<ByteBuffer> frames_of(const Part& part) const {
        std::size_t bytes = 0;
        for (const Batch::Event* const event : part) bytes += wire::kEventHeaderBytes + event->size;
        ByteBuffer framed;
        framed.reserve(bytes);
        const WallTime now = client_.runtime.clock.wall_now();
        for (const Batch::Event* const event : part) {
            const EventRecord record = layout_.keys ? batch_.record(*event) : EventRecord{.value = ""};
            MR_TRY(const bool is_whole, client::is_stored_whole(record));
            if (is_whole)
                client::put_record_head(record, now, framed);
            else
                framed.append(wire::event_header(event->size));
            framed.append(as_bytes(batch_.payload(*event)));
            // The stream has become a topic since the route checked the size.
            if (framed.size() > Batch::kFramedBytesMax)
                return Error{ErrorCode::kTooLarge, "the events exceed 15 MiB with their keys; send smaller batches"};
        }
        return framed;
    }

    Task<Result<void>> append(NumberedFlow& flow, SegmentId segment, const Part& part) {
        MR_CO_TRY(ByteBuffer framed, frames_of(part));
        // An epoch that is too low only makes the next request look at more segments.
        const std::int32_t epochs = std::max(since_, layout_.epoch).number() - segment.epoch().number();
        const std::int64_t mark = stamp() | std::min(epochs, kEpochsMax);
        const auto events = static_cast<std::int32_t>(std::max<std::size_t>(1, part.size()));
        co_return co_await flow.append(mark, events, Bytes{std::move(framed)});
    }

    // A transaction bypasses the marks. So a claim in the home segment names the one transaction that may commit.
    Task<Result<void>> store_in_transaction() {
        MR_CO_TRY(const std::int64_t present, co_await attribute(homes_.front(), kClaim));
        std::int64_t claim = present;
        std::size_t at = 0;
        while (claim == wire::kNoAttributeValue && at + 1 < homes_.size()) {
            MR_CO_TRY(claim, co_await attribute(homes_[++at], kClaim));
        }
        if (claim == kVoidEventNumber) co_return recovered();
        if (sequence_in(claim) > request_.sequence) co_return overtaken();
        if (sequence_in(claim) == request_.sequence) {
            MR_CO_TRY(const bool committed, co_await finish_claimed(homes_[at], claim));
            if (committed) {
                reused_ = is_of_other_events(claim);
                co_return ok();
            }
        }
        const std::int64_t earlier = sequence_in(claim) == request_.sequence ? (claim & kEpochsMax) + 1 : 0;
        MR_CO_TRY(const TransactionId id, co_await prepare_batch(client_, request_.stream, batch_, request_.ends_at));
        MR_CO_TRY_VOID(co_await replace_claim(present, stamp() | (earlier & kEpochsMax), id));
        MR_CO_TRY(const bool committed, co_await commit_batch(client_, request_.stream, id, request_.ends_at));
        if (committed) co_return ok();
        co_return Error{ErrorCode::kUnavailable, "transaction " + id.to_string() + " was aborted"};
    }

    static Error overtaken() { return {ErrorCode::kUnavailable, "another request of this writer is running"}; }

    Task<Result<bool>> finish_claimed(SegmentId segment, std::int64_t claim) {
        TransactionId id;
        MR_CO_TRY(id.high, co_await attribute(segment, kClaimHigh));
        MR_CO_TRY(id.low, co_await attribute(segment, kClaimLow));
        MR_CO_TRY(const std::int64_t still, co_await attribute(segment, kClaim));
        if (still != claim) co_return overtaken();
        auto committed = co_await commit_batch(client_, request_.stream, id, request_.ends_at);
        if (committed || !committed.error().is(ErrorCode::kNotFound)) co_return committed;
        co_return undecidable("the controller has forgotten the transaction of an earlier attempt");
    }

    // Only a merge changes several attributes at once, so this merges an empty segment.
    Task<Result<void>> replace_claim(std::int64_t present, std::int64_t claim, TransactionId id) {
        constexpr std::int8_t kReplace = 1;
        constexpr std::int8_t kReplaceIfEqual = 4;
        const SegmentId home = homes_.front();
        const std::string name = segment_name(request_.stream, home);
        const auto named = [&](char purpose) { return AttributeId{id_for(home, purpose).bytes}; };
        client::Retry retry = client_.segment_retry(true);
        retry.trying();
        const auto call = [&](std::function<wire::Message(wire::RequestId)> make) {
            return client_.pool.call(request_.stream, home, std::move(make), retry, client_.timeouts.retry,
                                     Permission::kReadUpdate);
        };
        WriterId creator;
        client_.runtime.random.fill(creator.bytes);
        const auto create = [&](wire::RequestId n) { return wire::CreateTransientSegment{n, creator, name, ""}; };
        MR_CO_TRY(wire::Message reply, co_await call(create));
        if (const auto* const created = std::get_if<wire::SegmentCreated>(&reply)) {
            const std::string source = created->segment;
            const std::vector<wire::AttributeUpdate> updates{{named(kClaim), kReplaceIfEqual, claim, present},
                                                             {named(kClaimHigh), kReplace, id.high, 0},
                                                             {named(kClaimLow), kReplace, id.low, 0}};
            const auto merge = [&](wire::RequestId n) { return wire::MergeSegments{n, name, source, "", updates}; };
            MR_CO_TRY(reply, co_await call(merge));
            if (std::holds_alternative<wire::SegmentsMerged>(reply)) co_return ok();
        }
        client::TransactionCalls calls{client_.controller, request_.stream};
        (void)co_await calls.abort(id);
        co_return Error{ErrorCode::kUnavailable, "the store did not record the transaction: " + wire::describe(reply)};
    }

    client::ClientCore& client_;
    const NumberedRequest& request_;
    const Batch& batch_;
    const Layout& layout_;
    const bool again_;
    client::SegmentQuestions questions_{client_};
    // The segments that have had the writer's key, the current one first.
    std::vector<SegmentId> homes_{layout_.segment_of(request_.writer.key())};
    StreamEpoch since_ = request_.writer.epoch;  // had begun before the previous request was complete
    std::map<SegmentId, Part> parts_;
    std::map<SegmentId, std::int64_t> marks_;
    std::map<StreamEpoch, std::vector<client::SegmentRange>> epochs_;
    Permits asking_{1};
    bool reused_ = false;
};

}  // namespace

SegmentId Layout::segment_of(double key) const { return covering(segments, key); }

double Layout::position_of(const Batch& batch, const Batch::Event& event) const {
    const auto key = keys && keys->has_kafka_hash() ? batch.key_of(event) : std::nullopt;
    return key ? keys->position_of(as_bytes(*key)) : event.key;
}

Task<Result<Verdict>> try_numbered(client::ClientCore& client, const NumberedRequest& request, const Batch& batch,
                                   const Layout& layout, bool again) {
    if (!layout.keys && batch.needs_topic()) co_return client::no_topic_error(request.stream);
    Attempt attempt{client, request, batch, layout, again};
    co_return co_await attempt.run();
}

}  // namespace millrace::server::events
