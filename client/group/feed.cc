// SPDX-License-Identifier: Apache-2.0
#include "client/group/feed.h"

#include <algorithm>

#include "client/group/frontier.h"

namespace millrace::client::group {

std::int64_t Feed::end_of(const Segment& segment) const {
    return state_.ends.contains(segment) ? state_.ends.at(segment) : kNoEnd;
}

void Feed::assign(const Offsets& held) {
    if (gate_.closed()) return;
    share_bytes_ = read_ahead_share(memory_bytes_, held.size());
    for (const auto& lane : inbox_.assign(held)) {
        const std::int64_t offset = held.at(lane->segment);
        // The protocol cannot cancel a read. Reusing it keeps an idle segment that moves back and forth from piling
        // them up.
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
        if (fetched->truncated) {
            inbox_.push(job.lane,
                        Inbox::Gap{*fetched->truncated, std::min(job.fetcher.position(), job.fetcher.until())});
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
        // It waits behind the group's end; see first_state().
        if (end_of(next) == 0 && !state_.config.end_of(next.stream).contains(next.id)) continue;
        std::set<SegmentId> unfinished{predecessors.begin(), predecessors.end()};
        if (unfinished.size() > 1) {
            MR_CO_TRY(const auto finished, co_await finished_predecessors(segment.stream));
            for (const SegmentId id : finished) unfinished.erase(id);
        }
        if (client_.mutations.begin_successors_early) unfinished.clear();
        complete.successors[next] = std::move(unfinished);
        complete.ranges[next] = successor.range;
    }
    co_return complete;
}

Task<Result<std::set<SegmentId>>> Feed::finished_predecessors(StreamName stream) {
    const auto turn = co_await searching_.take();
    Retry retry = client_.segment_retry(true);
    // One search for each generation is enough: the state itself records every later completion.
    while (!finished_.contains(stream) || finished_.at(stream).generation != state_.config.generation) {
        if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the reader is closed"};
        const std::int64_t generation = state_.config.generation;
        auto frontier =
            co_await find_frontier(client_, stream, cut_of(state_.active(), stream), state_.config.end_of(stream));
        if (frontier) {
            finished_[stream] = {generation, std::move(frontier->finished)};
        } else {
            MR_CO_TRY_VOID(co_await context_.back_off(retry, frontier.error(), "following a merge"));
        }
    }
    co_return finished_.at(stream).segments;
}

Task<void> Feed::stop() {
    gate_.shut();
    inbox_.assign({});
    co_await context_.stop();
    co_await gate_.close();
}

}  // namespace millrace::client::group
