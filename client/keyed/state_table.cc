// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/state_table.h"

#include <algorithm>
#include <array>
#include <utility>

#include "client/group/replica.h"
#include "client/streams/histories.h"
#include "client/table/calls.h"
#include "client/table/iterator.h"
#include "common/base/binary.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "proto/controller/key_ranges.h"

namespace millrace::client::keyed {

namespace {

// The slot is one of a batch's keys.
constexpr std::size_t kSlotRowsMax = kMaxTableBatchKeys - 1;
constexpr std::size_t kSlotBytesMax = kMaxTableValueBytes - 64;
// Each request has up to a megabyte, and shares its connection with the program's own tables.
constexpr std::size_t kStateRequestsAtOnce = 8;
constexpr std::int32_t kSlotsInPage = 1024;
constexpr std::size_t kPrefetchedKeys = 8;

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

table::Layout for_worker(table::Layout layout) {
    layout.writes_as_worker = true;
    return layout;
}

// A restored table gives out the versions of lost rows again, so their conditions no longer protect it.
Task<Result<void>> check_same_history(ClientCore& client, StreamName log, std::uint32_t history) {
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client.controller, std::move(log)));
    if (histories.current() == history) co_return ok();
    co_return Error{ErrorCode::kFenced, "the server has been restored or recovered"};
}

}  // namespace

bool is_layout_of(const table::Layout& layout, const records::WorkersRecord& record) {
    return layout.partitions.front().id.number() == record.table().number();
}

Task<Result<table::Layout>> fetch_state_layout(ClientCore& client, const records::WorkersRecord& record) {
    const TableName name{record.table().scope(), record.table().name()};
    MR_CO_TRY(table::Layout layout, co_await table::fetch_layout(client.controller, name));
    if (!is_layout_of(layout, record))
        co_return Error{ErrorCode::kNotFound, "table " + name.to_string() + " was deleted"};
    co_return layout;
}

StateTable::StateTable(ClientCore& client, table::Layout layout)
    : client_{client}, table_{client, window_, for_worker(std::move(layout)), {}} {}

StateTable::StateTable(ClientCore& client, table::Layout layout, const GroupName& group,
                       const records::WorkersRecord& record)
    : StateTable{client, std::move(layout)} {
    // A reset settles the table of a group whose history differs.
    if (record.doubt() == records::WorkersRecord::RESTORED || MR_MUTANT("workers.update_after_restore")) return;
    const StreamName log{group.scope, std::string{group::kStateStreamPrefix} + group.group};
    table_.guard_updates(std::bind_front(check_same_history, std::ref(client), log, record.history()));
}

std::size_t StateTable::partition_of(const std::string& key) {
    padded_.assign(key).resize(static_cast<std::size_t>(table_.layout().config.primary_key_bytes));
    return table_.layout().partition_of(padded_);
}

Task<Result<void>> StateTable::read(const Reading& reading) {
    std::map<SegmentId, std::vector<std::size_t>> by_partition;
    for (std::size_t i = 0; i < reading.names.size(); ++i) by_partition[reading.names[i].first].push_back(i);
    std::vector<std::span<const std::size_t>> requests;
    for (const auto& [partition, indexes] : by_partition) {
        for (std::span rest{indexes}; !rest.empty(); rest = rest.subspan(requests.back().size()))
            requests.push_back(rest.first(std::min(rest.size(), kMaxTableBatchKeys)));
    }
    const auto read_one = [&](std::size_t i) { return read_some(reading, requests[i]); };
    co_return co_await for_each_at_once(client_.runtime.executor, requests.size(), read_one, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::read_some(const Reading& reading, std::span<const std::size_t> indexes) {
    if (!reading.wants(indexes.front())) co_return ok();
    std::vector<StagedBatch::Row> wanted;
    for (const std::size_t index : indexes) wanted.push_back({reading.names[index].second, {}});
    table::Batch batch;
    add_entries(wanted, table_.layout().key_bytes(), batch);
    std::vector<wire::TableKey> keys;
    for (wire::TableEntry& entry : batch.entries) keys.push_back(std::move(entry.key));
    auto rows = co_await table_.get_all(reading.names[indexes.front()].first, std::move(keys));
    // The values are too large for one reply.
    if (!rows && rows.error().is(ErrorCode::kInvalidArgument) && indexes.size() > 1) {
        MR_CO_TRY_VOID(co_await read_some(reading, indexes.first(indexes.size() / 2)));
        co_return co_await read_some(reading, indexes.subspan(indexes.size() / 2));
    }
    if (!rows) co_return rows.error();
    for (std::size_t i = 0; i < indexes.size() && reading.wants(indexes[i]); ++i) {
        Result<void> taken = reading.take(indexes[i], (*rows)[i]);
        if (!taken) co_return std::move(taken).error().while_doing("reading " + table_.subject());
    }
    co_return ok();
}

Task<Result<void>> StateTable::load_timers(const std::vector<KeyState*>& keys) {
    std::deque<std::string> names;
    Reading reading;
    for (KeyState* one : keys) {
        one->hash = hash_of_key(one->key);
        const std::string& name = names.emplace_back(timer_row_name(one->hash));
        reading.names.emplace_back(segment_of(name), name);
    }
    reading.take = [&keys](std::size_t i, std::optional<TableEntry>& row) -> Result<void> {
        MR_TRY(keys[i]->times, row ? decode_timer_row(row->value) : Result<KeyTimes>{KeyTimes{}});
        return ok();
    };
    co_return co_await read(reading);
}

Task<Result<void>> StateTable::load(std::vector<KeyState*> keys, std::size_t bytes_max, bool with_timers) {
    if (with_timers) MR_CO_TRY_VOID(co_await load_timers(keys));
    Reading reading;
    for (KeyState* one : keys) {
        one->hashed_name = hashed_row_name(one->key, table_.layout().config.primary_key_bytes);
        reading.names.emplace_back(segment_of(one->row_name()), one->row_name());
    }
    reading.wants = [&bytes_max](std::size_t i) { return bytes_max > 0 || i == 0; };
    reading.take = [&](std::size_t i, std::optional<TableEntry>& row) -> Result<void> {
        KeyState& one = *keys[i];
        if (row) bytes_max -= std::min(bytes_max, row->value.size());
        if (row && !one.hashed_name.empty()) {
            MR_TRY(row->value, decode_hashed_row(one.key, row->value));
        }
        if (row) one.state = std::move(row->value);
        one.is_loaded = true;
        return ok();
    };
    co_return co_await read(reading);
}

void StateTable::prepare(const std::vector<KeyState*>& changes, std::uint64_t number) {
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
    for (const auto& [name, value] : timer_rows_)
        groups[{partition_of(name), !value}].push_back({name, value ? std::string_view{*value} : ""});
    jobs_.clear();
    for (auto& [group, rows] : groups) {
        // The server's local store inserts sorted keys several times faster.
        sort_by_key(rows);
        std::size_t bytes = kSlotBytesMax;
        for (const StagedBatch::Row& row : rows) {
            const std::size_t more = kStagedRowBytes + row.key.size() + row.value.size();
            if (bytes + more > kSlotBytesMax || jobs_.back().batch.rows.size() == kSlotRowsMax) {
                jobs_.push_back({group.first, {number, group.second}});
                bytes = 0;
            }
            jobs_.back().batch.rows.push_back(row);
            bytes += more;
        }
    }
}

Task<Result<void>> StateTable::stage(const std::vector<KeyState*>& changes, std::vector<RowChange> timer_rows,
                                     std::string range_id, std::uint64_t number) {
    const table::Layout& layout = table_.layout();
    timer_rows_ = std::move(timer_rows);
    prepare(changes, number);
    std::vector<std::uint32_t> used(layout.partitions.size());
    for (Job& job : jobs_) {
        const std::uint32_t index = used[job.partition]++;
        const std::string key =
            slot_key(range_id, static_cast<std::uint16_t>(job.partition), index, layout.key_bytes());
        const Slot fresh{layout.partitions[job.partition].id, Bytes::copy_of(key)};
        job.slot = &slots_.try_emplace({job.partition, index}, fresh).first->second;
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
    const std::vector<RowChange> timer_rows = std::exchange(timer_rows_, {});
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

Task<void> StateTable::remove_slots() {
    std::vector<FoundSlot> own;
    for (const auto& [place, slot] : std::exchange(slots_, {})) {
        if (slot.version) own.push_back({slot.partition, std::string{as_text(slot.key)}, *slot.version, ""});
    }
    return discard(std::move(own));
}

Task<void> StateTable::discard(std::vector<FoundSlot> slots) {
    std::ranges::sort(slots, {}, &FoundSlot::partition);
    std::vector<table::Batch> batches;
    for (const FoundSlot& slot : slots) {
        if (batches.empty() || batches.back().partition != slot.partition ||
            batches.back().entries.size() == kMaxTableBatchKeys)
            batches.push_back({slot.partition, {}, 0});
        const StagedBatch::Row row{slot.key, {}};
        add_entries({&row, 1}, table_.layout().key_bytes(), batches.back());
    }
    const auto remove_one = [&](std::size_t i) { return table_.remove(std::move(batches[i])); };
    (void)co_await for_each_at_once(client_.runtime.executor, batches.size(), remove_one, kStateRequestsAtOnce);
}

Task<Result<std::vector<FoundSlot>>> StateTable::list_slots(std::string_view prefix, bool keys_only) {
    MR_CO_TRY(std::vector<table::Span> spans, table_.layout().spans({.prefix = std::string{prefix}}));
    std::vector<FoundSlot> slots;
    const auto list = [&](std::size_t i) -> Task<Result<void>> {
        for (table::Span& span = spans[i];;) {
            MR_CO_TRY(std::vector<TableEntry> page, co_await table_.page(span, kSlotsInPage, keys_only));
            if (page.empty()) co_return ok();
            for (TableEntry& entry : page) {
                span.from = entry.key.primary + entry.key.secondary;
                slots.push_back({span.partition, span.from, entry.version.number, std::move(entry.value)});
            }
            span.from = table::key_after(span.from);
            if (span.from > span.to) co_return ok();
        }
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, spans.size(), list));
    co_return slots;
}

Task<Result<void>> StateTable::complete(const std::vector<FoundSlot>& slots, IsCommitted is_committed) {
    const auto complete_one = [&](std::size_t i) -> Task<Result<void>> {
        const FoundSlot& found = slots[i];
        if (found.staged.empty() || MR_MUTANT("state.recover_nothing")) co_return ok();
        MR_CO_TRY(StagedBatch batch, decode_staged(as_bytes(found.staged)));
        const bool applies = is_committed(found, batch);
        MR_LOG_DEBUG("a batch of states is being recovered", {"committed", applies});
        if (!applies && !MR_MUTANT("state.recover_uncommitted")) co_return ok();
        Slot slot{found.partition, Bytes::copy_of(found.key), found.version};
        const Result<void> applied = co_await apply(slot, std::move(batch));
        // Only its application changes a slot with a committed batch.
        co_return !applied && applied.error().is(ErrorCode::kVersionMismatch) ? ok() : applied;
    };
    co_return co_await for_each_at_once(client_.runtime.executor, slots.size(), complete_one, kStateRequestsAtOnce);
}

Task<Result<void>> StateTable::settle(const records::WorkersRecord& record, const std::vector<KeyRange>& own) {
    std::map<std::string, const records::EndedRange*, std::less<>> ended;
    for (const records::EndedRange& range : record.ended()) ended.emplace(range.id(), &range);
    const auto ended_of = [&ended](const FoundSlot& slot) {
        const auto found = ended.find(range_of_slot(slot.key));
        return found == ended.end() ? nullptr : found->second;
    };
    // A range that is newer than the record may be running.
    const auto may_run = [&record](const FoundSlot& slot) {
        return !proto::has_outlived(record, range_of_slot(slot.key)) && !MR_MUTANT("workers.remove_running_slots");
    };
    MR_CO_TRY(std::vector<FoundSlot> slots, co_await list_slots(kSlotPrefix, true));
    std::erase_if(slots, may_run);
    Reading reading;
    for (const FoundSlot& slot : slots) reading.names.emplace_back(slot.partition, slot.key);
    reading.take = [&slots](std::size_t i, std::optional<TableEntry>& row) {
        if (row) slots[i].version = row->version.number;
        if (row) slots[i].staged = std::move(row->value);
        return ok();
    };
    MR_CO_TRY_VOID(co_await read(reading));
    const auto is_committed = [&](const FoundSlot& slot, const StagedBatch& batch) {
        return ended_of(slot) != nullptr && ended_of(slot)->decided() == batch.commit;
    };
    MR_CO_TRY_VOID(co_await complete(slots, is_committed));
    std::erase_if(slots, [&](const FoundSlot& slot) {
        const auto is_heir = [&](const KeyRange& keys) { return keys.contains(ended_of(slot)->low()); };
        return ended_of(slot) != nullptr && std::ranges::none_of(own, is_heir);
    });
    co_await discard(std::move(slots));
    co_return ok();
}

Task<Result<std::optional<std::string>>> StateTable::read_binding() {
    MR_CO_TRY(const table::Batch row, table_.layout().batch(TableKey{std::string{kBindingKey}}));
    MR_CO_TRY(std::optional<TableEntry> stored, co_await table_.get(row));
    co_return stored ? std::optional{std::move(stored->value)} : std::nullopt;
}

Task<void> StateTable::remove_old_rows() {
    std::vector<FoundSlot> rows;
    if (auto slots = co_await list_slots(kOldSlotPrefix)) rows = std::move(*slots);
    const std::string binding{kBindingKey};
    rows.push_back({table_.layout().partitions[partition_of(binding)].id, binding, 0, ""});
    co_await discard(std::move(rows));
}

}  // namespace millrace::client::keyed
