// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/recall.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/runtime/signal.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/past_reader.h"

namespace millrace::container {

namespace {

// An answer depends on the clock that judged the marks, so it ends soon after that clock has jumped.
constexpr std::int64_t kFoundTimeValidMs = 30'000;

Error past_unreadable(const Segment& segment, storage::ObjectName object, const Error& error) {
    if (!tiering::is_lost_run(error)) return error;
    return {ErrorCode::kCorrupt,
            "data is lost: the past writers and times of segment '" + segment.name + "' are in object " +
                object.to_string() + ", which is " + (error.is(ErrorCode::kNotFound) ? "missing" : "damaged") +
                ". Restore the object from a backup, or scale the stream so that it gets new segments. A compacted "
                "topic does not scale; 'millrace admin recover --node-dir' keeps all its records"};
}

}  // namespace

bool Recall::may_have(SegmentKey segment, const PastRun& run, const AttributeId& id) const {
    const PastDigest* const digest = digests_.find(segment, run);
    return run.attributes > 0 && (digest == nullptr || digest->may_have(id));
}

bool Recall::lacks(const Segment& segment, const AttributeId& id) const {
    return !segment.past.empty() && !segment.attributes.contains(id) && is_storable(segment, id) &&
           std::ranges::any_of(segment.past, [&](const PastRun& run) { return may_have(segment.key, run, id); }) &&
           !MR_MUTANT("compaction.never_recall");
}

bool Recall::skip_run(SegmentKey segment, const PastRun& run, TimeIndex::Search& search) const {
    if (search.is_done() || run.times_bytes == 0) return true;
    const PastDigest* const digest = digests_.find(segment, run);
    if (digest == nullptr || !search.may_skip_to(digest->peak)) return false;
    search.pass({digest->peak.second, MR_MUTANT("time.skip_to_end_of_run") ? run.times_end : digest->peak.end});
    return true;
}

bool Recall::skip_runs(const Segment& segment, std::int64_t time_ms, TimeIndex::Search& search) const {
    if (std::ranges::all_of(segment.past, [&](const PastRun& run) { return skip_run(segment.key, run, search); }))
        return true;
    const auto found = std::ranges::find_if(found_times_, [&, now = now_ms()](const FoundTime& one) {
        return one.segment == segment.key && one.time_ms == time_ms && one.times_end == segment.past.back().times_end &&
               std::abs(now - one.now_ms) <= kFoundTimeValidMs;
    });
    if (found != found_times_.end()) search = found->search;
    return found != found_times_.end();
}

bool Recall::is_needed(const Segment& segment, const AttributeId& id) const {
    if (segment.past.empty() || segment.admitted.deleted) return false;
    const std::optional<std::int64_t> time_ms = time_of_attribute({id.bytes});
    if (!time_ms) return lacks(segment, id);
    TimeIndex::Search search{*time_ms, now_ms()};
    return !skip_runs(segment, *time_ms, search);
}

std::int64_t Recall::offset_at(const Segment& segment, std::int64_t time_ms) const {
    TimeIndex::Search search{time_ms, now_ms()};
    if (skip_runs(segment, time_ms, search)) segment.times.pass_to(search);
    return search.offset();
}

Task<Result<void>> Recall::run(std::shared_ptr<Segment> segment, std::vector<AttributeId> ids) {
    return run([this, segment = std::move(segment), ids = std::move(ids)]() -> Task<Result<void>> {
        Result<void> loaded = ok();
        for (const AttributeId& id : ids) {
            const auto is_wanted = [&] { return loaded && !gate_.closed() && is_needed(*segment, id); };
            if (const std::optional<std::int64_t> time_ms = time_of_attribute({id.bytes})) {
                if (is_wanted()) loaded = co_await load_time(*segment, *time_ms);
                continue;
            }
            while (is_wanted()) loaded = co_await load(*segment, id);
        }
        co_return loaded;
    });
}

Task<Result<void>> Recall::run(Work work) {
    if (storage_ == nullptr || running_ >= kRunningMax || gate_.closed())
        co_return Error{ErrorCode::kUnavailable, "long-term storage does not answer"};
    // A storage call cannot be cancelled, so the reads go on by themselves when the caller gives up.
    const auto result = std::make_shared<OneShot<Result<void>>>();
    ++running_;
    gate_.spawn(executor_, [this, work = std::move(work), result]() -> Task<void> {
        Result<void> loaded = co_await work();
        --running_;
        result->set(std::move(loaded));
    });
    std::optional<Result<void>> loaded = co_await result->wait_until(clock_, clock_.now() + kWaitMax);
    if (!loaded) co_return Error{ErrorCode::kTimedOut, "long-term storage does not answer"};
    co_return std::move(*loaded);
}

Task<Result<void>> Recall::load_time(const Segment& segment, std::int64_t time_ms) {
    const std::vector<PastRun> past = segment.past;
    FoundTime found{segment.key, time_ms, now_ms(), past.back().times_end, {time_ms, now_ms()}};
    for (const PastRun& run : past) {
        if (skip_run(segment.key, run, found.search)) continue;
        tiering::PastReader reader{*storage_, container_, run};
        const Result<TimeIndex> times = co_await reader.times();
        if (times) {
            times->pass_to(found.search);
            continue;
        }
        if (!tiering::is_lost_run(times.error())) co_return times.error();
        if (segment.past != past) co_return ok();  // compaction has removed the run, and the caller tries again
        // A seek may begin too early, so it does not need a run that is lost.
        found.search.pass({run.last_second, found.search.offset()});
    }
    if (found_times_.size() == kRunningMax) found_times_.pop_back();
    found_times_.push_front(found);
    MR_PROBE("compaction.time_recalled");
    co_return ok();
}

Task<Result<void>> Recall::load(Segment& segment, AttributeId id) {
    const std::vector<PastRun> past = segment.past;
    // Compaction may have stored a newer value meanwhile, or removed a run. The caller then tries again.
    const auto is_outdated = [&] { return segment.past != past && !MR_MUTANT("compaction.trust_stale_recall"); };
    const auto failed = [&](const PastRun& run, const Error& error) -> Result<void> {
        if (segment.past != past) return ok();
        return past_unreadable(segment, tiering::object_name(container_, run.object), error);
    };
    std::optional<std::int64_t> value;
    for (auto run = past.rbegin(); run != past.rend() && !value; ++run) {
        if (!may_have(segment.key, *run, id)) continue;
        tiering::PastReader reader{*storage_, container_, *run};
        const Result<std::optional<std::int64_t>> found = co_await reader.find(id);
        if (!found) co_return failed(*run, found.error());
        value = *found;
    }
    if (MR_RARE("compaction.recall_lingers")) co_await sleep_for(clock_, std::chrono::milliseconds{30});
    if (is_outdated()) {
        MR_PROBE("compaction.recall_outdated");
        co_return ok();
    }
    if (value) MR_PROBE("compaction.writer_recalled");
    const std::int64_t known = value.value_or(kNoAttributeValue);
    segment.attributes.try_emplace(id, Attribute{known, known, 0, {}});
    co_return ok();
}

}  // namespace millrace::container
