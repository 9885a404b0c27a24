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
#include "controller/store/topic_limits.h"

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

// An end takes half as much room as a segment.
std::size_t weight_of(const RetentionCutRecord& cut) {
    return static_cast<std::size_t>(cut.cut().segments_size()) + static_cast<std::size_t>(cut.ends_size() + 1) / 2;
}

void thin_out(const AgeClock& clock, const RetentionPolicy& policy, std::vector<RetentionCutRecord>& cuts,
              const records::RetentionSetRecord& set) {
    std::size_t segments = 0;
    for (const auto& reader : set.readers()) segments += static_cast<std::size_t>(reader.cut().segments_size());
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
                                         const records::RetentionSetRecord& set) {
    const auto& readers = set.readers();
    std::vector<Choice::Release> releases;
    for (const store::Subscription& one : subscriptions) {
        const auto told = std::ranges::find_if(readers, [&](const auto& reader) { return one.by->said(reader); });
        releases.push_back({one.by->name, told == readers.end() ? one.from : told->cut()});
    }
    return releases;
}

// A topic's ages as a policy whose `least` is the lower one. That one spaces the recorded cuts.
std::optional<RetentionPolicy> ages_of(const TopicLimits& limits) {
    if (!limits.age_ms && !limits.max_age_ms) return std::nullopt;
    const std::int64_t lower = std::min(limits.age_ms.value_or(INT64_MAX), limits.max_age_ms.value_or(INT64_MAX));
    const std::int64_t higher = std::max(limits.age_ms.value_or(0), limits.max_age_ms.value_or(0));
    return RetentionPolicy{.least = std::max<std::int64_t>(lower, 1), .most = higher > lower ? higher : 0};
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
    if (stream->record.failed_over()) {
        MR_CO_TRY(const bool is_held, co_await store_.holds_failovers());
        if (is_held) co_return Visit{.is_spared = true};
    }
    MR_CO_TRY(const SharedSubscribers subscribers, co_await store_.subscribers());
    const metadata::Version version = stream->version;
    const auto shared = std::make_shared<const store::StoredStream>(std::move(*stream));
    // After a race with a deletion, the cuts may belong to an earlier stream of this name.
    if (set->record.stream() != shared->record.nonce()) set->record = store::no_cuts(shared->record);
    const auto readers = store::present_readers(set->record, subscribers->of(name));
    set->record.mutable_readers()->Assign(readers.begin(), readers.end());
    const auto keep_one = shared->record.has_topic() ? &Keeper::keep_topic : &Keeper::keep_stream;
    Result<Visit> kept = co_await (this->*keep_one)(name, std::move(*set), shared, subscribers);
    if (kept || !kept.error().is(ErrorCode::kNotFound)) co_return kept;
    // Missing segments are not an error if the stream has changed or was deleted meanwhile.
    const Result<store::StoredStream> now = co_await store_.load(name);
    if (now ? now->version != version : now.error().is(ErrorCode::kNotFound)) co_return Visit{};
    co_return kept;
}

// This happens after restoring a backup of a running server. Discard the cuts: a truncation beyond the tail would never
// succeed, and the subscribers' positions there refer to lost data.
Task<Result<Keeper::Visit>> Keeper::start_over(StreamName name, store::StoredRetention set) {
    MR_LOG_WARN("stream has become shorter, so its retention starts over", {"stream", name.to_string()});
    set.record.clear_readers();
    MR_CO_TRY_VOID(co_await store_cuts(std::move(name), std::move(set), {}));
    co_return Visit{};
}

Task<Result<bool>> Keeper::store_cuts(StreamName name, store::StoredRetention set, Cuts cuts) {
    records::RetentionSetRecord now = set.record;
    now.mutable_cuts()->Assign(cuts.begin(), cuts.end());
    const Result<void> updated = co_await store_.update_retention(std::move(name), std::move(set), std::move(now));
    if (!updated && !meant_another(updated.error())) co_return updated.error();
    co_return updated.ok();
}

Task<Result<Keeper::Visit>> Keeper::keep_stream(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                                SharedSubscribers subscribers) {
    const RetentionPolicy policy = *store::retention_policy(stream->record.config());
    const bool by_time = policy.by == RetentionPolicy::By::kTime;
    Cuts cuts{set.record.cuts().begin(), set.record.cuts().end()};
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, stream, stream->record.head()));
    const auto is_behind = [&head](const stream::Cut& cut) { return !cut.at_or_after(head); };
    MR_CO_TRY(const std::size_t behind, co_await count_cuts(store_, name, stream, cuts, is_behind));
    cuts.erase(cuts.begin(), cuts.begin() + static_cast<std::ptrdiff_t>(behind));
    const bool corrected = bring_back_from_future(age_clock_, cuts);

    const std::optional<RetentionCutRecord> newest =
        cuts.empty() ? std::nullopt : std::optional<RetentionCutRecord>{cuts.back()};
    const std::optional<CutMark> newest_mark = newest ? std::optional{mark_of(age_clock_, *newest)} : std::nullopt;
    CutMark end{.time_ms = age_clock_.now_ms(), .bytes = newest ? newest->bytes() : 0};
    // A time policy needs the tail only when a new cut is due.
    bool recorded = false;
    records::StreamCutRecord tail_cut;
    if (!by_time || stream::worth_a_cut(policy, newest_mark, end)) {
        MR_CO_TRY(Tail tail, co_await find_tail(store_, segments_, runtime_.clock, name, stream, newest));
        if (tail.lies_before_since) co_return co_await start_over(name, std::move(set));
        // Read the clock after the replies arrive, so that all counted bytes were written before this time.
        end = {.time_ms = age_clock_.now_ms(), .bytes = tail.bytes};
        // An idle stream keeps its newest cut, whose time shows how long it has been idle.
        tail_cut = tail.cut;
        if ((!newest || !store::same_cut(newest->cut(), tail.cut)) && stream::worth_a_cut(policy, newest_mark, end)) {
            RetentionCutRecord& cut = cuts.emplace_back();
            age_clock_.stamp(cut);
            cut.set_bytes(end.bytes);
            *cut.mutable_cut() = std::move(tail.cut);
            thin_out(age_clock_, policy, cuts, set.record);
            recorded = true;
        }
    }
    if (recorded || corrected || behind > 0) {
        MR_CO_TRY(const bool is_stored, co_await store_cuts(name, set, cuts));
        if (!is_stored) co_return Visit{};
        if (recorded) metrics_.cuts.add();
    }
    const std::vector<CutMark> marks = marks_of(age_clock_, cuts);
    CutFinder finder{store_, segments_, runtime_.clock, name, stream};
    Visit visit{.due_ms = kNever, .nonce = stream->record.nonce()};
    if (by_time) {
        visit.due_ms = stream::next_bound_ms(policy, marks, end.time_ms).value_or(kNever);
        // The stream may have events after its newest cut.
        if (tail_cut.segments().empty() && !MR_MUTANT("retention.forget_tail"))
            visit.due_ms = std::min(visit.due_ms, marks.back().time_ms + stream::spacing_of(policy));
    }
    Choice choice{store_, finder, old_bytes_, name, stream, policy, head, cuts, marks, end, tail_cut};
    MR_CO_TRY(Choice::Outcome chosen, co_await choice.run(releases_of(subscribers->of(name), set.record)));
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

Task<Result<Keeper::Visit>> Keeper::keep_topic(StreamName name, store::StoredRetention set, store::SharedStream stream,
                                               SharedSubscribers subscribers) {
    TopicVisit topic{store_, segments_, *facts_, runtime_.clock, age_clock_, name, stream};
    MR_CO_TRY_VOID(co_await topic.measure());
    const TopicLimits limits = limits_in(store::present_settings(topic.record()));
    const std::optional<RetentionPolicy> ages = ages_of(limits);
    const std::vector<std::int64_t> ends = topic.ends();
    Cuts cuts{set.record.cuts().begin(), set.record.cuts().end()};
    if (!cuts.empty() &&
        std::ranges::mismatch(cuts.back().ends(), ends, std::less_equal{}).in1 != cuts.back().ends().end())
        co_return co_await start_over(name, std::move(set));
    // Only an age needs recorded cuts.
    bool has_changed = !ages && !std::exchange(cuts, {}).empty();
    if (ages) {
        MR_CO_TRY(has_changed, co_await record_ends(name, stream, topic, *ages, cuts));
        thin_out(age_clock_, *ages, cuts, set.record);
    }
    if (has_changed) {
        MR_CO_TRY(const bool is_stored, co_await store_cuts(name, set, cuts));
        if (!is_stored) co_return Visit{};
    }

    StreamRecord now = stream->record;
    // A running scale may have segments that the record does not list yet.
    if (now.state() != StreamRecord::ACTIVE || now.intent_case() != StreamRecord::INTENT_NOT_SET)
        co_return Visit{.nonce = now.nonce()};
    Visit visit{.due_ms = kNever, .nonce = now.nonce()};
    // A cut that comes of age during the plan must still be due.
    const std::int64_t now_ms = age_clock_.now_ms();
    MR_CO_TRY(TopicVisit::Outcome planned,
              co_await topic.plan(limits, cuts, releases_of(subscribers->of(name), set.record), now));
    visit.kept_for = std::move(planned.kept_for);
    visit.obstacle = std::move(planned.obstacle);
    if (ages) {
        const std::vector<CutMark> marks = marks_of(age_clock_, cuts);
        visit.due_ms = stream::next_bound_ms(*ages, marks, now_ms).value_or(kNever);
        if (!std::ranges::equal(cuts.back().ends(), ends))
            visit.due_ms = std::min(visit.due_ms, marks.back().time_ms + stream::spacing_of(*ages));
        if (planned.ages_unseen) visit.due_ms = std::min(visit.due_ms, now_ms + stream::spacing_of(*ages));
    }
    if (now.has_truncate() || visit.obstacle || planned.may_change_unseen) visit.due_ms = kNow;
    if (now.has_truncate())
        MR_CO_TRY_VOID(co_await store_truncation(name, *stream, std::move(now), subscribers->version));
    co_return visit;
}

Task<Result<bool>> Keeper::record_ends(const StreamName& name, store::SharedStream stream, const TopicVisit& topic,
                                       RetentionPolicy ages, Cuts& cuts) {
    // The newest cut that all partitions have passed stays, for the empty segments before it.
    const auto is_passed = [&topic](const RetentionCutRecord& cut) {
        std::size_t index = 0;
        return !cut.ends().empty() &&
               std::ranges::all_of(cut.ends(), [&](std::int64_t end) { return end <= topic.start(index++); });
    };
    const auto passed = std::find_if(cuts.rbegin(), cuts.rend(), is_passed);
    const std::ptrdiff_t obsolete = passed == cuts.rend() ? 0 : cuts.rend() - passed - 1;
    cuts.erase(cuts.begin(), cuts.begin() + obsolete);
    const bool has_changed = bring_back_from_future(age_clock_, cuts) || obsolete > 0;

    const std::vector<std::int64_t> ends = topic.ends();
    const bool is_first = cuts.empty() || cuts.back().limit_ms() != ages.least;
    if (!is_first && (std::ranges::equal(cuts.back().ends(), ends) ||
                      !stream::worth_a_cut(ages, mark_of(age_clock_, cuts.back()), {.time_ms = age_clock_.now_ms()})))
        co_return has_changed;
    // Only `ends` dates the records, but check_sound() demands positions in each cut, and bytes that do not fall.
    MR_CO_TRY(Tail tail, co_await find_tail(store_, segments_, runtime_.clock, name, stream, std::nullopt));
    const std::int64_t bytes = cuts.empty() ? 0 : cuts.back().bytes();
    RetentionCutRecord& cut = cuts.emplace_back();
    age_clock_.stamp(cut);
    cut.set_bytes(bytes);
    *cut.mutable_cut() = std::move(tail.cut);
    cut.mutable_ends()->Assign(ends.begin(), ends.end());
    cut.set_limit_ms(ages.least);
    cut.set_is_first(is_first);
    metrics_.cuts.add();
    co_return true;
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
        return std::tuple{one.nonce(), store::retention_policy(one.config()), one.has_topic()};
    };
    if (!store::has_retention(record) || bounds_of(record) != bounds_of(seen->record)) co_return ok();
    if (record.state() != StreamRecord::ACTIVE || record.intent_case() != StreamRecord::INTENT_NOT_SET) co_return ok();
    if (store::same_cut(record.head(), cut)) co_return ok();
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
