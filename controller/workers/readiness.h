// SPDX-License-Identifier: Apache-2.0
//
// What must hold before a worker gets a range: the states fit the position, and the table belongs to the group.
// Thread rule: one executor. Lifetime: the context outlives every call.
#pragma once

#include "controller/workers/deal.h"

namespace millrace::controller::workers {

inline StreamName table_name(const records::WorkersTable& table) { return {table.scope(), table.name()}; }

// Every restore and every recovery changes it.
Task<Result<std::uint32_t>> history_of(Context& context, stream::ReaderGroupName group);
// Like WorkersStore::load(), but the record's doubt includes a restore.
Task<Result<std::optional<store::StoredWorkers>>> load_with_doubt(Context& context, stream::ReaderGroupName group);
// The doubt in words, with the remedy. Empty if there is none.
std::string refusal_of(const store::StoredWorkers& workers);

bool is_table_ready(const records::WorkersRecord& record);
// Takes the next step towards that, which changes the record. Errors: also those of Lifecycle::claim().
Task<Result<void>> prepare_table(Context& context, store::StoredWorkers workers);
Task<Result<void>> release_table(Context& context, records::WorkersTable table, std::string group_id);

}  // namespace millrace::controller::workers
