// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/readiness.h"

#include "common/runtime/mutant.h"
#include "controller/store/histories.h"

namespace millrace::controller::workers {

namespace {

Deadline table_deadline(const Context& context) {
    return Deadline::after(context.runtime.clock, std::chrono::seconds{30});
}

// Deletes only the table that the reset has meant, however late this runs.
Task<Result<void>> clear_table(Context& context, records::WorkersTable& table) {
    MR_CO_TRY(const auto old, co_await context.tables.find(table_name(table), table_deadline(context)));
    if (old && old->record.first_number() == table.number())
        MR_CO_TRY_VOID(co_await context.tables.remove(*old, table_deadline(context)));
    table.set_clears(false);
    table.set_number(0);
    co_return ok();
}

Task<Result<void>> claim_table(Context& context, stream::ReaderGroupName name, records::WorkersTable& table) {
    MR_CO_TRY(const store::StoredReaderGroup group, co_await context.streams.reader_group(name));
    records::TableOwner owner;
    owner.set_scope(name.scope);
    owner.set_group(name.group);
    owner.set_id(group.record.id());
    if (table.partitions() > 0) {
        records::KeyValueTableRecord config;
        config.set_partitions(table.partitions());
        config.set_primary_key_bytes(table.key_bytes());
        MR_CO_TRY_VOID(co_await context.tables.create(table_name(table), config, 0, table_deadline(context)));
    }
    MR_CO_TRY(const tables::StoredTable claimed,
              co_await context.tables.claim(table_name(table), owner, table.key_bytes(), table.adopts(),
                                            table_deadline(context)));
    table.set_number(claimed.record.first_number());
    table.set_key_bytes(claimed.record.primary_key_bytes());
    table.set_partitions(claimed.record.partitions());
    co_return ok();
}

}  // namespace

Task<Result<std::uint32_t>> history_of(Context& context, stream::ReaderGroupName group) {
    MR_CO_TRY(const store::StoredStream log, co_await context.streams.load(stream::state_of(group)));
    co_return store::histories_of(log.record).current();
}

Task<Result<std::optional<store::StoredWorkers>>> load_with_doubt(Context& context, stream::ReaderGroupName group) {
    MR_CO_TRY(std::optional<store::StoredWorkers> workers, co_await context.store.load(group));
    if (!workers) co_return workers;
    MR_CO_TRY(const std::uint32_t history, co_await history_of(context, group));
    if (history != workers->record.history()) workers->record.set_doubt(records::WorkersRecord::RESTORED);
    const records::WorkersTable& table = workers->record.table();
    if (workers->record.doubt() != records::WorkersRecord::NONE || table.number() == 0 || table.clears())
        co_return workers;
    // The recursive deletion of another scope may have taken the table.
    MR_CO_TRY(const auto found, co_await context.tables.find(table_name(table), table_deadline(context)));
    if (found && found->record.first_number() == table.number()) co_return workers;
    MR_CO_TRY(const std::optional<metadata::Stat> now, co_await context.store.stat(group));
    if (!now || now->changed != workers->stat.changed)
        co_return Error{ErrorCode::kVersionMismatch, "the key ranges are changing; try again"};
    workers->record.set_doubt(records::WorkersRecord::LOST_STATES);
    co_return workers;
}

std::string refusal_of(const store::StoredWorkers& workers) {
    using Record = records::WorkersRecord;
    const std::string group = workers.name.to_string();
    const std::string table = "table " + table_name(workers.record.table()).to_string();
    const std::string reset = "run `millrace group reset " + group + " --to ";
    const std::string again = ". To compute the states again and repeat their output, " + reset + "head --state clear`";
    const std::string keep = ", " + reset + "current --state keep`";
    switch (workers.record.doubt()) {
        case Record::NONE:
            return "";
        case Record::LOST_STATES:
            return table + " has lost the states that belong to the position of group " + group + again +
                   ". To go on without them" + keep;
        case Record::OLD_STATES:
            return table + " holds states of group " + group + " from before its reset" + again +
                   ". To go on with these states" + keep;
        default:
            if (workers.record.table().name().empty()) {
                return "after a restore or a recovery, the outputs and the position of group " + group +
                       " may come from different moments. To go on although output may repeat or be missing, " + reset +
                       "current`";
            }
            return "after a restore or a recovery, " + table + ", the outputs and the position of group " + group +
                   " may come from different moments" + again +
                   ". To go on although events may count twice or not at all" + keep;
    }
}

bool is_table_ready(const records::WorkersRecord& record) {
    const records::WorkersTable& table = record.table();
    return table.name().empty() ||
           (table.number() != 0 && (!table.clears() || MR_MUTANT("workers.start_before_clear")));
}

Task<Result<void>> prepare_table(Context& context, store::StoredWorkers workers) {
    records::WorkersRecord next = workers.record;
    records::WorkersTable& table = *next.mutable_table();
    auto step = table.number() != 0 ? clear_table(context, table) : claim_table(context, workers.name, table);
    MR_CO_TRY_VOID(co_await std::move(step));
    co_return co_await context.store.replace(std::move(workers), std::move(next));
}

Task<Result<void>> release_table(Context& context, records::WorkersTable table, std::string group_id) {
    if (table.name().empty()) co_return ok();
    co_return co_await context.tables.release(table_name(table), std::move(group_id), table_deadline(context));
}

}  // namespace millrace::controller::workers
