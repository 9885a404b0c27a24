// SPDX-License-Identifier: Apache-2.0
#include "client/group/group_admin.h"

#include <algorithm>

#include "client/control/call_into.h"
#include "client/group/bookmarking.h"
#include "client/group/calls.h"
#include "client/group/config.h"
#include "client/group/duties.h"
#include "client/group/frontier.h"
#include "client/group/group_history.h"
#include "client/group/lost_streams.h"
#include "client/group/start_notes.h"
#include "client/group/worker_marks.h"
#include "client/keyed/conversion.h"
#include "client/keyed/workers_admin.h"
#include "client/streams/saved_position.h"
#include "client/streams/stream_admin.h"

namespace millrace::client::group {

namespace {

std::vector<GroupDescription::Segment> describe_segments(const Offsets& offsets) {
    std::vector<GroupDescription::Segment> segments;
    for (const auto& [segment, offset] : offsets) segments.push_back({segment.stream, segment.id, offset});
    std::ranges::sort(segments, {}, [](const auto& segment) { return std::tie(segment.stream, segment.id); });
    return segments;
}

std::string missing_readers(const State& state, const std::string& checkpoint) {
    std::string text;
    for (const std::string& reader : state.checkpoints.missing.at(checkpoint))
        text += (text.empty() ? "" : ", ") + reader;
    return text + ". A reader confirms a checkpoint when it reads; take dead readers offline";
}

Result<Updates> plan_checkpoint(const State& state, const std::string& name) {
    if (state.checkpoints.offsets.contains(name))
        return Error{ErrorCode::kAlreadyExists, "the group already has a checkpoint " + name};
    const auto pending = state.checkpoints.pending();
    if (!pending.empty() && std::ssize(pending) >= state.config.pending_checkpoints_max) {
        return Error{ErrorCode::kFailedPrecondition, "too many checkpoints are pending; the oldest waits for " +
                                                         missing_readers(state, pending.front())};
    }
    Updates updates;
    begin_checkpoint(state, name, updates);
    return updates;
}

// Whether this error of find_frontier() means that the group's stream was deleted. A stream that the group has finished
// can have open segments only if it was recreated.
bool shows_deletion(const Error& error, const Cut& offsets) {
    return error.is(ErrorCode::kNotFound) || (error.is(ErrorCode::kInvalidArgument) && offsets.empty());
}

Task<Result<bool>> is_of_earlier_stream(ClientCore& client, StreamName stream, Cut cut) {
    if (cut.empty()) co_return false;
    // One segment shows it, and offset 0 needs no bytes. The reset itself reports whatever else is wrong.
    Position first{std::move(stream), {{cut.begin()->first, 0}}};
    const auto standing = co_await find_saved_position(client, "the position", std::move(first));
    co_return standing && *standing == Standing::kEarlierStream;
}

// Removes the streams in which the group can never read again. kNotFound: that would leave none.
Task<Result<Config>> without_deleted_streams(ClientCore& client, Config config) {
    Config kept = config;
    for (const auto& [stream, from] : config.from) {
        MR_CO_TRY(const bool exists, co_await stream_exists(client, stream));
        MR_CO_TRY(const bool ended, co_await is_of_earlier_stream(client, stream, config.end_of(stream)));
        if (exists && !ended) continue;
        kept.from.erase(stream);
        kept.until.erase(stream);
        if (kept.from.empty()) co_return Error{ErrorCode::kNotFound, "stream " + stream.to_string() + " was deleted"};
    }
    co_return kept;
}

// Fails unless the user may write the segments of this internal name.
Task<Result<void>> check_may_write(ControllerClient& controller, std::string scope, std::string name) {
    proto::pravega::StreamInfo request;
    request.set_scope(std::move(scope));
    request.set_stream(std::move(name));
    request.set_accessoperation(proto::pravega::StreamInfo::WRITE);
    MR_CO_TRY_VOID(co_await ask(controller, proto::kGetDelegationTokenMethod, request));
    co_return ok();
}

}  // namespace

Task<Result<State>> GroupAdmin::with_replica(GroupName group, std::function<Task<Result<void>>(Replica&)> work,
                                             ReplayLimits* limits) {
    MR_CO_TRY_VOID(check_group_name(group));
    Replica replica{client_, std::move(group), limits};
    auto done = co_await replica.refresh();
    if (done && work) done = co_await work(replica);
    co_await replica.close();
    if (!done) co_return done.error();
    co_return replica.state();
}

Task<Result<Config>> GroupAdmin::stored_config(GroupName group) {
    MR_CO_TRY_VOID(check_group_name(group));
    co_return co_await fetch_config(client_.controller, std::move(group));
}

Task<Result<bool>> GroupAdmin::create(GroupName group, GroupConfig config) {
    MR_CO_TRY_VOID(check_group_name(group));
    MR_CO_TRY(Config wanted, co_await to_stored_config(client_, config));
    const Updates notes = co_await note_starts(client_, std::move(config));
    wanted.generation = 0;
    client_.runtime.random.fill(wanted.id);
    MR_CO_TRY(const Config stored, co_await create_group(client_.controller, group, wanted));
    const auto add_notes = [&](Replica& replica) -> Task<Result<void>> {
        if (stored.id != wanted.id || notes.empty()) co_return ok();
        co_return co_await replica.write(
            [&](const State& state) { return state.config.generation == stored.generation ? notes : Updates{}; });
    };
    // Java readers expect the initial state to exist.
    if (!client_.controller.is_dry_run()) MR_CO_TRY_VOID(co_await with_replica(group, add_notes));
    co_return stored.id == wanted.id;
}

Task<Result<std::vector<std::string>>> GroupAdmin::list(std::string scope) {
    MR_CO_TRY_VOID(check_internal_name("scope", scope));
    MR_CO_TRY(const auto streams, co_await client_.controller.list_streams(scope));
    std::vector<std::string> groups;
    for (const std::string& stream : streams) {
        if (stream.starts_with(kStateStreamPrefix)) groups.push_back(stream.substr(kStateStreamPrefix.size()));
    }
    std::ranges::sort(groups);
    co_return groups;
}

Task<Result<GroupConfig>> GroupAdmin::configuration(GroupName group) {
    MR_CO_TRY(const Config config, co_await stored_config(std::move(group)));
    co_return co_await to_complete_config(client_, config);
}

Task<Result<GroupAdmin::Snapshot>> GroupAdmin::snapshot(GroupName group, ReplayLimits* limits) {
    std::int64_t revision = 0;
    const auto note = [&revision](Replica& replica) -> Task<Result<void>> {
        revision = replica.revision();
        co_return ok();
    };
    MR_CO_TRY(State state, co_await with_replica(group, note, limits));
    MR_CO_TRY(const bool predates, co_await predates_restore(client_, std::move(group), revision));
    co_return Snapshot{std::move(state), predates};
}

Task<Result<Position>> GroupAdmin::position_of(StreamName stream, Frontier frontier, bool predates) {
    MR_CO_TRY(const std::uint32_t history, co_await history_in(client_, stream, predates));
    MR_CO_TRY(Cut offsets, co_await complete_offsets(client_, stream, std::move(frontier)));
    co_return Position{std::move(stream), std::move(offsets), history};
}

Task<Result<std::optional<keyed::WorkersAdmin>>> GroupAdmin::workers_of(GroupName group, bool converts) {
    MR_CO_TRY(const State state, co_await with_replica(group));
    MR_CO_TRY(auto workers, co_await keyed::WorkersAdmin::load_if_marked(client_, group, state));
    const std::optional<TableName> table = marked_table(state);
    if (workers || !table || !converts || client_.controller.is_dry_run()) co_return workers;
    MR_CO_TRY_VOID(co_await keyed::convert_for_reset(client_, group, *table));
    co_return co_await keyed::WorkersAdmin::load(client_, group);
}

Task<Result<GroupDescription>> GroupAdmin::describe(GroupName group) { return describe_now(std::move(group), nullptr); }

Task<Result<GroupDescription>> GroupAdmin::describe_within(GroupName group, ReplayLimits& limits) {
    return describe_now(std::move(group), &limits);
}

Task<Result<GroupDescription>> GroupAdmin::describe_now(GroupName group, ReplayLimits* limits) {
    MR_CO_TRY(Snapshot now, co_await snapshot(group, limits));
    MR_CO_TRY(const auto workers, co_await keyed::WorkersAdmin::load_if_marked(client_, group, now.state));
    const std::optional<TableName> table = marked_table(now.state);
    if (workers) now = {workers->state(), workers->predates_restore()};
    MR_CO_TRY(GroupDescription description, co_await description_of(std::move(now.state), now.predates_restore));
    if (table) description.workers = GroupDescription::Workers{.table = *table};
    if (workers) MR_CO_TRY_VOID(co_await workers->add_ranges(description));
    co_return description;
}

Task<Result<GroupDescription>> GroupAdmin::description_of(State state, bool predates) {
    if (!state.future.empty()) {
        MR_CO_TRY(const auto finished, co_await finished_before_start(client_, state.config));
        drop_predecessors(state, finished);
    }
    GroupDescription description;
    MR_CO_TRY(description.config, co_await to_complete_config(client_, state.config));
    description.marked = is_marked(state);
    description.generation = state.config.generation;
    const auto leased = leased_readers(state);
    for (const auto& [reader, held] : state.assigned)
        description.readers.push_back({reader, describe_segments(held), leased.contains(reader)});
    description.unassigned = describe_segments(state.unassigned);
    description.pending_checkpoints = state.checkpoints.pending();
    const Offsets active = state.active();
    const FinishedStreams finished = finished_streams(state);
    for (const auto& [stream, from] : state.config.from) {
        GroupDescription::Stream one{{stream, cut_of(active, stream)}};
        const Cut until = state.config.end_of(stream);
        const auto frontier = co_await find_frontier(client_, stream, one.position.offsets, until);
        if (frontier && finished.contains(stream)) {
            MR_CO_TRY(one.deleted, co_await was_replaced(client_, stream, finished.at(stream)));
        }
        if (frontier && !one.deleted) {
            MR_CO_TRY(one.position, co_await position_of(stream, *frontier, predates));
            one.position.partition_starts = noted_starts(state, stream);
            MR_CO_TRY(one.unread_bytes, co_await bytes_after(client_, stream, *frontier, until));
        } else if (!frontier) {
            one.deleted = shows_deletion(frontier.error(), one.position.offsets);
            if (!one.deleted) co_return frontier.error();
        }
        description.unread_bytes += one.unread_bytes;
        description.streams.push_back(std::move(one));
    }
    co_return description;
}

Task<Result<std::vector<UnreadPart>>> unread_parts(ClientCore& client, const GroupDescription& group,
                                                   std::size_t index) {
    const Position& position = group.streams.at(index).position;
    const std::optional<Position>& end = group.config.streams.at(index).until;
    const Cut until = end ? end->offsets : Cut{};
    MR_CO_TRY(const auto frontier, co_await find_frontier(client, position.stream, position.offsets, until));
    co_return co_await parts_after(client, position.stream, frontier, until);
}

Task<Result<void>> GroupAdmin::remove(GroupName group) {
    MR_CO_TRY(Config config, co_await stored_config(group));
    // The table outlives the group, and should fit the output. But a failure must not prevent the deletion.
    if (!client_.controller.is_dry_run()) {
        const auto workers = co_await keyed::WorkersAdmin::load(client_, group);
        if (workers && *workers) {
            // Any reader may remove the workers of a group without an owner, but a refused deletion must not.
            io::pravega::controller::stream::api::grpc::v1::ReaderGroupInfo info;
            info.set_scope(group.scope);
            info.set_readergroup(group.group);
            const Result<std::string> tried = co_await client_.controller.call(
                proto::kDeleteReaderGroupMethod.dry_run_path(), info.SerializeAsString());
            if (!tried && tried.error().is(ErrorCode::kPermissionDenied)) co_return tried.error();
            (void)co_await (*workers)->complete_commits();
        }
    }
    co_return co_await delete_group(client_.controller, std::move(group), std::move(config));
}

Task<Result<void>> GroupAdmin::reader_offline(GroupName group, std::string reader) {
    MR_CO_TRY(const auto workers, co_await workers_of(group));
    if (workers) co_return co_await workers->remove_worker(std::move(reader));
    const auto decide = [&](const State& state) -> Result<Updates> {
        if (!state.assigned.contains(reader))
            return Error{ErrorCode::kNotFound, "reader group " + group.to_string() + " has no reader " + reader};
        Updates updates;
        add_removal(state, reader, updates);
        return updates;
    };
    const auto take_offline = [&](Replica& replica) -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await check_group_history(client_, replica));
        co_return co_await replica.write(decide);
    };
    MR_CO_TRY_VOID(co_await with_replica(group, take_offline));
    co_return ok();
}

Task<Result<void>> GroupAdmin::recover_readers(GroupName group, bool unmarks) {
    if (client_.controller.is_dry_run()) co_return ok();
    MR_CO_TRY(const auto workers, co_await workers_of(group));
    if (workers && !unmarks) co_return ok();
    if (workers) co_return co_await workers->unmark();
    const auto recover = [&](Replica& replica) -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await check_group_history(client_, replica));
        co_return co_await recover_ended_stays(client_, replica, unmarks);
    };
    // A reader that the recovery does not see opens its bookmark after this ticket.
    MR_CO_TRY(const std::uint64_t ticket, co_await take_ticket(client_.controller));
    MR_CO_TRY_VOID(co_await with_replica(group, recover));
    if (!unmarks) recovered_[group.to_string()] = ticket;
    co_return ok();
}

Task<Result<Checkpoint>> GroupAdmin::to_checkpoint(std::string name, State state, Offsets offsets, bool predates) {
    Checkpoint checkpoint{std::move(name), {}};
    const FinishedStreams finished = finished_streams(state);
    for (const auto& [stream, from] : state.config.from) {
        const Cut cut = cut_of(offsets, stream);
        const std::optional<SegmentId> last = finished.contains(stream) ? finished.at(stream) : std::nullopt;
        if (cut.empty() && last) {
            MR_CO_TRY(const bool replaced, co_await was_replaced(client_, stream, last));
            // The end of a new stream that is sealed already would skip its events.
            if (replaced) continue;
        }
        auto frontier = co_await find_frontier(client_, stream, cut, state.config.end_of(stream));
        if (!frontier && !shows_deletion(frontier.error(), cut)) co_return frontier.error();
        if (!frontier) continue;
        MR_CO_TRY(Position position, co_await position_of(stream, std::move(*frontier), predates));
        position.partition_starts = noted_starts(state, stream);
        checkpoint.positions.push_back(std::move(position));
    }
    if (checkpoint.positions.empty())
        co_return Error{ErrorCode::kNotFound, "the group has no position, because all its streams were deleted"};
    co_return checkpoint;
}

Task<Result<Checkpoint>> GroupAdmin::checkpoint(GroupName group, std::string name, Millis timeout) {
    if (name.empty()) name = random_name(client_.runtime.random, "checkpoint");
    MR_CO_TRY_VOID(check_user_name("checkpoint", name));
    Clock& clock = client_.runtime.clock;
    const auto deadline = Deadline::after(clock, std::clamp<Millis>(timeout, Millis{}, std::chrono::years{1}));
    MR_CO_TRY(const auto workers, co_await workers_of(group));
    if (workers) {
        MR_CO_TRY(const records::WorkersCheckpoint taken, co_await workers->checkpoint(name, deadline.when()));
        const State state = workers->state_at(taken.positions());
        if (subscription_of(state.config) == GroupConfig::Subscription::kReleaseAtCheckpoint)
            MR_CO_TRY_VOID(co_await publish_checkpoint(client_, group, state.config, state.unassigned, {}));
        co_return co_await to_checkpoint(name, state, state.unassigned, false);
    }
    const auto take = [&](Replica& replica) -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await check_group_history(client_, replica));
        MR_CO_TRY_VOID(co_await replica.write([&](const State& state) { return plan_checkpoint(state, name); }));
        while (replica.state().checkpoints.missing.contains(name)) {
            if (deadline.passed(clock)) {
                co_return Error{ErrorCode::kTimedOut,
                                "checkpoint " + name + " still waits for " + missing_readers(replica.state(), name),
                                Fate::kUnknown};
            }
            co_await replica.wait(deadline.when());
            MR_CO_TRY_VOID(co_await replica.refresh());
        }
        co_return ok();
    };
    MR_CO_TRY(const State state, co_await with_replica(group, take));
    if (!state.checkpoints.offsets.contains(name)) {
        co_return Error{ErrorCode::kCancelled,
                        "checkpoint " + name + " was dropped by a reset or by newer checkpoints; try again"};
    }
    const Offsets& offsets = state.checkpoints.offsets.at(name);
    // Do this here, because the group may have no reader to do it.
    if (subscription_of(state.config) == GroupConfig::Subscription::kReleaseAtCheckpoint) {
        MR_CO_TRY_VOID(co_await publish_checkpoint(client_, group, state.config, offsets, finished_streams(state)));
    }
    co_return co_await to_checkpoint(name, state, offsets, false);
}

Task<Result<Checkpoint>> GroupAdmin::last_checkpoint(GroupName group) {
    MR_CO_TRY(const Snapshot now, co_await snapshot(group));
    const auto& [state, predates] = now;
    MR_CO_TRY(const auto workers, co_await keyed::WorkersAdmin::load_if_marked(client_, group, state));
    if (workers) {
        // Workers take no checkpoints by themselves. The position that all of them have reached serves as one.
        const records::WorkersCheckpoint& last = workers->record().checkpoint();
        const State then = last.positions().empty() ? workers->state() : workers->state_at(last.positions());
        co_return co_await to_checkpoint(last.name(), then, then.unassigned, workers->predates_restore());
    }
    const Checkpoints& all = state.checkpoints;
    // `last` misses a checkpoint that had no reader to wait for.
    const auto newest = std::find_if(all.names.rbegin(), all.names.rend(), [&](const std::string& name) {
        return !is_silent(name) && all.offsets.contains(name) && !all.missing.contains(name);
    });
    if (newest != all.names.rend()) co_return co_await to_checkpoint(*newest, state, all.offsets.at(*newest), predates);
    if (!all.last.empty()) co_return co_await to_checkpoint("", state, all.last, predates);
    co_return Error{ErrorCode::kFailedPrecondition,
                    "reader group " + group.to_string() + " has no checkpoint since its creation or last reset"};
}

Task<Result<void>> GroupAdmin::reset(GroupName group, GroupConfig config) {
    MR_CO_TRY(const State state, co_await with_replica(group));
    // The workers of version 0.7 notice a reset by themselves.
    if (!has_ranges(state)) co_return co_await reset_readers(std::move(group), std::move(config));
    MR_CO_TRY(const auto workers, co_await keyed::WorkersAdmin::load(client_, group));
    const TableName table = workers ? keyed::table_of(workers->record()) : marked_table(state).value_or(TableName{});
    if (table.table.empty()) co_return co_await reset_workers(std::move(group), std::move(config), {});
    co_return Error{
        ErrorCode::kFailedPrecondition,
        "the workers of group " + group.to_string() + " keep states in table " + table.to_string() +
            ". Choose what happens to them, with `--state keep` or `--state clear`, or with reset_workers()"};
}

Task<Result<void>> GroupAdmin::reset_workers(GroupName group, GroupConfig config, WorkerReset how) {
    MR_CO_TRY(const auto workers, co_await workers_of(group, true));
    if (workers) co_return co_await workers->reset(std::move(config), how);
    co_return co_await reset_readers(std::move(group), std::move(config));
}

Task<Result<bool>> GroupAdmin::erase_key(GroupName group, std::string key) {
    MR_CO_TRY(const auto workers, co_await workers_of(group, true));
    MR_CO_TRY(const State state, co_await with_replica(group));
    const TableName table = workers ? keyed::table_of(workers->record()) : marked_table(state).value_or(TableName{});
    if (!table.table.empty() && client_.controller.is_dry_run()) {
        const std::string log = std::string{kStateStreamPrefix} + group.group;
        MR_CO_TRY_VOID(co_await check_may_write(client_.controller, group.scope, log));
        MR_CO_TRY_VOID(co_await check_may_write(client_.controller, table.scope, table.table + "_kvtable"));
        co_return false;
    }
    if (!table.table.empty() && workers) co_return co_await workers->erase_key(std::move(key));
    co_return Error{ErrorCode::kFailedPrecondition,
                    "reader group " + group.to_string() + " has no workers with a table"};
}

Task<Result<void>> GroupAdmin::reset_readers(GroupName group, GroupConfig config) {
    const bool is_dry_run = client_.controller.is_dry_run();
    const std::uint64_t ticket = recovered_[group.to_string()];
    if (!is_dry_run) recovered_.erase(group.to_string());
    const auto restart = [&](Replica& replica) -> Task<Result<void>> {
        MR_CO_TRY(Config next, co_await to_stored_config(client_, config));
        const bool sets_flag = !is_dry_run && !replica.state().resetting;
        for (bool accepted = false; !accepted;) {
            MR_CO_TRY(const Config current, co_await fetch_config(client_.controller, group));
            next.id = current.id;
            next.generation = current.generation;
            // If this process dies after the controller's update, the flag makes the readers finish the reset.
            if (!is_dry_run)
                MR_CO_TRY_VOID(co_await replica.write([](const State&) { return Updates{SetResetting{true}}; }));
            const Result<bool> updated = co_await update_config(client_.controller, group, next, ticket);
            // After a refusal, the flag would make the group wait for a reset that never comes.
            if (!updated && updated.error().fate() == Fate::kNotApplied && sets_flag) {
                (void)co_await replica.write([&](const State& state) {
                    return state.config.generation == next.generation ? Updates{SetResetting{false}} : Updates{};
                });
            }
            MR_CO_TRY(accepted, updated);
        }
        if (is_dry_run) co_return ok();
        ++next.generation;
        auto first = co_await first_state(client_, next);
        if (!first) co_return std::move(first).error().with_unknown_fate();
        const Updates notes = co_await note_starts(client_, config);
        co_return co_await replica.write([&](const State& state) {
            if (state.config.generation > next.generation) return Updates{};
            // A reader has finished the reset.
            if (state.config.generation == next.generation) return Updates{notes};
            Updates updates{*first};
            updates.insert(updates.end(), notes.begin(), notes.end());
            keep_mark(state, updates);
            return updates;
        });
    };
    MR_CO_TRY_VOID(co_await with_replica(group, restart));
    co_return ok();
}

Task<Result<void>> GroupAdmin::reset_to_checkpoint(GroupName group, Checkpoint checkpoint) {
    MR_CO_TRY(GroupConfig config, co_await config_at(group, std::move(checkpoint)));
    co_return co_await reset(std::move(group), std::move(config));
}

Task<Result<GroupConfig>> GroupAdmin::config_at(GroupName group, Checkpoint checkpoint) {
    MR_CO_TRY(const Config stored, co_await stored_config(group));
    MR_CO_TRY(Config config, co_await without_deleted_streams(client_, stored));
    const std::string foreign = "the checkpoint does not belong to group " + group.to_string() + ": it ";
    for (auto& [stream, cut] : config.from) cut.clear();
    for (const auto& [stream, offsets, history, starts] : checkpoint.positions) {
        if (config.from.contains(stream)) {
            config.from[stream] = offsets;
            continue;
        }
        MR_CO_TRY(const bool exists, co_await stream_exists(client_, stream));
        if (exists && !stored.from.contains(stream)) {
            co_return Error{ErrorCode::kInvalidArgument,
                            foreign + "names stream " + stream.to_string() + ", which the group does not read"};
        }
    }
    std::set<StreamName> replaced;
    std::optional<GroupDescription> now;
    for (const auto& [stream, cut] : config.from) {
        MR_CO_TRY(bool is_new, co_await is_of_earlier_stream(client_, stream, cut));
        if (cut.empty()) {
            if (!now) {
                MR_CO_TRY(now, co_await describe(group));
            }
            is_new = std::ranges::any_of(now->streams,
                                         [&](const auto& one) { return one.deleted && one.position.stream == stream; });
        }
        if (is_new) replaced.insert(stream);
    }
    // A checkpoint that fits none of the streams is probably the wrong one, and the reset refuses it.
    if (replaced.size() == config.from.size()) replaced.clear();
    for (auto& [stream, cut] : config.from) {
        // The checkpoint precedes all events of the new stream.
        if (replaced.contains(stream)) cut.clear();
        if (!cut.empty() || replaced.contains(stream)) continue;
        // Java omits a stream that the group has read to its end.
        const auto end = co_await find_frontier(client_, stream, {}, config.end_of(stream));
        if (!end && !end.error().is(ErrorCode::kInvalidArgument)) co_return end.error();
        if (!end) co_return Error{ErrorCode::kInvalidArgument, foreign + "lacks stream " + stream.to_string()};
        cut = end->active;
    }
    // A checkpoint without histories may come from a client that omits finished segments.
    MR_CO_TRY(GroupConfig next, co_await to_complete_config(client_, config));
    for (GroupStream& one : next.streams) {
        const auto given = std::ranges::find(checkpoint.positions, one.stream, &Position::stream);
        if (one.from && given != checkpoint.positions.end() && given->history != 0) one.from = *given;
    }
    co_return next;
}

Task<Result<void>> GroupAdmin::reset_to_time(GroupName group, std::chrono::system_clock::time_point time) {
    MR_CO_TRY(const Config stored, co_await stored_config(group));
    MR_CO_TRY(const Config kept, co_await without_deleted_streams(client_, stored));
    MR_CO_TRY(GroupConfig config, co_await to_complete_config(client_, kept));
    StreamAdmin streams{client_};
    for (GroupStream& one : config.streams) {
        MR_CO_TRY(one.from, co_await streams.position_at(one.stream, time));
    }
    co_return co_await reset(std::move(group), std::move(config));
}

Task<Result<void>> GroupAdmin::release(GroupName group, Position position) {
    MR_CO_TRY(const Config config, co_await stored_config(group));
    const StreamName& stream = position.stream;
    const std::string who = "reader group " + group.to_string();
    if (subscription_of(config) != GroupConfig::Subscription::kManualRelease) {
        co_return Error{ErrorCode::kFailedPrecondition, who + " is not a subscriber with manual release"};
    }
    if (!config.from.contains(stream))
        co_return Error{ErrorCode::kInvalidArgument, who + " does not read stream " + stream.to_string()};
    MR_CO_TRY_VOID(co_await check_group_position(client_, "the position to release", stream, position));
    MR_CO_TRY(const Frontier frontier,
              co_await find_frontier(client_, stream, position.offsets, config.end_of(stream)));
    co_return co_await update_subscriber(client_.controller, group, config, stream, frontier.stream_cut());
}

}  // namespace millrace::client::group
