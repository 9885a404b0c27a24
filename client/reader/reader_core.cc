// SPDX-License-Identifier: Apache-2.0
//
// Fetching segments, and following them across splits and merges.
#include "client/reader/reader_core.h"

#include <algorithm>
#include <utility>

#include "client/group/frontier.h"
#include "client/reader/check_position.h"
#include "client/streams/histories.h"
#include "client/streams/saved_position.h"
#include "client/streams/stream_admin.h"
#include "common/base/error_reasons.h"

namespace millrace::client {

Task<Result<std::shared_ptr<ReaderCore>>> ReaderCore::open(ClientCore& client, StreamName stream, ReaderOptions options,
                                                           ReadKeys keys, std::optional<wire::RecordFilter> filter) {
    MR_CO_TRY_VOID(check_reader_memory("ReaderOptions::memory_bytes", options.memory_bytes));
    MR_CO_TRY_VOID(check_internal_name("scope", stream.scope));
    MR_CO_TRY_VOID(check_internal_name("stream", stream.stream));
    if (options.position) MR_CO_TRY_VOID(check_position("ReaderOptions::position", *options.position, stream));
    if (options.until) MR_CO_TRY_VOID(check_position("ReaderOptions::until", *options.until, stream));

    StreamAdmin admin{client};
    Position start;
    std::optional<Error> skipped;
    if (options.position) {
        const std::string what = "the position to begin at";
        start = *options.position;
        if (keys == ReadKeys::kAll) {
            MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client.controller, stream));
            start.history = histories.current();
        }
        MR_CO_TRY(const Standing standing, co_await find_saved_position(client, what, *options.position));
        // The stream was recreated, so all its events are unread.
        if (standing == Standing::kEarlierStream) {
            skipped.emplace(ErrorCode::kTruncated,
                            "the position belongs to an earlier stream " + stream.to_string() + ", which was deleted");
            MR_CO_TRY(start, co_await admin.head(stream));
        } else if (keys == ReadKeys::kAll) {
            MR_CO_TRY_VOID(co_await group::check_complete(client, what, *options.position));
        }
    } else if (options.from == ReaderOptions::From::kTail) {
        MR_CO_TRY(start, co_await admin.tail(stream));
    } else {
        MR_CO_TRY(start, co_await admin.head(stream));
    }
    if (options.until) {
        const std::string what = "the position to end at";
        const Result<Standing> standing = co_await find_saved_position(client, what, *options.until);
        if (!standing && standing.error().is(ErrorCode::kFailedPrecondition))
            co_return Error{standing.error()}.because(ErrorReason::kEndPosition);
        if (!standing) co_return standing.error();
        if (*standing == Standing::kEarlierStream) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            what + " belongs to an earlier stream " + stream.to_string() + ", which was deleted"}
                .because(ErrorReason::kEndPosition);
        }
        if (keys == ReadKeys::kAll) MR_CO_TRY_VOID(co_await group::check_complete(client, what, *options.until));
    }
    auto reader = std::make_shared<ReaderCore>(client, std::move(stream), std::move(options), std::move(start));
    reader->filter_ = std::move(filter);
    if (skipped) reader->handover_.push(Failure{std::move(*skipped), false});
    const auto begun = co_await reader->begin();
    if (!begun) {
        co_await reader->stop();
        co_return begun.error();
    }
    co_return reader;
}

ReaderCore::ReaderCore(ClientCore& client, StreamName stream, ReaderOptions options, Position start)
    : client_{client},
      stream_{std::move(stream)},
      options_{std::move(options)},
      start_{std::move(start)},
      handover_{[this] { arrived_.notify_all(); }},
      context_{client} {
    if (start_.history != 0) context_.check_after_outage([this] { return follow_history(); });
}

ReaderCore::~ReaderCore() = default;

Task<Result<void>> ReaderCore::begin() {
    std::vector<SegmentId> first;
    for (const auto& [segment, offset] : start_.offsets) {
        MR_CO_TRY(const bool wanted, co_await is_wanted(segment));
        if (wanted) first.push_back(segment);
    }
    graph_.emplace(first);
    for (const SegmentId segment : first) begin_fetching(segment, start_.offsets.at(segment));
    if (first.empty()) handover_.push(EndOfStream{});
    co_return ok();
}

void ReaderCore::begin_fetching(SegmentId segment, std::int64_t offset) {
    ++segments_;
    gate_.spawn(client_.runtime.executor, [this, segment, offset]() -> Task<void> {
        co_await fetch(segment, offset);
        --segments_;
    });
}

std::size_t ReaderCore::read_ahead_bytes() const { return read_ahead_share(options_.memory_bytes, graph_->active()); }

Task<void> ReaderCore::fetch(SegmentId segment, std::int64_t offset) {
    const bool bounded = options_.until && options_.until->offsets.contains(segment);
    SegmentFetcher fetcher{
        context_, stream_, segment, offset, bounded ? options_.until->offsets.at(segment) : INT64_MAX, filter_};
    const auto read_ahead = std::make_shared<ReadAhead>();
    bool ended = false;
    while (!ended && !fetcher.at_until()) {
        // An incomplete event does not count, because it may be larger than the whole share.
        while (!gate_.closed() && !handover_.may_read(*read_ahead, read_ahead_bytes())) co_await room_.wait();
        if (gate_.closed()) co_return;
        auto fetched = co_await fetcher.fetch(read_ahead_bytes());
        if (gate_.closed()) co_return;
        if (!fetched) co_return fail(std::move(fetched).error());
        fetched->excuse(start_.partition_starts);
        fetched_.offsets[segment] = fetcher.received();
        for (Bytes& run : fetched->runs) handover_.push(EventRun{segment, std::move(run), read_ahead});
        if (fetched->truncated || fetched->passes_gap)
            handover_.push(PositionChange{{}, {{segment, fetcher.position()}}});
        if (fetched->truncated) handover_.push(Failure{std::move(*fetched->truncated), false});
        ended = fetched->ended;
    }
    co_await segment_ended(segment, !ended);
}

Task<Result<bool>> ReaderCore::is_wanted(SegmentId segment) {
    if (!options_.until) co_return true;
    const auto& bounds = options_.until->offsets;
    if (bounds.contains(segment)) co_return true;
    // Descendants have higher ids, so a segment newer than every bound cannot lead to one.
    if (segment > bounds.rbegin()->first) co_return false;
    if (const auto known = wanted_.find(segment); known != wanted_.end()) co_return known->second;
    // The segment is wanted if any of its successors is.
    bool wanted = false;
    MR_CO_TRY(const auto followers, co_await context_.successors(stream_, segment));
    for (const Successor& follower : followers) {
        MR_CO_TRY(const bool leads_there, co_await is_wanted(follower.segment.id));
        wanted = wanted || leads_there;
        if (wanted) break;
    }
    wanted_[segment] = wanted;
    co_return wanted;
}

Task<void> ReaderCore::segment_ended(SegmentId segment, bool at_until) {
    std::vector<SegmentGraph::Next> next;
    bool ask = true;
    if (at_until) {
        // The successors lie beyond the end, unless the end names a newer segment that may descend from this one.
        const auto& bounds = options_.until->offsets;
        ask = std::any_of(bounds.begin(), bounds.end(), [&](const auto& bound) {
            return bound.first > segment && !start_.offsets.contains(bound.first);
        });
    }
    if (ask) {
        auto answer = co_await context_.successors(stream_, segment);
        if (gate_.closed()) co_return;
        if (!answer) {
            fail(std::move(answer).error());
            co_return;
        }
        for (Successor& successor : *answer) {
            const auto wanted = co_await is_wanted(successor.segment.id);
            if (gate_.closed()) co_return;
            if (!wanted) {
                fail(wanted.error());
                co_return;
            }
            next.push_back({successor.segment.id, std::move(successor.predecessors), *wanted});
        }
    }
    const SegmentGraph::Change change = graph_->ended(segment, next);
    PositionChange position;
    position.forget = change.forget;
    for (const SegmentId begun : change.begin) position.set.emplace_back(begun, 0);
    fetched_.offsets.insert(position.set.begin(), position.set.end());
    for (const SegmentId forgotten : change.forget) fetched_.offsets.erase(forgotten);
    if (!position.forget.empty() || !position.set.empty()) handover_.push(std::move(position));
    for (const SegmentId begun : change.begin) begin_fetching(begun, 0);
    // Wake the fetchers: with fewer segments, each may read further ahead.
    room_.notify_all();
    if (graph_->finished()) handover_.push(EndOfStream{});
}

Task<Result<void>> ReaderCore::follow_history() {
    ControllerClient& controller = client_.controller;
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(controller, stream_, controller.briefly()));
    if (histories.current() == 0 || histories.current() == fetched_.history) co_return ok();
    MR_CO_TRY_VOID(check_history("the reader's place", histories, fetched_));
    fetched_.history = histories.current();
    handover_.push(PositionChange{.history = fetched_.history});
    co_return ok();
}

void ReaderCore::fail(Error error) {
    if (gate_.closed()) return;
    handover_.push(Failure{std::move(error), true});
}

Task<void> ReaderCore::stop() {
    gate_.shut();
    room_.notify_all();
    arrived_.notify_all();
    co_await context_.stop();
    co_await gate_.close();
}

}  // namespace millrace::client
