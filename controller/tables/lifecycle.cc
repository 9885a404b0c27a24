// SPDX-License-Identifier: Apache-2.0
#include "controller/tables/lifecycle.h"

#include "common/base/error_reasons.h"
#include "common/model/store_attributes.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "common/wire/table_guard.h"
#include "controller/segments/requests.h"

namespace millrace::controller::tables {

namespace {

constexpr std::chrono::seconds kPartitionCallTimeout{30};
// Each lost race means that another change has succeeded, so only damaged metadata or a flood of changes reaches this
// limit.
constexpr int kRacesMax = 100;
constexpr int kStatePartitions = 4;
// The rows that workers keep beside the states have names of this length.
constexpr int kStateKeyBytesMin = 32;

Error contended(const StreamName& name) {
    return {ErrorCode::kUnavailable, "table '" + name.to_string() + "' conflicts with other changes; try again",
            Fate::kUnknown};
}

// The states of a freed table may not fit the group's position, even if they are its own.
Error foreign_states(const StoredTable& table, const records::TableOwner& claimant, bool is_owned) {
    const std::string holds = "table " + table.name.to_string() + " holds the states of group " + owner_of(table);
    if (is_owned) return {ErrorCode::kFailedPrecondition, holds + ". Use another table"};
    const std::string reset = "run `millrace group reset " + claimant.scope() + "/" + claimant.group() + " --to ";
    return {ErrorCode::kFailedPrecondition,
            holds + " from before it was deleted or unmarked. To compute the states again, " + reset +
                "head --state clear`. To go on with them, " + reset + "current --state keep`"};
}

std::vector<std::string> segment_names_of(const StoredTable& table) {
    std::vector<std::string> names;
    for (const stream::Segment& partition : partitions_of(table)) {
        names.push_back(segment_name({table.name.scope, table.name.stream + "_kvtable"}, partition.id));
    }
    return names;
}

}  // namespace

std::vector<stream::Segment> partitions_of(const StoredTable& table) {
    return stream::first_epoch(static_cast<std::size_t>(table.record.partitions()),
                               static_cast<std::uint32_t>(table.record.first_number()), 0)
        .segments;
}

std::string owner_of(const StoredTable& table) {
    return table.record.owner().scope() + "/" + table.record.owner().group();
}

Lifecycle::Lifecycle(Runtime runtime, TableStore& store, segments::Segments& segments)
    : runtime_{runtime},
      store_{store},
      segments_{segments},
      jobs_{runtime, {"the change of table"}, [this](std::string name) -> Task<Result<workflow::Jobs::Next>> {
                const std::size_t slash = name.find('/');
                const StreamName table{name.substr(0, slash), name.substr(slash + 1)};
                MR_CO_TRY_VOID(co_await finish_change(table));
                co_return workflow::Jobs::Next{};
            }} {}

Task<Result<bool>> Lifecycle::create(StreamName name, records::KeyValueTableRecord config, proto::Ticket ticket,
                                     Deadline deadline) {
    for (int race = 0; race < kRacesMax; ++race) {
        MR_CO_TRY(const auto existing, co_await find(name, deadline));
        if (existing) co_return config.request() != 0 && existing->record.request() == config.request();
        const Result<bool> begun = co_await store_.begin_creation(name, config, ticket);
        if (!begun && begun.error().fate() == Fate::kUnknown) jobs_.start(name.to_string());
        if (!begun) co_return begun;
        if (!*begun) continue;
        MR_CO_TRY_VOID(co_await jobs_.finish(name.to_string(), deadline));
        MR_LOG_INFO("table created", {"table", name.to_string()}, {"partitions", config.partitions()});
        co_return true;
    }
    co_return contended(name);
}

Task<Result<std::optional<StoredTable>>> Lifecycle::find(StreamName name, Deadline deadline) {
    for (;;) {
        MR_CO_TRY(auto table, co_await store_.load(name));
        if (!table || table->ready()) co_return table;
        MR_CO_TRY_VOID(co_await jobs_.finish(name.to_string(), deadline));
    }
}

Task<Result<void>> Lifecycle::remove(StoredTable table, Deadline deadline) {
    const std::string job = table.name.to_string();
    for (int race = 0; race < kRacesMax; ++race) {
        MR_CO_TRY(const auto current, co_await reload(table));
        if (!current) co_return ok();
        if (current->record.deleting()) co_return co_await jobs_.finish(job, deadline);
        const Result<bool> begun = co_await store_.begin_deletion(*current);
        jobs_.start(job);  // even after an error, because the write may have succeeded
        if (!begun) co_return begun.error();
        if (*begun) MR_LOG_INFO("table is being deleted", {"table", job});
    }
    co_return contended(table.name);
}

Task<Result<StoredTable>> Lifecycle::claim(StreamName name, records::TableOwner group, int key_bytes, bool adopts,
                                           Deadline deadline) {
    const std::string subject = "table " + name.to_string();
    for (int race = 0; race < kRacesMax; ++race) {
        MR_CO_TRY(auto table, co_await find(name, deadline));
        if (!table && key_bytes == 0) co_return does_not_exist(Missing::Kind::kTable, name.to_string());
        if (const int bytes = table ? table->record.primary_key_bytes() : key_bytes; bytes < kStateKeyBytesMin) {
            co_return Error{ErrorCode::kInvalidArgument,
                            subject + " has keys of " + std::to_string(bytes) + " bytes; states need at least 32"};
        }
        records::KeyValueTableRecord wanted = table ? table->record : records::KeyValueTableRecord{};
        *wanted.mutable_owner() = group;
        wanted.set_guarded(true);
        if (!table) {
            wanted.set_partitions(kStatePartitions);
            wanted.set_primary_key_bytes(key_bytes);
            MR_CO_TRY_VOID(check_config(wanted));
            MR_CO_TRY_VOID(co_await create(name, std::move(wanted), {}, deadline));
            continue;
        }
        if (table->record.guarded() && table->record.owner().id() == group.id()) co_return std::move(*table);
        MR_CO_TRY(const bool is_owned, co_await store_.is_owned(*table));
        if (is_owned || (table->record.has_owner() && !adopts)) co_return foreign_states(*table, group, is_owned);
        table->record = std::move(wanted);
        MR_CO_TRY_VOID(co_await begin_guard_change(std::move(*table)));
    }
    co_return contended(name);
}

Task<Result<void>> Lifecycle::release(StreamName name, std::string group_id, Deadline deadline) {
    for (int race = 0; race < kRacesMax; ++race) {
        MR_CO_TRY(auto table, co_await find(name, deadline));
        if (!table || !table->record.guarded() || table->record.owner().id() != group_id) co_return ok();
        table->record.set_guarded(false);
        MR_CO_TRY_VOID(co_await begin_guard_change(std::move(*table)));
    }
    co_return contended(name);
}

// After a lost race too, the caller's next find() shows the outcome.
Task<Result<void>> Lifecycle::begin_guard_change(StoredTable table) {
    const Result<bool> begun = co_await store_.begin_guard_change(table);
    jobs_.start(table.name.to_string());  // even after an error, because the write may have succeeded
    if (!begun) co_return begun.error();
    co_return ok();
}

Task<Result<void>> Lifecycle::resume() {
    MR_CO_TRY(const auto names, co_await store_.unfinished());
    for (const StreamName& name : names) jobs_.start(name.to_string());
    co_return ok();
}

Task<Result<std::optional<StoredTable>>> Lifecycle::reload(StoredTable table) {
    MR_CO_TRY(auto current, co_await store_.load(table.name));
    if (current && current->record.first_number() != table.record.first_number()) current.reset();
    co_return current;
}

template <class Done, class DoneBefore, class Call>
Task<Result<void>> Lifecycle::ask_partitions(StoredTable table, Call call) {
    const auto ask = [&](std::string segment) -> Task<Result<void>> {
        MR_CO_TRY(const wire::Message reply,
                  co_await call(segment, Deadline::after(runtime_.clock, kPartitionCallTimeout)));
        if (std::holds_alternative<Done>(reply) || std::holds_alternative<DoneBefore>(reply)) co_return ok();
        co_return segments::refusal("table segment " + segment, reply);
    };
    co_return co_await for_each_at_once(segment_names_of(table), std::cref(ask));
}

Task<Result<void>> Lifecycle::delete_segments(StoredTable table) {
    const auto call = [this](const std::string& segment, Deadline deadline) {
        wire::DeleteTableSegment request;
        request.segment = segment;
        return segments_.ask(segment, std::move(request), deadline);
    };
    return ask_partitions<wire::SegmentDeleted, wire::NoSuchSegment>(std::move(table), call);
}

Task<Result<void>> Lifecycle::finish_change(StreamName name) {
    MR_CO_TRY(const auto table, co_await store_.load(name));
    if (!table || table->ready()) co_return ok();
    auto step = table->record.deleting() ? finish_deletion(*table) : finish_creation(*table);
    MR_CO_TRY(const bool finished, co_await std::move(step));
    if (!finished) co_return contended(name);
    co_return ok();
}

Task<Result<bool>> Lifecycle::finish_creation(StoredTable table) {
    MR_CO_TRY(auto tickets, co_await segments_.tickets(segment_names_of(table),
                                                       Deadline::after(runtime_.clock, kPartitionCallTimeout)));
    if (!tickets.empty()) {
        // The tickets cover later deletions. Any earlier one has changed the record.
        MR_CO_TRY(const auto still, co_await reload(table));
        if (!still || still->record.deleting()) co_return false;
    }
    const auto call = [&](const std::string& segment, Deadline deadline) {
        wire::CreateTableSegment request;
        request.segment = segment;
        request.key_length = table.record.primary_key_bytes() + table.record.secondary_key_bytes();
        request.rollover_size_bytes = table.record.rollover_bytes();
        return segments_.ask_with_ticket(segment, std::move(request), tickets[segment], deadline);
    };
    const Result<void> created = co_await ask_partitions<wire::SegmentCreated, wire::SegmentAlreadyExists>(table, call);
    // Another controller may have deleted the table meanwhile. In that case this call has just recreated its segments.
    MR_CO_TRY(const auto current, co_await reload(table));
    if (!current || current->record.deleting()) {
        MR_CO_TRY_VOID(co_await delete_segments(table));
        co_return false;
    }
    if (!created) co_return created.error();
    if (table.record.has_owner()) {
        MR_CO_TRY(const bool is_set, co_await set_guards(table));
        if (!is_set) co_return false;
    }
    co_return co_await store_.end_creation(std::move(table));
}

// A slow controller may still be working on the previous change. It has read the attributes before this change began,
// so raising each of them, even one that is right already, makes its requests fail.
Task<Result<bool>> Lifecycle::set_guards(StoredTable table) {
    const std::vector<std::string> names = segment_names_of(table);
    const auto deadline = [this] { return Deadline::after(runtime_.clock, kPartitionCallTimeout); };
    std::map<std::string, std::int64_t> before;
    const auto read = [&](std::string segment) -> Task<Result<void>> {
        MR_CO_TRY(const auto value,
                  co_await segments::attribute(segments_, segment, table_guard_attribute(), deadline()));
        before[segment] = value;
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(names, std::cref(read)));
    MR_CO_TRY(const auto current, co_await reload(table));
    if (!current || current->version != table.version) co_return false;
    bool is_set = true;
    const auto raise = [&](std::string segment) -> Task<Result<void>> {
        const AttributeId id = table_guard_attribute();
        const std::int64_t old = before.at(segment);
        std::int64_t value = std::clamp<std::int64_t>(old, 0, INT64_MAX - 2) + 1;
        if (wire::is_guarded(value) != table.record.guarded()) ++value;
        MR_CO_TRY_VOID(co_await segments::set_attribute(segments_, segment, id, old, value, deadline()));
        MR_CO_TRY(value, co_await segments::attribute(segments_, segment, id, deadline()));
        if (wire::is_guarded(value) != table.record.guarded()) is_set = false;
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(names, std::cref(raise)));
    co_return is_set;
}

Task<Result<bool>> Lifecycle::finish_deletion(StoredTable table) {
    MR_CO_TRY_VOID(co_await delete_segments(table));
    co_return co_await store_.end_deletion(std::move(table));
}

}  // namespace millrace::controller::tables
