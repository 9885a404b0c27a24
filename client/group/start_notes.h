// SPDX-License-Identifier: Apache-2.0
//
// Keeps Position::partition_starts of a group's start in its state (docs/formats/reader-group.md, "Partition starts").
// Thread rule: executor-confined.
#pragma once

#include "client/client_core.h"
#include "client/group/state.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {

// These updates follow the first state of a group with this configuration.
Task<Updates> note_starts(ClientCore& client, GroupConfig config);
void add_starts_note(const StreamName& stream, const std::vector<std::int64_t>& starts, Updates& updates);
std::vector<std::int64_t> noted_starts(const State& state, const StreamName& stream);

}  // namespace millrace::client::group
