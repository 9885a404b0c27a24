// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/keeper.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <utility>

#include "common/metadata/tree_rules.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "controller/retention/tail.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"

namespace millrace::controller::retention {

namespace {

using records::RetentionCutRecord;
using records::StreamRecord;
using stream::CutMark;
using stream::RetentionPolicy;

// Each segment of a cut takes two varints: at most 9 bytes for the id, and 8 for an offset below 64 PiB.
static_assert(kCutSegmentsMax * (9 + 8) + kCutsMax * 96 <= metadata::kMaxValueBytes);

// An idle stream whose old events could not be read is visited again after this time.
constexpr std::int64_t kRetryObstacleMs = 10 * 60 * 1000;

CutMark mark_of(const AgeClock& clock, const RetentionCutRecord& cut) {
    return {.time_ms = clock.time_ms(cut), .bytes = cut.bytes()};
}

std::vector<CutMark> marks_of(const AgeClock& clock, const std::vector<RetentionCutRecord>& cuts) {
    std::vector<CutMark> marks;
    for (const RetentionCutRecord& cut : cuts) marks.push_back(mark_of(clock, cut));
    return marks;
}

bool same_place(const records::StreamCutRecord& a, const records::StreamCutRecord& b) {
    return std::equal(a.segments().begin(), a.segments().end(), b.segments().begin(), b.segments().end()) &&
           std::equal(a.offsets().begin(), a.offsets().end(), b.offsets().begin(), b.offsets().end());
}

// An end takes half as much room as a segment.
std::size_t weight_of(const RetentionCutRecord& cut) {
    return static_cast<std::size_t>(cut.cut().segments_size()) + static_cast<std::size_t>(cut.ends_size() + 1) / 2;
}

// Whether the cut has an end beyond this offset of a partition.
bool ends_beyond(const RetentionCutRecord& cut, const PartitionCuts& topic,
                 std::int64_t PartitionCuts::Partition::* offset) {
    const auto is_within = [offset](std::int64_t end, const auto& partition) { return end <= partition.*offset; };
    return std::ranges::mismatch(cut.ends(), topic.partitions(), is_within).in1 != cut.ends().end();
}

std::int64_t age_of(const RetentionPolicy& policy) { return policy.least > 0 ? policy.least : policy.most; }

void thin_out(const AgeClock& clock, const RetentionPolicy& policy, std::vector<RetentionCutRecord>& cuts,
              const std::vector<records::SubscriberCutRecord>& readers) {
    std::size_t segments = 0;
    for (const auto& reader : readers) segments += static_cast<std::size_t>(reader.cut().segments_size());
    for (const RetentionCutRecord& cut : cuts) segments += weight_of(cut);
    while (cuts.size() > 2 && (cuts.size() > kCutsMax || segments > kCutSegmentsMax)) {
        const auto missed =
            cuts.begin() + static_cast<std::ptrdiff_t>(stream::least_missed(policy, marks_of(clock, cuts)));
        segments -= weight_of(*missed);
        cuts.erase(missed);
    }
}

// Restamps cuts whose time lies in the future. Returns whether there were any.
bool bring_back_from_future(const AgeClock& clock, std::vector<RetentionCutRecord>& cuts) {
    bool any = false;
    for (RetentionCutRecord& cut : cuts) {
        if (!clock.from_future(cut)) continue;
        clock.stamp(cut);
        any = true;
    }
    return any;
}

std::vector<Choice::Release> releases_of(const std::vector<store::Subscription>& subscriptions,
                                         const std::vector<records::SubscriberCutRecord>& readers) {
    std::vector<Choice::Release> releases;
    for (const store::Subscription& one : subscriptions) {
        const auto told = std::ranges::find_if(readers, [&](const auto& reader) { return one.by->said(reader); });
        releases.push_back({one.by->name, told == readers.end() ? one.from : told->cut()});
    }
    return releases;
}

// Whether the error means that the stream was changed or deleted meanwhile.
bool meant_another(const Error& error) {
    return error.is(ErrorCode::kVersionMismatch) || error.is(ErrorCode::kNotFound);
}

}  // namespace

Task<Result<Keeper::Visit>> Keeper::keep(StreamName name) {
    Result<store::StoredRetention> set = co_await store_.retention(name);
    if (!set) {
        if (set.error().is(ErrorCode::kNotFound)) co_return Visit{.has_policy = false};
        co_return std::move(set).error();
    }
    Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream) {
        if (stream.error().is(ErrorCode::kNotFound)) co_return Visit{.has_policy = false};
        co_return std::move(stream).error();
    }
    if (!store::has_retention(stream->record)) co_return Visit{.has_policy = false};
    if (stream->record.state() == StreamRecord::CREATING) co_return Visit{};
    MR_CO_TRY(const SharedSubscribers subscribers, co_await store_.subscribers());
    const metadata::Version version = stream->version;
    const auto shared = std::make_shared<const store::StoredStream>(std::move(*stream));
    Result<Visit> kept = co_await keep_listed(name, std::move(*set), shared, subscribers);
    if (kept || !kept.error().is(ErrorCode::kNotFound)) co_return kept;
    // Missing segments are not an error if the stream has changed or was deleted meanwhile.
    const Result<store::StoredStream> now = co_await store_.load(name);
    if (now ? now->version != version : now.error().is(ErrorCode::kNotFound)) co_return Visit{};
    co_return kept;
}

Task<Result<Keeper::Visit>> Keeper::keep_listed(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                                SharedSubscribers subscribers) {
    const RetentionPolicy policy = *store::retention_policy(stream->record.config());
    const std::optional<RetentionPolicy> size_limit = store::size_limit(stream->record);
    const std::uint64_t nonce = stream->record.nonce();
    Cuts cuts;
    std::vector<records::SubscriberCutRecord> readers;
    // After a race with a deletion, the cuts may belong to an earlier stream of this name.
    if (set.record.stream() == nonce) {
        cuts.assign(set.record.cuts().begin(), set.record.cuts().end());
        readers = store::present_readers(set.record, subscribers->of(name));
    }
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, stream, stream->record.head()));
    const auto start_over = [&]() -> Task<Result<Visit>> {
        // This happens after restoring a backup of a running server. Discard the cuts: a truncation beyond the tail
        // would never succeed, and the subscribers' positions there refer to lost data.
        MR_LOG_WARN("stream has become shorter, so its retention starts over", {"stream", name.to_string()});
        const Result<void> begun = co_await store_.update_retention(name, set, store::no_cuts(stream->record));
        if (!begun && !meant_another(begun.error())) co_return begun.error();
        co_return Visit{};
    };
    const bool by_time = policy.by == RetentionPolicy::By::kTime;
    const bool is_topic = stream->record.has_topic();
    PartitionCuts topic{store_, segments_, runtime_.clock, name, stream};
    RetentionCutRecord next;  // recorded if a new cut is due
    if (is_topic) {
        MR_CO_TRY_VOID(co_await topic.load());
        MR_CO_TRY_VOID(co_await topic.for_each([&topic](std::size_t index) { return topic.measure(index); }));
        if (!cuts.empty() && ends_beyond(cuts.back(), topic, &PartitionCuts::Partition::end))
            co_return co_await start_over();
    }
    bool needs_ends = is_topic && by_time;
    // A cut by position cannot take cleaned records, so an older limit needs offsets too while there may be any.
    if (needs_ends && !stream->record.topic().ages_by_offset() &&
        !store::partition_settings(stream->record.topic()).compacts)
        needs_ends = co_await topic.begins_with_cleaned();
    if (needs_ends) {
        for (const PartitionCuts::Partition& partition : topic.partitions()) next.add_ends(partition.end);
        next.set_limit_ms(age_of(policy));
        next.set_is_first(cuts.empty() || cuts.back().limit_ms() != next.limit_ms());
    }
    const auto is_behind = [&head](const stream::Cut& cut) { return !cut.at_or_after(head); };
    MR_CO_TRY(const std::size_t behind, co_await count_cuts(store_, name, stream, cuts, is_behind));
    // DeleteRecords moves the head in one partition, and the others must still age. So a topic keeps the cuts that its
    // head has passed only in part. Their sizes are wrong by now, so only their times count.
    Cuts crossed;
    if (is_topic && by_time) {
        crossed.assign(cuts.begin(), cuts.begin() + static_cast<std::ptrdiff_t>(behind));
        const auto is_passed = [&head](const stream::Cut& cut) { return head.at_or_after(cut); };
        MR_CO_TRY(const std::size_t passed, co_await count_cuts(store_, name, stream, crossed, is_passed));
        // Aborted and cleaned records have no positions, so the head may have passed a cut that they still need.
        const auto is_needed = [&](const RetentionCutRecord& cut) {
            return ends_beyond(cut, topic, &PartitionCuts::Partition::start);
        };
        crossed.erase(crossed.begin(),
                      std::find_if(crossed.begin(), crossed.begin() + static_cast<std::ptrdiff_t>(passed), is_needed));
    }
    cuts.erase(cuts.begin(), cuts.begin() + static_cast<std::ptrdiff_t>(behind));
    const bool corrected = bring_back_from_future(age_clock_, cuts);

    const std::optional<RetentionCutRecord> newest =
        cuts.empty() ? std::nullopt : std::optional<RetentionCutRecord>{cuts.back()};
    const std::optional<CutMark> newest_mark = newest ? std::optional{mark_of(age_clock_, *newest)} : std::nullopt;
    CutMark end{.time_ms = age_clock_.now_ms(), .bytes = newest ? newest->bytes() : 0};
    // A time policy needs the tail only when a new cut is due.
    bool recorded = false;
    records::StreamCutRecord tail_cut;
    const auto is_worth_a_cut = [&] {
        return next.is_first() || stream::worth_a_cut(policy, newest_mark, end) ||
               (size_limit && stream::worth_a_cut(*size_limit, newest_mark, end));
    };
    if (policy.by == RetentionPolicy::By::kSize || size_limit || is_worth_a_cut()) {
        MR_CO_TRY(Tail tail, co_await find_tail(store_, segments_, runtime_.clock, name, stream, newest));
        if (tail.lies_before_since) co_return co_await start_over();
        // Read the clock after the replies arrive, so that all counted bytes were written before this time.
        end = {.time_ms = age_clock_.now_ms(), .bytes = tail.bytes};
        // An idle stream keeps its newest cut, whose time shows how long it has been idle.
        tail_cut = tail.cut;
        const bool moved = !newest || !same_place(newest->cut(), tail.cut) || next.is_first() ||
                           !std::ranges::equal(newest->ends(), next.ends());
        if (moved && is_worth_a_cut()) {
            RetentionCutRecord& cut = cuts.emplace_back(next);
            age_clock_.stamp(cut);
            cut.set_bytes(end.bytes);
            *cut.mutable_cut() = std::move(tail.cut);
            thin_out(age_clock_, policy, cuts, readers);
            recorded = true;
        }
    }
    if (recorded || corrected || behind > crossed.size()) {
        Cuts all = crossed;
        // A new cut may count its bytes from 0 again, and those of a record must not fall.
        for (RetentionCutRecord& cut : all) cut.set_bytes(0);
        all.insert(all.end(), cuts.begin(), cuts.end());
        if (!crossed.empty()) thin_out(age_clock_, policy, all, readers);
        records::RetentionSetRecord now = store::no_cuts(stream->record);
        for (const RetentionCutRecord& cut : all) *now.add_cuts() = cut;
        for (const records::SubscriberCutRecord& reader : readers) *now.add_readers() = reader;
        const Result<void> updated = co_await store_.update_retention(name, std::move(set), std::move(now));
        if (!updated) {
            if (meant_another(updated.error())) co_return Visit{};
            co_return updated.error();
        }
        if (recorded) metrics_.cuts.add();
    }
    const std::vector<CutMark> marks = marks_of(age_clock_, cuts);
    CutFinder finder{store_, segments_, runtime_.clock, name, stream};
    const std::vector<CutMark> crossed_marks = marks_of(age_clock_, crossed);
    Visit visit{.due_ms = kNever, .nonce = nonce};
    if (by_time) {
        visit.due_ms = std::min(stream::next_bound_ms(policy, marks, end.time_ms).value_or(kNever),
                                stream::next_bound_ms(policy, crossed_marks, end.time_ms).value_or(kNever));
        // The stream may have events after its newest cut.
        const bool has_grown =
            (size_limit && end.bytes > marks.back().bytes) || !std::ranges::equal(cuts.back().ends(), next.ends());
        if ((tail_cut.segments().empty() || has_grown) && !MR_MUTANT("retention.forget_tail"))
            visit.due_ms = std::min(visit.due_ms, marks.back().time_ms + stream::spacing_of(policy));
    }
    Choice whole{store_, finder, old_bytes_, name, stream, policy, head, cuts, marks, end, tail_cut};
    if (is_topic) {
        crossed.insert(crossed.end(), cuts.begin(), cuts.end());
        co_return co_await keep_partitions(whole, topic, std::move(crossed),
                                           releases_of(subscribers->of(name), readers), subscribers->version, visit);
    }
    MR_CO_TRY(Choice::Outcome chosen, co_await whole.run(releases_of(subscribers->of(name), readers)));
    visit.kept_for = std::move(chosen.kept_for);
    visit.obstacle = finder.obstacle();
    if (visit.obstacle) visit.due_ms = std::min(visit.due_ms, end.time_ms + kRetryObstacleMs);
    if (!chosen.cut) co_return visit;
    records::StreamCutRecord cut;
    for (const stream::CutEntry& entry : chosen.cut->entries()) {
        cut.add_segments(entry.segment.id.value);
        cut.add_offsets(entry.offset);
    }
    MR_CO_TRY_VOID(co_await begin_truncation(name, stream, std::move(cut), subscribers->version));
    visit.due_ms = kNow;
    co_return visit;
}

Task<Result<Keeper::Visit>> Keeper::keep_partitions(const Choice& whole, PartitionCuts& partitions, Cuts cuts,
                                                    std::vector<Choice::Release> releases,
                                                    metadata::Version subscribers, Visit visit) {
    StreamRecord now = whole.stream->record;
    // A running scale may have segments that the record does not list yet.
    if (now.state() != StreamRecord::ACTIVE || now.intent_case() != StreamRecord::INTENT_NOT_SET)
        co_return Visit{.nonce = visit.nonce};
    const std::int64_t now_ms = whole.end.time_ms;
    std::vector<CutMark> marks = marks_of(age_clock_, cuts);
    TopicChoice choice{whole,
                       segments_,
                       runtime_.clock,
                       partitions,
                       {std::move(cuts), std::move(marks), age_clock_.wall_ms_at_age(age_of(whole.policy))}};
    MR_CO_TRY(TopicChoice::Outcome chosen, co_await choice.run(std::move(releases)));
    visit.kept_for = std::move(chosen.kept_for);
    visit.obstacle = chosen.obstacle ? chosen.obstacle : whole.finder.obstacle();
    if (chosen.ages_unseen) visit.due_ms = std::min(visit.due_ms, now_ms + stream::spacing_of(whole.policy));
    MR_CO_TRY_VOID(co_await partitions.plan(now));
    // No load report shows the end of a transaction.
    const auto is_open = [](const PartitionCuts::Partition& one) { return one.stable < one.end; };
    if (now.has_truncate() || visit.obstacle || std::ranges::any_of(partitions.partitions(), is_open))
        visit.due_ms = kNow;
    if (now.has_truncate())
        MR_CO_TRY_VOID(co_await store_truncation(whole.name, *whole.stream, std::move(now), subscribers));
    co_return visit;
}

Task<Result<void>> Keeper::begin_truncation(StreamName name, store::SharedStream seen, records::StreamCutRecord cut,
                                            metadata::Version subscribers) {
    // Reload the stream, which may have changed during the calls to the segment store.
    Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream) {
        if (stream.error().is(ErrorCode::kNotFound)) co_return ok();
        co_return std::move(stream).error();
    }
    const StreamRecord& record = stream->record;
    // Leave a changed or busy stream to the next period. In particular, once a policy update has been acknowledged, the
    // old policy must not start a truncation.
    const auto bounds_of = [](const StreamRecord& one) {
        return std::tuple{one.nonce(), store::retention_policy(one.config()), store::size_limit(one)};
    };
    if (!store::has_retention(record) || bounds_of(record) != bounds_of(seen->record)) co_return ok();
    if (record.state() != StreamRecord::ACTIVE || record.intent_case() != StreamRecord::INTENT_NOT_SET) co_return ok();
    if (same_place(record.head(), cut)) co_return ok();
    const auto shared = std::make_shared<const store::StoredStream>(*stream);
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, record.head()));
    MR_CO_TRY(const stream::Cut wanted, co_await store::accepted_cut(store_, name, shared, cut));
    if (!wanted.at_or_after(head)) co_return ok();

    StreamRecord now = record;
    store::begin_truncation(now, std::move(cut));
    co_return co_await store_truncation(std::move(name), std::move(*stream), std::move(now), subscribers);
}

Task<Result<void>> Keeper::store_truncation(StreamName name, store::StoredStream was, StreamRecord now,
                                            metadata::Version subscribers) {
    now.mutable_truncate()->set_by_policy(true);
    const Result<void> updated =
        co_await store_.begin_for_subscribers(name, std::move(was), std::move(now), subscribers);
    if (!updated) {
        if (meant_another(updated.error())) co_return ok();
        co_return updated;
    }
    engine_.kick(name);
    metrics_.truncations.add();
    MR_LOG_DEBUG("stream is being truncated by its policy", {"stream", name.to_string()});
    co_return ok();
}

}  // namespace millrace::controller::retention
