// SPDX-License-Identifier: Apache-2.0
#include "client/group/config.h"

#include <algorithm>

#include "client/group/calls.h"
#include "client/group/frontier.h"
#include "client/reader/check_position.h"
#include "client/streams/saved_position.h"

namespace millrace::client::group {

namespace {

Error bad_config(const std::string& detail) { return {ErrorCode::kInvalidArgument, detail}; }

Result<void> check_settings(const GroupConfig& config) {
    if (config.streams.empty()) return bad_config("a reader group needs at least one stream");
    for (const auto interval : {config.checkpoint_interval, config.refresh_interval}) {
        if (interval.count() < 0)
            return bad_config("a reader group's checkpoint and refresh intervals cannot be negative");
    }
    if (config.pending_checkpoints_max < 1)
        return bad_config("GroupConfig::pending_checkpoints_max must be at least 1");
    std::set<StreamName> seen;
    for (const GroupStream& one : config.streams) {
        MR_TRY_VOID(check_internal_name("scope", one.stream.scope));
        MR_TRY_VOID(check_internal_name("stream", one.stream.stream));
        if (!seen.insert(one.stream).second)
            return bad_config("the group names stream " + one.stream.to_string() + " twice");
    }
    return ok();
}

// Java readers start with all segments of a cut at once, so the stored cut must not have overlaps.
Task<Result<Cut>> to_stored_cut(ClientCore& client, std::string what, StreamName stream,
                                std::optional<Position> position, Cut until) {
    if (!position) co_return Cut{};
    MR_CO_TRY_VOID(co_await check_group_position(client, std::move(what), stream, *position));
    MR_CO_TRY(Frontier frontier, co_await find_frontier(client, stream, position->offsets, std::move(until)));
    co_return std::move(frontier.active);
}

void add_stream(State& state, const StreamName& stream, const Frontier& from, const Frontier& end) {
    for (const auto& [id, offset] : from.active) {
        state.unassigned[{id, stream}] = offset;
        state.ranges[{id, stream}] = from.ranges.at(id);
    }
    for (const auto& [id, predecessors] : from.waiting) {
        if (end.waiting.contains(id)) continue;
        state.future[{id, stream}] = predecessors;
        state.ranges[{id, stream}] = from.ranges.at(id);
    }
    // A segment that is still waiting at the end position gets end offset 0, so that Java readers do not read it.
    for (const auto& [id, offset] : end.stream_cut()) state.ends[{id, stream}] = std::max<std::int64_t>(offset, 0);
}

}  // namespace

Result<void> check_group_name(const GroupName& group) {
    MR_TRY_VOID(check_internal_name("scope", group.scope));
    return check_user_name("reader group", group.group);
}

Task<Result<void>> check_group_position(ClientCore& client, std::string what, StreamName stream, Position position) {
    // Java's -1 for a finished segment is valid whenever the segment is.
    for (auto& [id, offset] : position.offsets) {
        if (offset == -1) offset = 0;
    }
    MR_CO_TRY_VOID(check_position(what, position, stream));
    MR_CO_TRY(const Standing standing, co_await find_saved_position(client, what, position));
    if (standing == Standing::kFits) co_return co_await check_complete(client, what, std::move(position));
    co_return Error{ErrorCode::kFailedPrecondition,
                    what + " belongs to an earlier stream " + stream.to_string() + ", which was deleted"};
}

Task<Result<Config>> to_stored_config(ClientCore& client, GroupConfig config) {
    MR_CO_TRY_VOID(check_settings(config));
    Config stored;
    if (config.checkpoint_interval.count() > 0) stored.checkpoint_interval_ms = config.checkpoint_interval.count();
    stored.refresh_interval_ms = config.refresh_interval.count();
    stored.pending_checkpoints_max = config.pending_checkpoints_max;
    stored.subscription = static_cast<std::int64_t>(config.subscription);
    for (const auto& [stream, from, until] : config.streams) {
        MR_CO_TRY(stored.until[stream], co_await to_stored_cut(client, "the group's end", stream, until, {}));
        MR_CO_TRY(stored.from[stream],
                  co_await to_stored_cut(client, "the group's start", stream, from, stored.until[stream]));
    }
    MR_CO_TRY_VOID(co_await first_state(client, stored));
    co_return stored;
}

GroupConfig to_public_config(const Config& config) {
    GroupConfig result;
    result.checkpoint_interval = std::chrono::milliseconds{std::max<std::int64_t>(0, config.checkpoint_interval_ms)};
    result.subscription = subscription_of(config);
    result.refresh_interval = std::chrono::milliseconds{config.refresh_interval_ms};
    result.pending_checkpoints_max = config.pending_checkpoints_max;
    for (const auto& [stream, from] : config.from) {
        const auto position = [&](const Cut& cut) {
            return cut.empty() ? std::nullopt : std::optional{Position{stream, cut}};
        };
        result.streams.push_back({stream, position(from), position(config.end_of(stream))});
    }
    return result;
}

Task<Result<GroupConfig>> to_complete_config(ClientCore& client, Config config) {
    GroupConfig result = to_public_config(config);
    for (GroupStream& one : result.streams) {
        if (one.until) {
            MR_CO_TRY(one.until, co_await complete_stored(client, *one.until));
        }
        if (one.from) {
            MR_CO_TRY(one.from, co_await complete_stored(client, *one.from, config.end_of(one.stream)));
        }
    }
    co_return result;
}

Task<Result<Update>> first_state(ClientCore& client, Config config) {
    State state;
    for (auto [stream, cut] : config.from) {
        if (cut.empty()) {
            MR_CO_TRY(cut, co_await client.controller.head(stream));
        }
        const Cut until = config.end_of(stream);
        MR_CO_TRY(const Frontier from, co_await find_frontier(client, stream, cut, until));
        Frontier end;
        if (!until.empty()) {
            MR_CO_TRY(end, co_await find_frontier(client, stream, until, {}));
        }
        if (from.passes(end))
            co_return bad_config("the group's end in stream " + stream.to_string() + " lies before its start");
        add_stream(state, stream, from, end);
    }
    // Only a snapshot can hold waiting segments. A Start is better otherwise: Java mistakes a snapshot without a last
    // checkpoint for one with an empty checkpoint, and reports no unread bytes.
    if (state.future.empty()) co_return Update{Start{std::move(config), state.unassigned, state.ranges, state.ends}};
    state.config = std::move(config);
    state.last_read = state.unassigned;
    co_return Update{std::move(state)};
}

Task<Result<std::set<Segment>>> finished_before_start(ClientCore& client, Config config) {
    std::set<Segment> finished;
    for (const auto& [stream, cut] : config.from) {
        if (cut.empty()) continue;
        const auto start = co_await find_frontier(client, stream, cut, config.end_of(stream));
        if (!start && is_worth_retry(start.error())) co_return start.error();
        if (!start) continue;  // reading reports a deleted stream
        for (const SegmentId id : start->finished) finished.insert({id, stream});
    }
    co_return finished;
}

Task<Result<void>> publish_checkpoint(ClientCore& client, GroupName group, Config config, Offsets offsets,
                                      FinishedStreams finished) {
    const auto publish = [&](StreamName stream) -> Task<Result<void>> {
        if (finished.contains(stream)) {
            // The end of a new stream that is sealed already would release events that the group has not read.
            MR_CO_TRY(const bool replaced, co_await was_replaced(client, stream, finished.at(stream)));
            if (replaced) co_return ok();
        }
        MR_CO_TRY(Frontier frontier,
                  co_await find_frontier(client, stream, cut_of(offsets, stream), config.end_of(stream)));
        if (!frontier.finished.empty()) {
            // The checkpoint names finished segments, and a reset to it would report their deletion as a loss.
            MR_CO_TRY(Cut whole, co_await complete_offsets(client, stream, std::move(frontier)));
            MR_CO_TRY(frontier, co_await find_frontier(client, stream, std::move(whole), {}));
        }
        co_return co_await update_subscriber(client.controller, group, config, stream, frontier.stream_cut());
    };
    for (const auto& [stream, from] : config.from) {
        auto done = co_await publish(stream);
        if (!done && is_worth_retry(done.error()) && !done.error().is(ErrorCode::kFailedPrecondition)) co_return done;
    }
    co_return ok();
}

}  // namespace millrace::client::group
