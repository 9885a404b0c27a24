// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/state_table.h"

#include <algorithm>
#include <array>
#include <utility>

#include "client/group/group_history.h"
#include "client/keyed/state_rows.h"
#include "client/streams/histories.h"
#include "client/table/calls.h"
#include "common/base/binary.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::client::keyed {

namespace {

// The slot is one of a batch's keys.
constexpr std::size_t kSlotRowsMax = kMaxTableBatchKeys - 1;
constexpr std::size_t kSlotBytesMax = kMaxTableValueBytes - 64;
// Each request has up to a megabyte, and shares its connection with the program's own tables.
constexpr std::size_t kStateRequestsAtOnce = 8;
constexpr std::int32_t kSlotsInPage = 1024;
constexpr std::size_t kPrefetchedKeys = 8;

std::uint64_t generation_tag(const Membership& stay) {
    return LittleEndianReader{as_bytes(stay.group_id)}.u64() + static_cast<std::uint64_t>(stay.generation);
}

// Appends the rows as entries without a condition. They share one buffer.
void add_entries(std::span<const StagedBatch::Row> rows, std::size_t key_bytes, table::Batch& batch) {
    std::size_t size = 0;
    for (const StagedBatch::Row& row : rows) size += key_bytes + row.value.size();
    ByteBuffer buffer(size, std::byte{0});
    // The rows lie all over the cache. Counting references in this loop would make it wait for each in turn.
    for (auto place = buffer.begin(); const auto& [key, value] : rows) {
        std::ranges::copy(as_bytes(key.substr(0, key_bytes)), place);
        place = std::ranges::copy(as_bytes(value), place + static_cast<std::ptrdiff_t>(key_bytes)).out;
    }
    const Bytes all{std::move(buffer)};
    batch.entries.reserve(batch.entries.size() + rows.size());
    for (std::size_t at = 0; const auto& [key, value] : rows) {
        batch.entries.push_back({{all.slice(at, key_bytes), TableVersion::any().number},
                                 value.empty() ? Bytes{} : all.slice(at + key_bytes, value.size())});
        at += key_bytes + value.size();
    }
    batch.bytes += size;
}

// Compares eight bytes of each key as an integer, from where the keys begin to differ. Most comparisons then need not
// fetch the keys.
void sort_by_key(std::vector<StagedBatch::Row>& rows) {
    std::string_view common = rows.front().key;
    for (const StagedBatch::Row& row : rows) common = {common.begin(), std::ranges::mismatch(common, row.key).in1};
    std::vector<std::pair<std::uint64_t, const StagedBatch::Row*>> order;
    order.reserve(rows.size());
    for (const StagedBatch::Row& row : rows) {
        std::array<std::byte, sizeof(std::uint64_t)> head{};
        std::ranges::copy(as_bytes(row.key.substr(common.size(), head.size())), head.begin());
        order.emplace_back(BigEndianReader{head}.u64(), &row);
    }
    std::ranges::sort(order, [](const auto& one, const auto& other) {
        return one.first != other.first ? one.first < other.first : one.second->key < other.second->key;
    });
    std::vector<StagedBatch::Row> sorted;
    sorted.reserve(rows.size());
    for (const auto& [head, row] : order) sorted.push_back(*row);
    rows = std::move(sorted);
}

table::Batch batch_with(SegmentId partition, wire::TableEntry slot, std::span<const StagedBatch::Row> rows) {
    const std::size_t key_bytes = slot.key.key.size();
    table::Batch batch{partition, {}, key_bytes + slot.value.size()};
    batch.entries.push_back(std::move(slot));
    add_entries(rows, key_bytes, batch);
    return batch;
}

std::string how_to_compute_again(const GroupName& group, const std::string& table) {
    return "To compute the states again and repeat their output, run `millrace group reset " + group.to_string() +
           " --to head` and `millrace table delete " + table + "`. ";
}

Error restored_apart(const GroupName& group, const std::string& table) {
    return {ErrorCode::kFailedPrecondition,
            "after a restore or a recovery, table " + table + ", the outputs and the position of group " +
                group.to_string() + " may come from different moments. " + how_to_compute_again(group, table) +
                "To go on although events may count twice or not at all, run `millrace table put " + table + " '" +
                std::string{kBindingKey} + "' " + std::string{kAcceptedLoss} + "`"};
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
    auto states = std::make_shared<StateTable>(client, std::move(group), std::move(*layout));
    MR_CO_TRY_VOID(co_await states->check_not_restored());
    co_return states;
}

// If the first worker began during a backup, only its output may show that, and no binding names the old history. So
// this check asks the group's log, which the refusal leaves as it is for the next worker.
Task<Result<void>> StateTable::check_not_restored() {
    // The row comes first, because a worker that replaces an accepted loss has written to the log before.
    MR_CO_TRY(const table::Batch row, table_.layout().batch(TableKey{std::string{kBindingKey}}));
    MR_CO_TRY(const std::optional<TableEntry> stored, co_await table_.get(row));
    if (stored && stored->value == kAcceptedLoss) co_return ok();
    group::Replica replica{client_, group_};
    const Result<void> refreshed = co_await replica.refresh();
    co_await replica.close();
    MR_CO_TRY_VOID(refreshed);
    MR_CO_TRY(const bool predates, co_await group::predates_restore(client_, group_, replica.revision()));
    if (predates) co_return restored_apart(group_, name());
    co_return ok();
}

std::size_t StateTable::partition_of(const std::string& key) {
    padded_.assign(key).resize(static_cast<std::size_t>(table_.layout().config.primary_key_bytes));
    return table_.layout().partition_of(padded_);
}

Task<Result<void>> StateTable::load(std::vector<KeyState*> keys, std::size_t bytes_max) {
    std::map<std::size_t, std::vector<KeyState*>> by_partition;
    for (KeyState* one : keys) {
        one->hashed_name = hashed_row_name(one->key, table_.layout().config.primary_key_bytes);
        by_partition[partition_of(one->row_name())].push_back(one);
    }
    std::vector<std::pair<SegmentId, std::span<KeyState* const>>> requests;
    for (const auto& [partition, states] : by_partition) {
        for (std::span rest{states}; !rest.empty(); rest = rest.subspan(requests.back().second.size()))
            requests.emplace_back(table_.layout().partitions[partition].id,
                                  rest.first(std::min(rest.size(), kMaxTableBatchKeys)));
    }
    Load load{keys.front(), bytes_max};
    const auto load_one = [&](std::size_t i) { return load_from(requests[i].first, requests[i].second, load); };
    co_return co_await for_each_at_once(client_.runtime.executor, requests.size(), load_one, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::load_from(SegmentId partition, std::span<KeyState* const> states, Load& load) {
    if (!load.wants(states.front())) co_return ok();
    std::vector<StagedBatch::Row> wanted;
    for (const KeyState* one : states) wanted.push_back({one->row_name(), {}});
    table::Batch batch;
    add_entries(wanted, table_.layout().key_bytes(), batch);
    std::vector<wire::TableKey> keys;
    for (wire::TableEntry& entry : batch.entries) keys.push_back(std::move(entry.key));
    auto rows = co_await table_.get_all(partition, std::move(keys));
    // The states are too large for one reply.
    if (!rows && rows.error().is(ErrorCode::kInvalidArgument) && states.size() > 1) {
        MR_CO_TRY_VOID(co_await load_from(partition, states.first(states.size() / 2), load));
        co_return co_await load_from(partition, states.subspan(states.size() / 2), load);
    }
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < states.size() && load.wants(states[i]); ++i) {
        KeyState& one = *states[i];
        if (std::optional<TableEntry>& row = (*rows)[i]) {
            load.room -= std::min(load.room, row->value.size());
            if (!one.hashed_name.empty()) {
                Result<std::string> state = decode_hashed_row(one.key, row->value);
                if (!state) co_return std::move(state).error().while_doing("reading " + table_.subject());
                row->value = std::move(*state);
            }
            one.state = std::move(row->value);
        }
        one.is_loaded = true;
    }
    co_return ok();
}

void StateTable::prepare(const std::vector<KeyState*>& changes, EventEnd last_event) {
    // By partition, with the removals apart.
    std::map<std::pair<std::size_t, bool>, std::vector<StagedBatch::Row>> groups;
    encoded_.clear();
    for (std::size_t i = 0; i < changes.size(); ++i) {
        const KeyState* soon = changes[std::min(i + kPrefetchedKeys, changes.size() - 1)];
        __builtin_prefetch(&soon->key);
        __builtin_prefetch(&soon->hashed_name);
        const KeyState& one = *changes[i];
        std::string_view value = one.state ? std::string_view{*one.state} : "";
        if (one.state && !one.hashed_name.empty()) value = encoded_.emplace_back(encode_hashed_row(one.key, value));
        groups[{partition_of(one.row_name()), !one.state}].push_back({one.row_name(), value});
    }
    jobs_.clear();
    for (auto& [group, rows] : groups) {
        // The server's local store inserts sorted keys several times faster.
        sort_by_key(rows);
        std::size_t bytes = kSlotBytesMax;
        for (const StagedBatch::Row& row : rows) {
            const std::size_t more = kStagedRowBytes + row.key.size() + row.value.size();
            if (bytes + more > kSlotBytesMax || jobs_.back().batch.rows.size() == kSlotRowsMax) {
                jobs_.push_back({group.first, {last_event, group.second}});
                bytes = 0;
            }
            jobs_.back().batch.rows.push_back(row);
            bytes += more;
        }
    }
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
        MR_CO_TRY_VOID(co_await put(slot, encode_staged(jobs_[i].batch)));
        MR_LOG_DEBUG("a batch of states is staged", {"rows", jobs_[i].batch.rows.size()});
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, jobs_.size(), fill, kStateRequestsAtOnce));
    if (!jobs_.empty()) MR_LOG_DEBUG("a commit of states is staged", {"batches", jobs_.size()});
    co_return ok();
}

Task<Result<void>> StateTable::apply() {
    std::vector<Job> jobs = std::exchange(jobs_, {});
    const std::deque<std::string> encoded = std::exchange(encoded_, {});
    if (jobs.empty()) co_return ok();
    MR_LOG_DEBUG("a commit of states is decided", {"batches", jobs.size()});
    const auto apply_one = [&](std::size_t i) -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await apply(*jobs[i].slot, std::move(jobs[i].batch)));
        MR_LOG_DEBUG("a batch of states is applied");
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, jobs.size(), apply_one, kStateRequestsAtOnce));
    MR_LOG_DEBUG("a commit of states is applied");
    co_return ok();
}

Task<Result<void>> StateTable::apply(Slot& slot, StagedBatch batch) {
    if (MR_MUTANT("state.apply_without_version")) slot.version = TableVersion::any().number;
    return batch.removes ? remove(slot, std::move(batch.rows)) : put(slot, {}, std::move(batch.rows));
}

Task<Result<void>> StateTable::put(Slot& slot, Bytes value, std::vector<StagedBatch::Row> rows) {
    const wire::TableKey key{slot.key, slot.version.value_or(TableVersion::absent().number)};
    MR_CO_TRY(const auto versions, co_await table_.put(batch_with(slot.partition, {key, std::move(value)}, rows)));
    slot.version = versions.front().number;
    co_return ok();
}

Task<Result<void>> StateTable::remove(Slot& slot, std::vector<StagedBatch::Row> rows) {
    const wire::TableKey key{slot.key, slot.version.value()};
    MR_CO_TRY_VOID(co_await table_.remove(batch_with(slot.partition, {key, {}}, rows)));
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
    const StreamName log{group_.scope, std::string{group::kStateStreamPrefix} + group_.group};
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client_.controller, log));
    const std::string group = "1 " + group_.to_string() + " " + to_hex(as_bytes(state.group_id)) + " ";
    const std::string own = group + std::to_string(state.generation) + " ";
    const std::string history = std::to_string(histories.current());
    MR_CO_TRY(table::Batch row,
              table_.layout().batch({std::string{kBindingKey}}, own + history, TableVersion::absent()));
    MR_CO_TRY(const std::optional<TableEntry> stored, co_await table_.get(row));
    const std::string table = table_.layout().name.to_string();
    const bool is_bound = stored && stored->value != kAcceptedLoss;
    if (!stored && stays.has_begun) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "table " + table + " has lost the states that belong to the position of group " +
                            group_.to_string() + ". " + how_to_compute_again(group_, table) +
                            "After a reset to a later position, the states would lack all earlier events"};
    }
    if (!is_bound) {
        if (stored) row.entries.front().key.version = stored->version.number;
        if (!stored) MR_CO_TRY_VOID(co_await check_nothing_staged(slots));
        MR_CO_TRY_VOID(co_await table_.put(std::move(row)));
    }
    if (!is_bound) co_return ok();
    // Below feature level 6 a controller names the history 0, and a restored cluster is never below it.
    const bool has_same_history = stored->value.ends_with(" " + history) || histories.current() == 0 ||
                                  (stored->value.ends_with(" 0") && histories.ended().empty());
    if (stored->value.starts_with(group) && !has_same_history) co_return restored_apart(group_, table);
    if (stored->value.starts_with(own)) co_return ok();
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
        MR_CO_TRY(StagedBatch batch, decode_staged(as_bytes(staged)));
        const auto covers = [&end = batch.last_event](const Position& position) {
            return position.offsets.contains(end.segment) && position.offsets.at(end.segment) >= end.offset;
        };
        const bool is_committed = std::ranges::any_of(stays.committed, covers);
        MR_LOG_DEBUG("a batch of states is being recovered", {"committed", is_committed});
        if (is_committed || MR_MUTANT("state.recover_uncommitted")) co_return co_await apply(slot, std::move(batch));
    }
    co_return co_await remove(slot);
}

}  // namespace millrace::client::keyed
