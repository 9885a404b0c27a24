// SPDX-License-Identifier: Apache-2.0
#include "controller/tables/lifecycle.h"

#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/segments/requests.h"

namespace millrace::controller::tables {

namespace {

constexpr std::chrono::seconds kPartitionCallTimeout{30};
// Each lost race means that another change has succeeded, so only damaged metadata or a flood of changes reaches this
// limit.
constexpr int kRacesMax = 100;

Error contended(const StreamName& name) {
    return {ErrorCode::kUnavailable, "table '" + name.to_string() + "' conflicts with other changes; try again",
            Fate::kUnknown};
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
    co_return co_await store_.end_creation(std::move(table));
}

Task<Result<bool>> Lifecycle::finish_deletion(StoredTable table) {
    MR_CO_TRY_VOID(co_await delete_segments(table));
    co_return co_await store_.end_deletion(std::move(table));
}

}  // namespace millrace::controller::tables
