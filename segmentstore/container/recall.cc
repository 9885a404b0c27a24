// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/recall.h"

#include <algorithm>
#include <utility>

#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/runtime/signal.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/past_reader.h"

namespace millrace::container {

namespace {

// The oldest run that has a mark at or after this time, or the end.
auto run_of_time(const std::vector<PastRun>& past, std::int64_t time_ms) {
    return std::ranges::find_if(past, [time_ms](const PastRun& run) { return run.last_second >= time_ms / 1000; });
}

Error past_unreadable(const Segment& segment, storage::ObjectName object, const Error& error) {
    if (!error.is(ErrorCode::kNotFound) && !error.is(ErrorCode::kCorrupt)) return error;
    return {ErrorCode::kCorrupt,
            "data is lost: the past writers and times of segment '" + segment.name + "' are in object " +
                object.to_string() + ", which is " + (error.is(ErrorCode::kNotFound) ? "missing" : "damaged") +
                ". Restore the object from a backup, or scale the stream so that it gets new segments"};
}

}  // namespace

const Recall::FoundTime* Recall::found_time(const Segment& segment, std::int64_t time_ms) const {
    const auto found = std::ranges::find_if(
        found_times_, [&](const FoundTime& one) { return one.segment == segment.key && one.time_ms == time_ms; });
    return found == found_times_.end() ? nullptr : &*found;
}

bool Recall::lacks(const Segment& segment, const AttributeId& id) const {
    const auto has_attributes = [](const PastRun& run) { return run.attributes > 0; };
    return std::ranges::any_of(segment.past, has_attributes) && !segment.attributes.contains(id) &&
           is_storable(segment, id) && !MR_MUTANT("compaction.never_recall");
}

bool Recall::is_needed(const Segment& segment, const AttributeId& id) const {
    if (segment.past.empty() || segment.admitted.deleted) return false;
    const std::optional<std::int64_t> time_ms = time_of_attribute({id.bytes});
    if (!time_ms) return lacks(segment, id);
    const auto run = run_of_time(segment.past, *time_ms);
    return run != segment.past.end() && run->times_bytes > 0 && found_time(segment, *time_ms) == nullptr;
}

std::int64_t Recall::offset_at(const Segment& segment, std::int64_t time_ms) const {
    const std::int64_t now_ms = clock_.wall_now().time_since_epoch().count();
    const auto run = run_of_time(segment.past, time_ms);
    const std::int64_t before = run == segment.past.begin() ? 0 : std::prev(run)->times_end;
    if (run == segment.past.end() || time_ms > now_ms)
        return std::max(before, segment.times.offset_at(time_ms, now_ms));
    const FoundTime* const found = found_time(segment, time_ms);
    return found == nullptr ? before : std::max(before, found->offset);
}

Task<Result<void>> Recall::run(std::shared_ptr<Segment> segment, std::vector<AttributeId> ids) {
    if (storage_ == nullptr || running_ >= kRunningMax || gate_.closed())
        co_return Error{ErrorCode::kUnavailable, "long-term storage does not answer"};
    // A storage call cannot be cancelled, so the reads go on by themselves when the caller gives up.
    const auto result = std::make_shared<OneShot<Result<void>>>();
    ++running_;
    gate_.spawn(executor_, [this, segment = std::move(segment), ids = std::move(ids), result]() -> Task<void> {
        Result<void> loaded = ok();
        for (const AttributeId& id : ids) {
            while (loaded && !gate_.closed() && is_needed(*segment, id)) loaded = co_await load(*segment, id);
        }
        --running_;
        result->set(std::move(loaded));
    });
    std::optional<Result<void>> loaded = co_await result->wait_until(clock_, clock_.now() + kWaitMax);
    if (!loaded) co_return Error{ErrorCode::kTimedOut, "long-term storage does not answer"};
    co_return std::move(*loaded);
}

Task<Result<void>> Recall::load(Segment& segment, AttributeId id) {
    const std::vector<PastRun> past = segment.past;
    // Compaction may have stored a newer value meanwhile, or removed a run. The caller then tries again.
    const auto is_outdated = [&] { return segment.past != past && !MR_MUTANT("compaction.trust_stale_recall"); };
    const auto failed = [&](const PastRun& run, const Error& error) -> Result<void> {
        if (segment.past != past) return ok();
        return past_unreadable(segment, tiering::object_name(container_, run.object), error);
    };
    if (const std::optional<std::int64_t> time_ms = time_of_attribute({id.bytes})) {
        const PastRun& run = *run_of_time(past, *time_ms);
        tiering::PastReader reader{*storage_, container_, run};
        const Result<TimeIndex> times = co_await reader.times();
        // A seek may begin too early, so it does not need a run that is lost.
        const bool is_lost =
            !times && (times.error().is(ErrorCode::kNotFound) || times.error().is(ErrorCode::kCorrupt));
        if (!times && !is_lost) co_return times.error();
        if (is_lost && segment.past != past) co_return ok();
        const std::int64_t now_ms = clock_.wall_now().time_since_epoch().count();
        if (found_times_.size() == kRunningMax) found_times_.pop_front();
        found_times_.push_back(
            {segment.key, *time_ms, times && *time_ms <= now_ms ? times->offset_at(*time_ms, now_ms) : 0});
        MR_PROBE("compaction.time_recalled");
        co_return ok();
    }
    std::optional<std::int64_t> value;
    for (auto run = past.rbegin(); run != past.rend() && !value; ++run) {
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
