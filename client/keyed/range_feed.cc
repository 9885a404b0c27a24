// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/range_feed.h"

#include "client/group/lost_streams.h"
#include "client/streams/segment_questions.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// Each append wakes every range that waits at the segment's tail, so many of them read less often.
constexpr std::chrono::milliseconds kPauseForEachSharer{10};
constexpr std::chrono::milliseconds kSharersPauseMax{200};
// A smaller reply has reached the tail, because every read asks for twice as much.
constexpr std::size_t kTailReplyBytes = 2 * 1024;
// Under a steady load, the events of this time share a round.
constexpr std::chrono::milliseconds kRoundPause{2};
constexpr std::chrono::milliseconds kRoundRetryMax{500};

}  // namespace

void RangeFeed::start(std::vector<std::shared_ptr<RangeLane>> lanes) {
    post(client_.runtime.executor, [self = shared_from_this(), lanes = std::move(lanes)] {
        if (self->gate_.closed()) return;
        for (const std::shared_ptr<RangeLane>& lane : lanes) {
            self->running_.emplace(std::pair{lane->input, lane->segment}, lane.get());
            self->gate_.spawn(self->client_.runtime.executor, [feed = self.get(), lane] { return feed->run(lane); });
        }
        self->want_round_after(self->round_);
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
    SegmentFetcher fetcher{context_, lane->stream, lane->segment, lane->start.offset, lane->until, lane->filter};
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
        lane->received = fetcher.received();
        for (Bytes& events : fetched.runs) push(lane, RangeLane::Run{std::move(events), round_});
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

void RangeFeed::measure(std::shared_ptr<Link> link, std::vector<StreamName> inputs, std::chrono::milliseconds period) {
    post(client_.runtime.executor, [self = shared_from_this(), link = std::move(link), inputs = std::move(inputs),
                                    period] {
        for (std::size_t i = 0; i < inputs.size(); ++i) {
            self->gate_.spawn(self->client_.runtime.executor, [feed = self.get(), link, i, stream = inputs[i], period] {
                return feed->keep_measuring(link, i, stream, period);
            });
        }
    });
}

void RangeFeed::want_round_after(std::uint64_t round) {
    for (std::uint64_t wanted = wanted_round_; wanted <= round;) {
        if (!wanted_round_.compare_exchange_weak(wanted, round + 1)) continue;
        return post(client_.runtime.executor, [self = shared_from_this()] { self->round_wanted_.notify_all(); });
    }
}

Task<void> RangeFeed::keep_measuring(std::shared_ptr<Link> link, std::size_t input, StreamName stream,
                                     std::chrono::milliseconds period) {
    Clock& clock = client_.runtime.clock;
    Backoff backoff{kRoundPause, kRoundRetryMax};
    while (!gate_.closed()) {
        const MonotonicTime began = clock.now();
        const RangeLane::Mark begun{++round_, link->earlier_wall()};
        const bool has_answer = co_await measure_once(input, stream, begun);
        const bool has_worked = has_answer && begun.wall != 0;
        if (has_worked) backoff.reset();
        const MonotonicTime earliest = clock.now() + backoff.next();
        while (!gate_.closed()) {
            const bool is_wanted = !has_worked || wanted_round_ > begun.round;
            const MonotonicTime next = is_wanted ? earliest : std::max(earliest, began + period);
            if (clock.now() >= next) break;
            co_await round_wanted_.wait_until(clock, next);
        }
    }
}

Task<bool> RangeFeed::measure_once(std::size_t input, StreamName stream, RangeLane::Mark begun) {
    std::vector<std::shared_ptr<RangeLane>> lanes;
    std::vector<SegmentId> segments;
    for (const auto& [name, lane] : running_) {
        if (name.first != input) continue;
        lanes.push_back(lane->shared_from_this());
        segments.push_back(name.second);
    }
    Clock& clock = client_.runtime.clock;
    status_->note_question(input, clock.now());
    Retry retry = client_.segment_retry(true);
    SegmentQuestions ask{clock, context_.pool(), retry};
    const auto infos = co_await ask.infos(std::move(stream), std::move(segments));
    if (!infos) co_return false;
    bool is_stalled = false;
    {
        const MutexLock lock{mutex_};
        for (std::size_t i = 0; i < lanes.size(); ++i) {
            RangeLane& lane = *lanes[i];
            // A store knows the length of a segment whose bytes it cannot get from long-term storage.
            const bool is_behind = std::max(lane.received, lane.start.offset) < lane.measured.length && !lane.is_full;
            if (std::exchange(lane.received_before, lane.received) == lane.received && is_behind) is_stalled = true;
            // The writers of a sealed segment have moved on to its successors.
            const Result<wire::StreamSegmentInfo>& info = (*infos)[i];
            if (!info || (info->is_sealed && !MR_MUTANT("workers.trust_sealed_length"))) continue;
            RangeLane::Mark mark{begun.round, begun.wall, info->write_offset, lane.measured.written};
            // The store's clock may be slow, but new bytes came after the last round.
            if (mark.length != lane.measured.length)
                mark.written = std::max(info->last_modified_ms, lane.measured.wall);
            arrivals_.marks.emplace_back(lanes[i], lane.measured = mark);
        }
        if (begun.wall != 0) arrivals_.latest = begun;
    }
    if (!is_stalled) status_->note_answer(input);
    doorbell_->ring();
    co_return true;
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
        if (const auto* run = std::get_if<RangeLane::Run>(&item)) {
            lane->buffered_bytes += run->bytes.size();
            buffered_bytes_ += run->bytes.size();
            counts_.buffered_bytes += run->bytes.size();
        }
        arrivals_.items.emplace_back(lane, std::move(item));
    }
    doorbell_->ring();
}

RangeFeed::Arrivals RangeFeed::take_arrivals() {
    const MutexLock lock{mutex_};
    return std::exchange(arrivals_, {});
}

void RangeFeed::release(RangeLane& lane, std::size_t bytes) {
    const MutexLock lock{mutex_};
    lane.buffered_bytes -= bytes;
    buffered_bytes_ -= bytes;
    counts_.buffered_bytes -= bytes;
    if (std::exchange(lane.is_full, false))
        post(client_.runtime.executor, [own = lane.shared_from_this()] { own->room.notify_all(); });
}

Task<void> RangeFeed::stop() {
    gate_.shut();
    for (const auto& [name, lane] : running_) lane->room.notify_all();
    round_wanted_.notify_all();
    co_await context_.stop();
    co_await gate_.close();
    const MutexLock lock{mutex_};
    counts_.buffered_bytes -= std::exchange(buffered_bytes_, 0);
}

}  // namespace millrace::client::keyed
