// SPDX-License-Identifier: Apache-2.0
//
// The names in a group's state that say that it belongs to workers (docs/formats/workers.md#marks). They lie among the
// distances, like leases. Pure; any thread.
#pragma once

#include <optional>

#include "client/group/state.h"
#include "millrace/table.h"

namespace millrace::client::group {

// The group admits only readers with a bookmark, or workers.
inline constexpr const char* kGroupMark = "#marked";

// The group admits no reader. It has workers of either version.
bool has_state_mark(const State& state);
// The table of those workers, with empty names if they have none. A reset by version 0.7 forgets it.
std::optional<TableName> marked_table(const State& state);
// Workers of version 0.7 have taken segments since the last reset.
bool has_old_states(const State& state);

// The workers have key ranges, or are about to get them. The state's offsets then stand still.
bool has_ranges(const State& state);
// A WorkersRecord::Doubt.
int marked_doubt(const State& state);
// The controller has had a record of these ranges.
bool have_ranges_begun(const State& state);

// Also makes the workers of version 0.7 refuse the group.
void add_ranges_mark(const State& state, const TableName& table, int doubt, Updates& updates);
void add_ranges_beginning(Updates& updates);
void keep_state_mark(const State& before, Updates& updates);
void remove_worker_marks(const State& state, Updates& updates);

}  // namespace millrace::client::group
