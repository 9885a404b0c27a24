// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/state_table.h"

#include <algorithm>
#include <utility>

#include "client/table/calls.h"
#include "common/base/binary.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// The slot is one of a batch's keys.
constexpr std::size_t kSlotRowsMax = kMaxTableBatchKeys - 1;
constexpr std::size_t kSlotBytesMax = kMaxTableValueBytes - 64;
// Each request has up to a megabyte, and shares its connection with the program's own tables.
constexpr std::size_t kStateRequestsAtOnce = 8;
constexpr std::int32_t kSlotsInPage = 1024;

std::uint64_t generation_tag(const Membership& stay) {
    return LittleEndianReader{as_bytes(stay.group_id)}.u64() + static_cast<std::uint64_t>(stay.generation);
}

table::Batch batch_with(SegmentId partition, wire::TableEntry slot, std::vector<StagedBatch::Row> rows) {
    table::Batch batch{partition, {std::move(slot)}};
    for (StagedBatch::Row& row : rows)
        batch.entries.push_back({{std::move(row.key), TableVersion::any().number}, std::move(row.value)});
    for (const wire::TableEntry& entry : batch.entries) batch.bytes += entry.key.key.size() + entry.value.size();
    return batch;
}

}  // namespace

Task<Result<std::shared_ptr<StateTable>>> StateTable::open(ClientCore& client, GroupName group, TableName name,
                                                           int key_bytes) {
    // A worker that may only use an existing table has no right to create one.
    Result<table::Layout> layout = co_await table::fetch_layout(client.controller, name);
    const bool is_missing = !layout && layout.error().is(ErrorCode::kNotFound);
    if (!layout && !is_missing) co_return layout.error();
    if (layout) key_bytes = layout->config.primary_key_bytes;
    if (std::cmp_less(key_bytes, kSlotKeyBytes)) {
        co_return Error{ErrorCode::kInvalidArgument, "table " + name.to_string() + " has keys of " +
                                                         std::to_string(key_bytes) + " bytes; states need at least 32"};
    }
    if (is_missing) {
        MR_CO_TRY_VOID(co_await table::create_table(client.controller, name, {.primary_key_bytes = key_bytes}));
        MR_CO_TRY(layout, co_await table::fetch_layout(client.controller, name));
    }
    co_return std::make_shared<StateTable>(client, std::move(group), std::move(*layout));
}

Result<void> StateTable::check_key(const std::string& key) const {
    const auto refusal = [&](const std::string& why) {
        return Error{ErrorCode::kInvalidArgument, "the key '" + key.substr(0, kMaxTableKeyBytes) + "' " + why};
    };
    if (const int most = table_.layout().config.primary_key_bytes; std::cmp_greater(key.size(), most))
        return refusal("is longer than the " + std::to_string(most) + " bytes that " + table_.subject() + " allows");
    if (key.ends_with('\0')) return refusal("ends with a zero byte, which a table ignores");
    if (key.starts_with(kReservedPrefix)) return refusal("begins like the rows that the workers keep for themselves");
    return ok();
}

Task<Result<void>> StateTable::load(std::vector<KeyState> keys) {
    struct Request {
        SegmentId partition;
        std::vector<wire::TableKey> keys{};
        std::vector<KeyState> states{};
    };
    std::vector<Request> requests;
    std::map<SegmentId, std::size_t> open;
    for (const KeyState& one : keys) {
        MR_CO_TRY(table::Batch row, table_.layout().batch(TableKey{*one.key}));
        const auto [place, is_new] = open.try_emplace(row.partition, requests.size());
        if (is_new) requests.push_back({row.partition});
        Request& request = requests[place->second];
        request.keys.push_back(std::move(row.entries.front().key));
        request.states.push_back(one);
        if (request.keys.size() == kMaxTableBatchKeys) open.erase(place);
    }
    const auto read = [&](std::size_t i) {
        return load_from(requests[i].partition, requests[i].keys, requests[i].states);
    };
    co_return co_await for_each_at_once(client_.runtime.executor, requests.size(), read, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::load_from(SegmentId partition, std::span<const wire::TableKey> keys,
                                         std::span<const KeyState> states) {
    auto rows = co_await table_.get_all(partition, {keys.begin(), keys.end()});
    // The states are too large for one reply.
    if (!rows && rows.error().is(ErrorCode::kInvalidArgument) && keys.size() > 1) {
        const std::size_t half = keys.size() / 2;
        MR_CO_TRY_VOID(co_await load_from(partition, keys.first(half), states.first(half)));
        co_return co_await load_from(partition, keys.subspan(half), states.subspan(half));
    }
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < states.size(); ++i) {
        if (std::optional<TableEntry>& row = (*rows)[i]) *states[i].state = std::move(row->value);
    }
    co_return ok();
}

Result<void> StateTable::prepare(const std::vector<KeyState>& changes, EventEnd last_event) {
    const table::Layout& layout = table_.layout();
    jobs_.clear();
    std::map<std::pair<SegmentId, bool>, std::size_t> open;
    for (const auto& [key, state] : changes) {
        MR_TRY(table::Batch row, layout.batch(TableKey{*key}, *state ? std::string_view{**state} : ""));
        const std::size_t bytes = row.bytes + kStagedRowBytes;
        const auto [place, is_new] = open.try_emplace({row.partition, !*state});
        if (is_new || jobs_[place->second].batch.rows.size() == kSlotRowsMax ||
            jobs_[place->second].bytes + bytes > kSlotBytesMax) {
            const auto partition = std::ranges::find(layout.partitions, row.partition, &table::Partition::id);
            place->second = jobs_.size();
            jobs_.push_back({static_cast<std::size_t>(partition - layout.partitions.begin()), {last_event, !*state}});
        }
        Job& job = jobs_[place->second];
        job.batch.rows.push_back({std::move(row.entries.front().key.key), std::move(row.entries.front().value)});
        job.bytes += bytes;
    }
    return ok();
}

Task<Result<void>> StateTable::stage(Membership stay) {
    const table::Layout& layout = table_.layout();
    if (const SlotName now{generation_tag(stay), stay.number}; std::exchange(stay_, now) != now) slots_.clear();
    std::vector<std::uint32_t> used(layout.partitions.size());
    for (Job& job : jobs_) {
        const SlotName name{stay_.generation_tag, stay_.stay, static_cast<std::uint16_t>(job.partition),
                            used[job.partition]++};
        const Slot fresh{layout.partitions[job.partition].id, Bytes::copy_of(slot_key(name, layout.key_bytes()))};
        job.slot = &slots_.try_emplace({job.partition, name.index}, fresh).first->second;
    }
    const auto fill = [this](std::size_t i) -> Task<Result<void>> {
        Slot& slot = *jobs_[i].slot;
        // A late copy of a creation must not bring a batch back, so a slot begins empty.
        if (!slot.version) MR_CO_TRY_VOID(co_await put(slot, {}));
        co_return co_await put(slot, encode_staged(jobs_[i].batch));
    };
    co_return co_await for_each_at_once(client_.runtime.executor, jobs_.size(), fill, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::apply() {
    std::vector<Job> jobs = std::exchange(jobs_, {});
    const auto apply_one = [&](std::size_t i) { return apply(*jobs[i].slot, std::move(jobs[i].batch)); };
    co_return co_await for_each_at_once(client_.runtime.executor, jobs.size(), apply_one, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::apply(Slot& slot, StagedBatch batch) {
    if (MR_MUTANT("state.apply_without_version")) slot.version = TableVersion::any().number;
    return batch.removes ? remove(slot, std::move(batch.rows)) : put(slot, {}, std::move(batch.rows));
}

Task<Result<void>> StateTable::put(Slot& slot, Bytes value, std::vector<StagedBatch::Row> rows) {
    const wire::TableKey key{slot.key, slot.version.value_or(TableVersion::absent().number)};
    MR_CO_TRY(const auto versions,
              co_await table_.put(batch_with(slot.partition, {key, std::move(value)}, std::move(rows))));
    slot.version = versions.front().number;
    co_return ok();
}

Task<Result<void>> StateTable::remove(Slot& slot, std::vector<StagedBatch::Row> rows) {
    const wire::TableKey key{slot.key, slot.version.value()};
    MR_CO_TRY_VOID(co_await table_.remove(batch_with(slot.partition, {key, {}}, std::move(rows))));
    slot.version.reset();
    co_return ok();
}

Task<Result<void>> StateTable::recover(Stays stays) {
    // The list comes first. If the table is still bound to this generation afterwards, all others in it are older.
    MR_CO_TRY(std::vector<Slot> slots, co_await list_slots());
    MR_CO_TRY_VOID(co_await check_binding(stays, slots));
    const auto recover_one = [&](std::size_t i) { return recover_slot(slots[i], stays); };
    co_return co_await for_each_at_once(client_.runtime.executor, slots.size(), recover_one, kStateRequestsAtOnce);
}

Task<Result<std::vector<StateTable::Slot>>> StateTable::list_slots() {
    MR_CO_TRY(std::vector<table::Span> spans, table_.layout().spans({.prefix = std::string{kSlotPrefix}}));
    std::vector<Slot> slots;
    const auto list = [&](std::size_t i) -> Task<Result<void>> {
        for (table::Span& span = spans[i];;) {
            MR_CO_TRY(const std::vector<TableEntry> page, co_await table_.page(span, kSlotsInPage, true));
            const std::string before = span.from;
            for (const TableEntry& entry : page) {
                // A page begins with the last key of the one before.
                const std::string key = entry.key.primary + entry.key.secondary;
                if (std::exchange(span.from, key) != key) slots.push_back({span.partition, Bytes::copy_of(key)});
            }
            if (span.from == before) co_return ok();
        }
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, spans.size(), list));
    co_return slots;
}

Task<Result<std::string>> StateTable::read(Slot& slot) {
    MR_CO_TRY(auto rows, co_await table_.get_all(slot.partition, {{slot.key, TableVersion::any().number}}));
    slot.version = rows.front() ? std::optional{rows.front()->version.number} : std::nullopt;
    co_return rows.front() ? std::move(rows.front()->value) : std::string{};
}

Task<Result<void>> StateTable::check_binding(const Stays& stays, std::span<Slot> slots) {
    const Membership& state = stays.state;
    const std::string own =
        "1 " + group_.to_string() + " " + to_hex(as_bytes(state.group_id)) + " " + std::to_string(state.generation);
    MR_CO_TRY(table::Batch row, table_.layout().batch({std::string{kBindingKey}}, own, TableVersion::absent()));
    MR_CO_TRY(const std::optional<TableEntry> stored, co_await table_.get(row));
    const std::string table = table_.layout().name.to_string();
    const bool is_bound = stored && stored->value != kAcceptedLoss;
    if (!is_bound && stays.has_begun) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "table " + table + " has lost the states that belong to the position of group " +
                            group_.to_string() + ". Reset the group"};
    }
    if (!is_bound) {
        if (stored) row.entries.front().key.version = stored->version.number;
        if (!stored) MR_CO_TRY_VOID(co_await check_nothing_staged(slots));
        MR_CO_TRY_VOID(co_await table_.put(std::move(row)));
    }
    if (!is_bound || stored->value == own) co_return ok();
    if (!stored->value.starts_with("1 " + group_.to_string() + " ")) {
        co_return Error{ErrorCode::kFailedPrecondition, "table " + table + " holds the states of another group than " +
                                                            group_.to_string() + ". Use another table"};
    }
    co_return Error{ErrorCode::kFailedPrecondition, "table " + table + " holds the states of group " +
                                                        group_.to_string() +
                                                        " from before its reset. Delete the table to start without "
                                                        "states, or keep them with: millrace table remove " +
                                                        table + " '" + std::string{kBindingKey} + "'"};
}

// A reset deletes the bookmark that says whether a staged commit has happened, so nobody can complete or drop it. A
// slot that is staged later does no harm, because the reset has fenced its commit.
Task<Result<void>> StateTable::check_nothing_staged(std::span<Slot> slots) {
    const auto check = [&](std::size_t i) -> Task<Result<void>> {
        MR_CO_TRY(const std::string staged, co_await read(slots[i]));
        if (staged.empty() || MR_MUTANT("state.keep_interrupted_commit")) co_return ok();
        co_return Error{ErrorCode::kFailedPrecondition,
                        "table " + name() + " may lack some changes of a commit that the reset of group " +
                            group_.to_string() + " has interrupted. Delete the table to start without states, or " +
                            "accept the loss with: millrace table put " + name() + " '" + std::string{kBindingKey} +
                            "' " + std::string{kAcceptedLoss}};
    };
    co_return co_await for_each_at_once(client_.runtime.executor, slots.size(), check, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::recover_slot(Slot& slot, const Stays& stays) {
    const SlotName name = parse_slot_key(as_text(slot.key)).value();
    const bool is_old = name.generation_tag != generation_tag(stays.state);
    const bool has_ended = !is_old && std::ranges::count(stays.ended, name.stay) > 0;
    const bool is_left_over =
        is_old || (name.stay < stays.state.number && std::ranges::count(stays.marked, name.stay) == 0);
    if (!has_ended && !is_left_over) co_return ok();
    MR_CO_TRY(const std::string staged, co_await read(slot));
    if (!slot.version) co_return ok();
    if (has_ended && !staged.empty() && !MR_MUTANT("state.recover_nothing")) {
        MR_CO_TRY(StagedBatch batch, decode_staged(Bytes::copy_of(staged)));
        const auto covers = [&end = batch.last_event](const Position& position) {
            return position.offsets.contains(end.segment) && position.offsets.at(end.segment) >= end.offset;
        };
        if (std::ranges::any_of(stays.committed, covers) || MR_MUTANT("state.recover_uncommitted"))
            co_return co_await apply(slot, std::move(batch));
    }
    co_return co_await remove(slot);
}

}  // namespace millrace::client::keyed
