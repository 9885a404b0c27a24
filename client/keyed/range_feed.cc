// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/range_feed.h"

#include "client/group/lost_streams.h"

namespace millrace::client::keyed {

namespace {

// Each append wakes every range that waits at the segment's tail, so many of them read less often.
constexpr std::chrono::milliseconds kPauseForEachSharer{10};
constexpr std::chrono::milliseconds kSharersPauseMax{200};
// A smaller reply has reached the tail, because every read asks for twice as much.
constexpr std::size_t kTailReplyBytes = 2 * 1024;

}  // namespace

void RangeFeed::start(std::vector<std::shared_ptr<RangeLane>> lanes) {
    post(client_.runtime.executor, [self = shared_from_this(), lanes = std::move(lanes)] {
        if (self->gate_.closed()) return;
        for (const std::shared_ptr<RangeLane>& lane : lanes) {
            self->running_.emplace(std::pair{lane->input, lane->segment}, lane.get());
            self->gate_.spawn(self->client_.runtime.executor, [feed = self.get(), lane] { return feed->run(lane); });
        }
    });
}

Task<void> RangeFeed::run(std::shared_ptr<RangeLane> lane) {
    ++counts_.segments;
    Result<bool> has_ended = true;
    if (!lane->start.has_ended) has_ended = co_await fetch_all(lane);
    running_.erase({lane->input, lane->segment});
    --counts_.segments;
    if (gate_.closed()) co_return;
    if (!has_ended) co_return push(lane, has_ended.error());
    if (!*has_ended) co_return push(lane, RangeLane::Until{});
    Result<RangeLane::End> end = co_await find_successors(lane);
    if (!end) co_return push(lane, end.error());
    push(lane, std::move(*end));
}

Task<Result<bool>> RangeFeed::fetch_all(std::shared_ptr<RangeLane> lane) {
    Clock& clock = client_.runtime.clock;
    SegmentFetcher fetcher{context_, lane->stream, lane->segment, lane->start.offset, lane->until};
    const auto pause = std::min<std::chrono::milliseconds>(kPauseForEachSharer * (lane->sharers - 1), kSharersPauseMax);
    while (!fetcher.at_until() && !gate_.closed()) {
        const std::size_t share = read_ahead_share(memory_bytes_, running_.size());
        if (!has_room(*lane, share)) {
            co_await lane->room.wait();
            continue;
        }
        const std::int64_t before = fetcher.received();
        MR_CO_TRY(SegmentFetcher::Fetched fetched, co_await fetcher.fetch(share));
        counts_.retries += context_.retries() - counted_retries_;
        counted_retries_ = context_.retries();
        for (Bytes& events : fetched.runs) push(lane, std::move(events));
        fetched.excuse(lane->partition_starts);
        if (fetched.truncated || fetched.passes_gap)
            push(lane, RangeLane::Gap{fetched.truncated, std::min(fetcher.position(), lane->until)});
        if (fetched.ended) co_return lane->until == INT64_MAX;
        const bool is_at_tail = std::cmp_less(fetcher.received() - before, kTailReplyBytes);
        if (is_at_tail && pause.count() > 0 && !gate_.closed())
            co_await lane->room.wait_until(clock, clock.now() + pause);
    }
    co_return false;
}

Task<Result<RangeLane::End>> RangeFeed::find_successors(std::shared_ptr<RangeLane> lane) {
    const Permits::Permit turn = co_await lookups_.take();
    if (gate_.closed()) co_return closing_error();
    const auto found = co_await context_.successors(lane->stream, lane->segment);
    RangeLane::End end;
    // A stream that the group has finished may be deleted, but a new one of its name would go unread.
    if (!found && found.error().is(ErrorCode::kNotFound) && lane->start.has_ended) {
        MR_CO_TRY(const bool exists, co_await group::stream_exists(client_, lane->stream));
        if (!exists) co_return end;
    }
    if (!found) co_return found.error();
    for (const Successor& successor : *found) {
        // This one stands in for epochs that the controller has forgotten, and asking about it explains that.
        if (successor.predecessors.empty())
            MR_CO_TRY_VOID(co_await context_.successors(lane->stream, successor.segment.id));
        end.successors.push_back(successor.segment);
    }
    co_return end;
}

bool RangeFeed::has_room(RangeLane& lane, std::size_t bytes_max) {
    const MutexLock lock{mutex_};
    lane.is_full = lane.buffered_bytes >= bytes_max;
    return !lane.is_full;
}

void RangeFeed::push(const std::shared_ptr<RangeLane>& lane, RangeLane::Item item) {
    if (gate_.closed()) return;
    status_->note_arrival(client_.runtime.clock.now());
    {
        const MutexLock lock{mutex_};
        if (const auto* run = std::get_if<Bytes>(&item)) {
            lane->buffered_bytes += run->size();
            buffered_bytes_ += run->size();
            counts_.buffered_bytes += run->size();
        }
        arrivals_.emplace_back(lane, std::move(item));
    }
    doorbell_->ring();
}

RangeFeed::Arrivals RangeFeed::take_arrivals() {
    const MutexLock lock{mutex_};
    return std::exchange(arrivals_, {});
}

void RangeFeed::release(const std::shared_ptr<RangeLane>& lane, std::size_t bytes) {
    const MutexLock lock{mutex_};
    lane->buffered_bytes -= bytes;
    buffered_bytes_ -= bytes;
    counts_.buffered_bytes -= bytes;
    if (std::exchange(lane->is_full, false)) post(client_.runtime.executor, [lane] { lane->room.notify_all(); });
}

Task<void> RangeFeed::stop() {
    gate_.shut();
    for (const auto& [name, lane] : running_) lane->room.notify_all();
    co_await context_.stop();
    co_await gate_.close();
    const MutexLock lock{mutex_};
    counts_.buffered_bytes -= std::exchange(buffered_bytes_, 0);
}

}  // namespace millrace::client::keyed
