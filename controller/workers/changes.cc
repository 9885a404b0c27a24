// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/changes.h"

#include <ranges>

#include "common/telemetry/log.h"
#include "controller/service/group_config.h"
#include "controller/workers/crew.h"
#include "controller/workers/readiness.h"

namespace millrace::controller::workers {

namespace {

using records::WorkersRecord;
using store::StoredWorkers;
using Inputs = google::protobuf::RepeatedPtrField<records::WorkersInput>;

inline constexpr Feature kKeyRanges{7};

// Half of what a reply may have.
constexpr std::size_t kDescribedBytesMax = 2 * 1024 * 1024;
constexpr int kSkipsMax = 1'000;

stream::ReaderGroupName group_in(const Request& request) { return {request.scope(), request.group()}; }

Error refusal_for(const Request& request, const std::string& why) {
    return {ErrorCode::kFailedPrecondition, "reader group " + group_in(request).to_string() + " " + why};
}

Reply reply_with(const StoredWorkers& workers) {
    Reply reply;
    *reply.mutable_record() = workers.record;
    reply.set_refusal(refusal_of(workers));
    return reply;
}

struct Current {
    store::StoredReaderGroup group;
    std::optional<StoredWorkers> workers;

    bool is_meant_by(const Request& request) const {
        return group.record.id() == request.group_id() && group.record.generation() == request.generation();
    }
};

// The record comes first. A reset writes both, so a group of the request's generation proves that the record is too.
Task<Result<Current>> load_current(Context& context, stream::ReaderGroupName name) {
    MR_CO_TRY(std::optional<StoredWorkers> workers, co_await load_with_doubt(context, name));
    MR_CO_TRY(store::StoredReaderGroup group, co_await context.streams.reader_group(name));
    co_return Current{std::move(group), std::move(workers)};
}

Result<void> check_meant(const Current& current, const Request& request) {
    if (!current.workers || current.workers->record.is_closed()) return refusal_for(request, "has no workers");
    if (!current.is_meant_by(request)) return refusal_for(request, "was reset meanwhile; try again");
    return ok();
}

// Returns the positions at which the inputs start, and takes them out of the inputs.
Result<proto::PlacesByStream> take_starts(Inputs& inputs, const records::ReaderGroupConfigRecord& config) {
    std::set<StreamName> read;
    for (const records::StreamPositionRecord& from : config.starting()) read.insert({from.scope(), from.stream()});
    proto::PlacesByStream starts;
    for (records::WorkersInput& input : inputs) {
        starts[proto::stream_of(input)] = proto::to_places(input.start());
        input.clear_start();
        input.clear_keeps_position();
        input.set_is_pruned(inputs.size() == 1);
    }
    if (std::ssize(starts) != inputs.size() || !std::ranges::equal(starts | std::views::keys, read))
        return Error{ErrorCode::kInvalidArgument, "the workers' inputs are not the streams of their group"};
    return starts;
}

Result<records::WorkersTable> table_in(const Request& request) {
    records::WorkersTable table;
    table.set_may_change(request.table().may_change());
    if (request.table().name().empty()) return table;
    MR_TRY_VOID(check_user_name("scope", request.table().scope()));
    MR_TRY_VOID(check_user_name("table", request.table().name()));
    table.set_scope(request.table().scope());
    table.set_name(request.table().name());
    table.set_key_bytes(request.table().key_bytes());
    return table;
}

Task<Result<void>> create_record(Context& context, Request request, store::StoredReaderGroup group) {
    WorkersRecord record;
    record.set_nonce(context.runtime.random.next());
    MR_CO_TRY(const std::uint32_t history, co_await history_of(context, group_in(request)));
    record.set_history(history);
    record.set_doubt(request.doubt());
    MR_CO_TRY(*record.mutable_table(), table_in(request));
    *record.mutable_routing() = request.routing();
    *record.mutable_skips() = request.skips();
    *record.mutable_inputs() = request.inputs();
    MR_CO_TRY(const proto::PlacesByStream starts, take_starts(*record.mutable_inputs(), group.record.config()));
    records::RangeRecord& range = *record.add_ranges();
    range.set_id(new_range_id(0, context.runtime.random));
    range.set_high(1);
    store::WorkersStore::NewRanges first{{range.id(), proto::encode_places(starts)}};
    MR_CO_TRY_VOID(co_await context.store.create(group_in(request), group, record, std::move(first)));
    MR_LOG_INFO("reader group has workers", {"group", group_in(request).to_string()});
    co_return ok();
}

Task<Result<void>> change_table(Context& context, Request request, StoredWorkers workers) {
    WorkersRecord next = workers.record;
    MR_CO_TRY(*next.mutable_table(), table_in(request));
    next.mutable_table()->set_may_change(true);
    next.clear_ended();
    if (next.doubt() != WorkersRecord::RESTORED) next.set_doubt(request.doubt());
    MR_CO_TRY_VOID(co_await context.store.replace(workers, next));
    co_return co_await release_table(context, workers.record.table(), request.group_id());
}

// Gives each range an heir that goes on in the kept streams.
Result<void> add_continuations(Deal& deal, const WorkersRecord& record, const RangePlaces& places,
                               const std::set<StreamName>& kept, const proto::PlacesByStream& starts) {
    Inputs& inputs = *deal.next().mutable_inputs();
    const bool stays_pruned = inputs.size() == 1 && std::ranges::any_of(record.inputs(), [&](const auto& input) {
                                  return input.is_pruned() && kept.contains(proto::stream_of(input));
                              });
    for (records::WorkersInput& input : inputs) {
        input.set_is_pruned(stays_pruned);
        const auto same = [&](const auto& old) { return proto::stream_of(old) == proto::stream_of(input); };
        const auto old = std::ranges::find_if(record.inputs(), same);
        if (kept.contains(proto::stream_of(input))) *input.mutable_partition_starts() = old->partition_starts();
    }
    const proto::PlacesByStream lowest = lowest_of(places);
    for (int i = 0; i < record.ranges_size(); ++i) {
        const records::RangeRecord& range = record.ranges(i);
        proto::PlacesByStream own = places[static_cast<std::size_t>(i)];
        if (own.empty())
            return Error{ErrorCode::kFailedPrecondition, "a recovery has lost the position of a key range. Choose one"};
        if (!stays_pruned) own = widened(record, range, own, lowest);
        for (const auto& [stream, start] : starts) {
            if (!kept.contains(stream)) own[stream] = start;
        }
        Heir heir;
        heir.set_low(range.low());
        heir.set_high(range.high());
        deal.add(heir, own);
    }
    return ok();
}

Task<Result<void>> restart_ranges(Context& context, Request request, StoredWorkers workers,
                                  store::WorkersStore::GroupChange group) {
    const WorkersRecord& record = workers.record;
    std::set<StreamName> kept;
    for (const records::WorkersInput& input : request.inputs()) {
        const auto same = [&](const auto& old) { return proto::stream_of(old) == proto::stream_of(input); };
        if (input.keeps_position() && std::ranges::any_of(record.inputs(), same)) kept.insert(proto::stream_of(input));
    }
    Inputs inputs = request.inputs();
    MR_CO_TRY(const proto::PlacesByStream starts, take_starts(inputs, group.now.config()));
    MR_CO_TRY(const std::uint32_t history, co_await history_of(context, workers.name));
    if (request.dry_run()) co_return ok();

    Deal deal{context, workers};
    MR_CO_TRY(const RangePlaces places, co_await deal.fence_all(record.doubt() == WorkersRecord::RESTORED));
    WorkersRecord& next = deal.next();
    *next.mutable_inputs() = inputs;
    next.set_history(history);
    next.set_reset_by(request.request());
    next.clear_doubt();
    next.clear_checkpoint();
    next.clear_has_timers();
    next.clear_expires_since_ms();
    records::WorkersTable& table = *next.mutable_table();
    // A recovery may have replaced the table, and has dropped its guard.
    const bool is_lost = record.doubt() == WorkersRecord::LOST_STATES;
    if (is_lost || record.doubt() == WorkersRecord::RESTORED) table.set_number(0);
    table.set_adopts(true);
    // Otherwise a mistyped name would drop the states that the reset has kept.
    if (is_lost || request.action() == Request::CLEAR || table.name().empty()) table.set_may_change(true);
    if (request.action() == Request::CLEAR && !table.name().empty()) {
        table.set_clears(true);
        next.clear_ended();
    }
    if (kept.empty()) {
        *next.mutable_routing() = request.routing();
        next.clear_skips();
        Heir whole;
        whole.set_high(1);
        deal.add(whole, starts);
    } else {
        MR_CO_TRY_VOID(add_continuations(deal, record, places, kept, starts));
    }
    co_return co_await deal.finish("a reset", std::move(group));
}

Task<Result<void>> close_ranges(Context& context, Request request, StoredWorkers workers,
                                store::WorkersStore::GroupChange group) {
    // No range had a worker in that revision, so the caller knows the final positions.
    const auto has_worker = [](const records::RangeRecord& range) { return range.worker() != 0; };
    if (workers.record.revision() != request.revision() || std::ranges::any_of(workers.record.ranges(), has_worker))
        co_return refusal_for(request, "has a worker again. Stop it, and try again");
    if (request.dry_run()) co_return ok();
    WorkersRecord next = workers.record;
    next.set_is_closed(true);
    next.set_reset_by(request.request());
    co_return co_await context.store.replace(std::move(workers), std::move(next), {}, std::move(group));
}

// The states must go even if no worker runs.
Task<Result<void>> finish_clearing(Context& context, stream::ReaderGroupName name) {
    for (;;) {
        MR_CO_TRY(const std::optional<StoredWorkers> workers, co_await context.store.load(name));
        if (!workers || workers->record.is_closed() || is_table_ready(workers->record)) co_return ok();
        MR_CO_TRY_VOID(co_await prepare_table(context, *workers));
    }
}

}  // namespace

Task<Result<Reply>> describe_workers(Context& context, Request request) {
    MR_CO_TRY(const Current current, co_await load_current(context, group_in(request)));
    if (!current.workers) co_return Reply{};
    const StoredWorkers& workers = *current.workers;
    Reply reply = reply_with(workers);
    if (!request.with_positions()) co_return reply;
    MR_CO_TRY(const RangePlaces places, co_await load_places(context, workers));
    if (std::ranges::any_of(places, [](const auto& one) { return one.empty(); })) {
        MR_CO_TRY(const auto now, co_await context.store.stat(workers.name));
        if (!now || now->changed != workers.stat.changed)
            co_return Error{ErrorCode::kVersionMismatch, "the key ranges are changing"};
    }
    const proto::PlacesByStream highest = highest_of(workers.record, places);
    *reply.mutable_lowest() = proto::to_positions(lowest_of(places));
    *reply.mutable_highest() = proto::to_positions(highest);
    if (const auto laggard = laggard_among(places, highest))
        reply.set_laggard(spell_range(workers.record.ranges(*laggard)));
    for (std::size_t i = 0, bytes = 0; i < places.size() && bytes < kDescribedBytesMax; ++i) {
        *reply.add_ranges()->mutable_positions() = proto::to_positions(places[i]);
        bytes += reply.ranges().rbegin()->ByteSizeLong();
    }
    co_return reply;
}

Task<Result<Reply>> start_workers(Context& context, Request request) {
    if (!context.streams.allows(kKeyRanges)) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "workers need feature level 7. Upgrade all nodes, and run `millrace cluster finish-upgrade`"};
    }
    MR_CO_TRY(const Current current, co_await load_current(context, group_in(request)));
    // Without a request number, the caller only asks whether it may begin to convert the group.
    const bool may_write = request.request() != 0 && current.is_meant_by(request);
    if (!current.workers && (!may_write || request.inputs().empty())) co_return Reply{};
    if (!current.workers) {
        MR_CO_TRY_VOID(co_await create_record(context, request, current.group));
    } else {
        const WorkersRecord& record = current.workers->record;
        if (!may_write || record.is_closed() || !record.table().may_change() || record.table().clears() ||
            table_name(record.table()) == table_name(request.table()))
            co_return reply_with(*current.workers);
        MR_CO_TRY_VOID(co_await change_table(context, request, *current.workers));
    }
    request.set_with_positions(false);
    co_return co_await describe_workers(context, std::move(request));
}

Task<Result<Reply>> reset_workers(Context& context, Request request) {
    MR_CO_TRY(const Current current, co_await load_current(context, group_in(request)));
    if (!current.workers && request.action() == Request::REMOVE) co_return Reply{};
    if (!current.workers) co_return refusal_for(request, "has no workers");
    const StoredWorkers& workers = *current.workers;
    if (table_name(workers.record.table()) != table_name(request.table()))
        co_return refusal_for(request, "has another table now; try again");
    if (request.action() == Request::REMOVE) {
        if (!workers.record.is_closed() || !current.is_meant_by(request) || request.dry_run()) co_return Reply{};
        MR_CO_TRY_VOID(co_await release_table(context, workers.record.table(), request.group_id()));
        MR_CO_TRY_VOID(co_await remove_workers(context, workers.name, current.group.created));
        co_return Reply{};
    }
    if (request.request() == 0 || workers.record.reset_by() != request.request()) {
        MR_CO_TRY_VOID(check_meant(current, request));
        service::pb::ReaderGroupConfiguration config;
        const bool restarts = request.action() == Request::KEEP || request.action() == Request::CLEAR;
        if (!config.ParseFromString(request.config()) || (!restarts && request.action() != Request::CLOSE) ||
            request.generation() == INT64_MAX)
            co_return Error{ErrorCode::kInvalidArgument, "the request of resetWorkers is malformed"};
        store::WorkersStore::GroupChange group{current.group, current.group.record};
        MR_CO_TRY(*group.now.mutable_config(), service::to_group_config(config));
        group.now.set_generation(request.generation() + 1);
        MR_CO_TRY_VOID(co_await (restarts ? restart_ranges : close_ranges)(context, request, workers, group));
    }
    if (!request.dry_run() && request.action() == Request::CLEAR)
        MR_CO_TRY_VOID(co_await finish_clearing(context, workers.name));
    co_return Reply{};
}

Task<Result<Reply>> skip_events(Context& context, Request request) {
    MR_CO_TRY(const Current current, co_await load_current(context, group_in(request)));
    MR_CO_TRY_VOID(check_meant(current, request));
    if (request.skips_size() != 1) co_return Error{ErrorCode::kInvalidArgument, "a call skips one event"};
    const StoredWorkers& workers = *current.workers;
    const std::string wanted = request.skips(0).SerializeAsString();
    if (std::ranges::any_of(workers.record.skips(), [&](const auto& one) { return one.SerializeAsString() == wanted; }))
        co_return Reply{};
    MR_CO_TRY(const RangePlaces places, co_await load_places(context, workers));
    const bool is_whole = std::ranges::none_of(places, [](const auto& one) { return one.empty(); });
    proto::PlacesByStream lowest = lowest_of(places);
    WorkersRecord next = workers.record;
    next.clear_skips();
    for (const records::SkippedEvent& skip : workers.record.skips()) {
        const SegmentPlaces& least = lowest[{skip.scope(), skip.stream()}];
        const auto place = least.upper_bound(SegmentId{skip.segment()});
        const bool is_spent = place == least.begin() || (std::prev(place)->first.value == skip.segment() &&
                                                         std::prev(place)->second.offset > skip.offset());
        if (!is_spent || !is_whole) *next.add_skips() = skip;
    }
    if (next.skips_size() >= kSkipsMax) co_return refusal_for(request, "has 1,000 events to skip, which is the limit");
    *next.add_skips() = request.skips(0);
    MR_CO_TRY_VOID(co_await context.store.replace(workers, std::move(next)));
    Reply reply;
    reply.set_is_new(true);
    co_return reply;
}

Task<Result<Reply>> note_checkpoint(Context& context, Request request, std::optional<proto::PlacesByStream> position) {
    MR_CO_TRY(Current current, co_await load_current(context, group_in(request)));
    MR_CO_TRY_VOID(check_meant(current, request));
    StoredWorkers next = *current.workers;
    if (!position || next.record.checkpoint().request() == request.request()) co_return reply_with(next);
    records::WorkersCheckpoint& checkpoint = *next.record.mutable_checkpoint();
    checkpoint.set_name(request.name());
    checkpoint.set_request(request.request());
    *checkpoint.mutable_positions() = proto::to_positions(*position);
    MR_CO_TRY_VOID(co_await context.store.replace(*current.workers, next.record));
    co_return reply_with(next);
}

// A decided commit keeps all its output, also when its group goes.
Task<Result<void>> remove_workers(Context& context, stream::ReaderGroupName group, metadata::ChangeId created) {
    MR_CO_TRY(const std::optional<StoredWorkers> workers, co_await context.store.load(group));
    if (!workers) co_return ok();
    MR_CO_TRY(const store::StoredReaderGroup now, co_await context.streams.reader_group(group));
    if (now.created != created) co_return ok();
    if (!workers->record.is_closed()) {
        WorkersRecord closed = workers->record;
        closed.set_is_closed(true);
        MR_CO_TRY_VOID(co_await context.store.replace(*workers, std::move(closed)));
    }
    Deal deal{context, *workers};
    MR_CO_TRY_VOID(co_await deal.fence_all(true));
    co_return co_await context.store.remove(*workers);
}

}  // namespace millrace::controller::workers
