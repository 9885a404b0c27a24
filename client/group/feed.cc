// SPDX-License-Identifier: Apache-2.0
#include "client/group/feed.h"

#include <algorithm>

#include "client/group/start_notes.h"
#include "common/runtime/mutant.h"

namespace millrace::client::group {

std::int64_t Feed::end_of(const Segment& segment) const {
    return state_.ends.contains(segment) ? state_.ends.at(segment) : kNoEnd;
}

void Feed::assign(const Offsets& held) {
    if (gate_.closed()) return;
    share_bytes_ = read_ahead_share(memory_bytes_, held.size());
    for (const auto& lane : inbox_.assign(held, &state_)) {
        const std::int64_t offset = held.at(lane->segment);
        // The protocol cannot cancel a read. Reuse the pending one, so that reads do not pile up when an idle segment
        // moves back and forth between readers.
        const auto [first, last] = in_flight_.equal_range(lane->segment);
        const auto same = std::find_if(first, last, [&](const auto& entry) {
            return entry.second->fetcher.position() == offset && entry.second->fetcher.until() == end_of(lane->segment);
        });
        if (same != last) {
            same->second->lane = lane;
        } else {
            gate_.spawn(client_.runtime.executor, [this, lane, offset] { return run(lane, offset); });
        }
    }
}

Task<void> Feed::run(std::shared_ptr<Lane> lane, std::int64_t offset) {
    const Segment segment = lane->segment;
    Job job{std::move(lane), {context_, segment.stream, segment.id, offset, end_of(segment)}};
    const auto done = co_await fetch_all(job);
    if (!done) inbox_.push(job.lane, done.error());
}

Task<Result<void>> Feed::fetch_all(Job& job) {
    // A Java reader stores -1 for a segment that it has read to the end.
    for (bool ended = job.fetcher.position() < 0; !ended && !job.fetcher.at_until();) {
        const Inbox::Demand demand = inbox_.demand(*job.lane, share_bytes_);
        if (demand == Inbox::Demand::kNone) co_return ok();
        if (demand == Inbox::Demand::kFull) {
            co_await job.lane->room.wait();
            continue;
        }
        const auto entry = in_flight_.emplace(job.lane->segment, &job);
        auto fetched = co_await job.fetcher.fetch(share_bytes_);
        in_flight_.erase(entry);
        if (!fetched) co_return fetched.error();
        for (Bytes& events : fetched->runs) inbox_.push(job.lane, std::move(events));
        if (fetched->truncated) fetched->excuse(noted_starts(state_, job.lane->segment.stream));
        if (fetched->truncated || fetched->passes_gap) {
            inbox_.push(job.lane,
                        Inbox::Gap{fetched->truncated, std::min(job.fetcher.position(), job.fetcher.until())});
        }
        ended = fetched->ended;
    }
    const auto turn = co_await lookups_.take();
    if (inbox_.demand(*job.lane, share_bytes_) == Inbox::Demand::kNone) co_return ok();
    MR_CO_TRY(job.lane->completion, co_await find_successors(job.lane->segment));
    inbox_.push(job.lane, Inbox::End{});
    co_return ok();
}

Task<Result<Complete>> Feed::find_successors(Segment segment) {
    Complete complete{{}, segment, {}, {{segment, state_.range_of(segment)}}};
    if (state_.ends.contains(segment)) co_return complete;
    MR_CO_TRY(const auto successors, co_await context_.successors(segment.stream, segment.id));
    for (const auto& [successor, predecessors] : successors) {
        const Segment next{successor.id, segment.stream};
        // This successor lies beyond the group's end; see first_state().
        if (end_of(next) == 0 && !state_.config.end_of(next.stream).contains(next.id)) continue;
        std::set<SegmentId> unfinished{predecessors.begin(), predecessors.end()};
        if (MR_MUTANT("client.begin_successors_early")) unfinished.clear();
        complete.successors[next] = std::move(unfinished);
        complete.ranges[next] = successor.range;
    }
    co_return complete;
}

Task<void> Feed::stop() {
    gate_.shut();
    inbox_.assign({});
    co_await context_.stop();
    co_await gate_.close();
}

}  // namespace millrace::client::group
