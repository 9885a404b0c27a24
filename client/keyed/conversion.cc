// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/conversion.h"

#include "client/control/call_into.h"
#include "client/group/bookmarking.h"
#include "client/group/calls.h"
#include "client/group/config.h"
#include "client/group/group_history.h"
#include "client/group/skips.h"
#include "client/group/start_notes.h"
#include "client/group/worker_marks.h"
#include "client/keyed/state_table.h"
#include "client/keyed/workers_admin.h"
#include "client/streams/histories.h"
#include "client/table/calls.h"
#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "proto/controller/moments.h"

namespace millrace::client::keyed {

namespace {

using Record = records::WorkersRecord;

// Each further attempt follows a reset of the group.
constexpr int kConversionAttempts = 10;

std::string spell_table(const TableName& table) {
    return table.table.empty() ? "no table" : "table " + table.to_string();
}

Error other_table(const GroupName& group, const TableName& used, const TableName& given) {
    return {ErrorCode::kFailedPrecondition, "the workers of group " + group.to_string() + " have " + spell_table(used) +
                                                ", and this one has " + spell_table(given) +
                                                ". Give it the same, or run `millrace group reset " +
                                                group.to_string() + " --to head --state clear`"};
}

class Conversion {
public:
    Conversion(ClientCore& client, GroupName group, TableName table, int key_bytes, bool is_for_reset)
        : client_{client},
          group_{std::move(group)},
          name_{std::move(table)},
          key_bytes_{key_bytes},
          is_for_reset_{is_for_reset} {}

    Task<Result<records::WorkersReply>> run() {
        Result<records::WorkersReply> reply = co_await find_record();
        if (reply && !reply->record().is_closed()) {
            if (const Result<void> done = co_await finish(reply->record()); !done) reply = done.error();
        }
        co_await replica_.close();
        co_return reply;
    }

private:
    const group::State& state() const { return replica_.state(); }

    Task<Result<records::WorkersReply>> find_record() {
        MR_CO_TRY_VOID(co_await open_table());
        for (int attempt = 0; attempt < kConversionAttempts; ++attempt) {
            MR_CO_TRY(const group::Config config, co_await group::fetch_config(client_.controller, group_));
            records::WorkersRequest request = request_about(group_, config);
            request.mutable_table()->set_scope(name_.scope);
            request.mutable_table()->set_name(name_.table);
            request.mutable_table()->set_key_bytes(key_bytes_);
            // This first call changes nothing. It fails if the cluster's level is too low.
            MR_CO_TRY(records::WorkersReply reply, co_await start(request));
            const bool changes_table = reply.record().table().may_change() && table_of(reply.record()) != name_;
            if (reply.has_record() && (!changes_table || is_for_reset_)) co_return reply;
            if (reply.has_record()) {
                MR_CO_TRY(const std::optional<std::string> binding, co_await read_binding());
                if (binding) request.set_doubt(Record::OLD_STATES);
            } else {
                MR_CO_TRY_VOID(co_await take_over(config, request));
            }
            request.set_request(client_.runtime.random.next() | 1);
            MR_CO_TRY(reply, co_await start(request));
            if (reply.has_record()) co_return reply;
        }
        co_return Error{ErrorCode::kUnavailable, "reader group " + group_.to_string() + " keeps changing; try again"};
    }

    Task<Result<records::WorkersReply>> start(records::WorkersRequest request) {
        CallTimeouts timeouts = client_.controller.normally();
        timeouts.changes = true;
        auto reply = co_await ask(client_.controller, proto::kStartWorkersMethod, request, timeouts);
        if (!reply && reply.error().is(ErrorCode::kUnsupported))
            co_return Error{ErrorCode::kUnsupported,
                            "workers need a server of Millrace 0.8 or later. Upgrade it first"};
        co_return reply;
    }

    Task<Result<void>> open_table() {
        if (name_.table.empty()) co_return ok();
        Result<table::Layout> layout = co_await table::fetch_layout(client_.controller, name_);
        if (!layout && !layout.error().is(ErrorCode::kNotFound)) co_return layout.error();
        if (layout) key_bytes_ = layout->config.primary_key_bytes;
        if (std::cmp_less(key_bytes_, kSlotKeyBytes)) {
            co_return Error{ErrorCode::kInvalidArgument, "table " + name_.to_string() + " has keys of " +
                                                             std::to_string(key_bytes_) +
                                                             " bytes; states need at least 32"};
        }
        if (layout) table_.emplace(client_, std::move(*layout));
        co_return TableConfig{.primary_key_bytes = key_bytes_}.check();
    }

    // Fills in the request that creates the record.
    Task<Result<void>> take_over(group::Config config, records::WorkersRequest& request) {
        MR_CO_TRY_VOID(co_await replica_.refresh());
        // The caller of a reset may have died between its two steps.
        if (state().config.generation < config.generation) {
            MR_CO_TRY(const group::Update first, co_await group::first_state(client_, config));
            MR_CO_TRY_VOID(co_await replica_.write([&](const group::State& now) {
                group::Updates updates{first};
                group::keep_mark(now, updates);
                return now.config.generation < config.generation ? updates : group::Updates{};
            }));
        }
        MR_CO_TRY(const Record::Doubt doubt, co_await mark());
        request.set_doubt(doubt);
        request.mutable_table()->set_may_change(doubt == Record::OLD_STATES ||
                                                (doubt == Record::NONE && !group::has_old_states(state())));
        MR_CO_TRY_VOID(
            co_await group::recover_ended_stays(client_, replica_, false, std::bind_front(&Conversion::settle, this)));
        co_return co_await describe_start(request);
    }

    // Marks the group's state, in the record that removes its dead readers. The verdict on the table goes into that
    // record too, because it rests on the state as it was before.
    Task<Result<Record::Doubt>> mark() {
        for (;;) {
            if (const auto used = group::marked_table(state()); used && *used != name_)
                co_return other_table(group_, *used, name_);
            MR_CO_TRY(const bool predates, co_await group::predates_restore(client_, group_, replica_.revision()));
            if (group::has_ranges(state())) {
                if (predates) co_return Record::RESTORED;
                // Its record is lost, or the group is a mirror's copy.
                if (group::have_ranges_begun(state()) && !name_.table.empty()) co_return Record::LOST_STATES;
                co_return static_cast<Record::Doubt>(group::marked_doubt(state()));
            }
            MR_CO_TRY(const Record::Doubt doubt, co_await judge_table(predates));
            if (doubt == Record::NONE && !is_for_reset_)
                MR_CO_TRY_VOID(co_await group::check_group_history(client_, replica_));
            const std::int64_t judged = replica_.revision();
            MR_CO_TRY_VOID(co_await await_deaths());
            if (replica_.revision() != judged) continue;
            group::Updates updates;
            for (const auto& [reader, held] : state().assigned) group::add_removal(state(), reader, updates);
            group::add_ranges_mark(state(), name_, doubt, updates);
            MR_CO_TRY(const bool written, co_await replica_.try_write(std::move(updates)));
            if (written) co_return doubt;
            MR_CO_TRY_VOID(co_await replica_.refresh());
        }
    }

    Task<Result<void>> await_deaths() {
        Clock& clock = client_.runtime.clock;
        const std::string group = "reader group " + group_.to_string();
        group::FailureDetector detector;
        while (!state().assigned.empty()) {
            if (!group::has_state_mark(state()) || group::leased_readers(state()).size() != state().assigned.size()) {
                co_return Error{ErrorCode::kFailedPrecondition,
                                group + " has readers without state. Stop them, or use another group"};
            }
            for (const auto& [reader, held] : state().assigned) {
                // One new heartbeat proves nothing: it may have been in flight when its sender died.
                std::set<std::int64_t>& seen = heartbeats_[reader];
                seen.insert(state().distances.at(reader));
                if (seen.size() <= 2) continue;
                co_return Error{ErrorCode::kFailedPrecondition,
                                group + " has worker " + reader + " of Millrace 0.7. Stop all of those first"};
            }
            detector.observe(state(), clock.uptime());
            detector.log_works(clock.uptime());
            if (detector.dead_readers().size() == state().assigned.size()) break;
            co_await sleep_for(clock, detector.interval());
            MR_CO_TRY_VOID(co_await replica_.refresh());
        }
        co_return ok();
    }

    Task<Result<std::optional<std::string>>> read_binding() {
        if (!table_) co_return std::nullopt;
        MR_CO_TRY(std::optional<std::string> binding, co_await table_->read_binding());
        if (!binding || *binding == kAcceptedLoss || binding->starts_with("1 " + group_.to_string() + " "))
            co_return binding;
        co_return Error{ErrorCode::kFailedPrecondition, "table " + name_.to_string() +
                                                            " holds the states of another group than " +
                                                            group_.to_string() + ". Use another table"};
    }

    // By the rules of version 0.7.
    Task<Result<Record::Doubt>> judge_table(bool predates) {
        MR_CO_TRY(const std::optional<std::string> binding, co_await read_binding());
        if (binding == kAcceptedLoss) co_return Record::NONE;
        if (predates) co_return Record::RESTORED;
        if (!binding && group::has_old_states(state())) co_return Record::LOST_STATES;
        if (!table_) co_return Record::NONE;
        if (!binding) {
            // A reset has deleted the bookmark that says whether this commit has happened.
            MR_CO_TRY(const std::vector<FoundSlot> slots, co_await table_->list_slots(kOldSlotPrefix));
            const auto is_empty = [](const FoundSlot& slot) { return slot.staged.empty(); };
            co_return std::ranges::all_of(slots, is_empty) ? Record::NONE : Record::OLD_STATES;
        }
        const StreamName log{group_.scope, std::string{group::kStateStreamPrefix} + group_.group};
        MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client_.controller, log));
        const std::string same_group = "1 " + group_.to_string() + " " + to_hex(state().config.id) + " ";
        // Below feature level 6 a controller names the history 0.
        const auto history = parse_number<std::uint32_t>(std::string_view{*binding}.substr(binding->rfind(' ') + 1));
        const bool has_same_history = history && proto::has_only_moments_since(histories, *history);
        if (binding->starts_with(same_group) && !has_same_history) co_return Record::RESTORED;
        const bool fits = binding->starts_with(same_group + std::to_string(state().config.generation) + " ");
        co_return fits ? Record::NONE : Record::OLD_STATES;
    }

    // Completes the commits that the fenced bookmarks of these stays cover.
    Task<Result<void>> settle(std::vector<std::int64_t> ended, std::vector<Position> committed) {
        if (!table_ || MR_MUTANT("workers.convert_without_old_slots")) co_return ok();
        const std::uint64_t tag =
            LittleEndianReader{state().config.id}.u64() + static_cast<std::uint64_t>(state().config.generation);
        MR_CO_TRY(std::vector<FoundSlot> slots, co_await table_->list_slots(kOldSlotPrefix));
        std::erase_if(slots, [&](const FoundSlot& slot) {
            const OldSlotOwner owner = old_slot_owner(slot.key);
            return owner.generation_tag != tag || std::ranges::count(ended, owner.stay) == 0;
        });
        const auto is_committed = [&](const FoundSlot&, const StagedBatch& batch) {
            return std::ranges::any_of(committed, [&end = batch.last_event](const Position& position) {
                return position.offsets.contains(end.segment) && position.offsets.at(end.segment) >= end.offset;
            });
        };
        co_return co_await table_->complete(slots, is_committed);
    }

    Task<Result<void>> describe_start(records::WorkersRequest& request) {
        group::State now = state();
        if (!now.future.empty()) {
            MR_CO_TRY(const auto finished, co_await group::finished_before_start(client_, now.config));
            group::drop_predecessors(now, finished);
        }
        const group::Offsets active = now.active();
        const group::FinishedStreams finished = group::finished_streams(now);
        for (const auto& [stream, from] : now.config.from) {
            Result<records::WorkersInput> input =
                co_await input_at(client_, stream, group::cut_of(active, stream), now.config.end_of(stream),
                                  group::noted_starts(now, stream));
            if (finished.contains(stream)) {
                MR_CO_TRY(const bool is_new, co_await group::was_replaced(client_, stream, finished.at(stream)));
                if (is_new) input = Error{ErrorCode::kNotFound, "stream " + stream.to_string() + " was deleted"};
            }
            if (!input && (!is_for_reset_ || is_worth_retry(input.error()))) co_return input.error();
            if (!input) *request.add_inputs()->mutable_until() = proto::to_position(stream, {});
            if (!input) continue;
            if (request.inputs().empty()) {
                MR_CO_TRY(*request.mutable_routing(), co_await fetch_routing(client_, stream));
            }
            *request.add_inputs() = std::move(*input);
            for (const group::Skip& skip : group::skips_in(now, stream)) *request.add_skips() = to_record(skip);
        }
        co_return ok();
    }

    // The record decides from now on, so these steps only remove what version 0.7 has left, and keep readers out.
    Task<Result<void>> finish(const Record& record) {
        MR_CO_TRY_VOID(co_await replica_.refresh());
        if (group::have_ranges_begun(state())) co_return ok();
        if (table_ && table_of(record) == name_) co_await table_->remove_old_rows();
        (void)co_await group::remove_old_bookmarks(client_, replica_);
        MR_CO_TRY(const records::WorkersReply still, co_await describe_workers(client_, group_, false));
        if (still.record().nonce() != record.nonce() || still.record().is_closed()) co_return ok();
        const std::int64_t generation = state().config.generation;
        co_return co_await replica_.write([&](const group::State& now) {
            group::Updates updates;
            // An unmarking gives the state a new generation.
            if (now.config.generation != generation || group::have_ranges_begun(now)) return updates;
            if (!group::has_ranges(now)) group::add_ranges_mark(now, table_of(record), record.doubt(), updates);
            group::add_ranges_beginning(updates);
            return updates;
        });
    }

    ClientCore& client_;
    const GroupName group_;
    const TableName name_;
    int key_bytes_;
    const bool is_for_reset_;
    group::Replica replica_{client_, group_};
    std::optional<StateTable> table_;                           // unless it is missing
    std::map<std::string, std::set<std::int64_t>> heartbeats_;  // by reader
};

}  // namespace

Task<Result<records::WorkersRecord>> admit_worker(ClientCore& client, GroupName group, TableName table, int key_bytes) {
    Conversion conversion{client, group, table, key_bytes, false};
    MR_CO_TRY(const records::WorkersReply reply, co_await conversion.run());
    if (reply.record().is_closed()) co_return half_unmarked(group);
    if (table_of(reply.record()) != table) co_return other_table(group, table_of(reply.record()), table);
    if (!reply.refusal().empty()) co_return Error{ErrorCode::kFailedPrecondition, reply.refusal()};
    co_return reply.record();
}

Task<Result<void>> convert_for_reset(ClientCore& client, GroupName group, TableName table) {
    Conversion conversion{client, std::move(group), std::move(table), StateOptions{}.key_bytes, true};
    MR_CO_TRY_VOID(co_await conversion.run());
    co_return ok();
}

}  // namespace millrace::client::keyed
