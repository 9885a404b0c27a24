// SPDX-License-Identifier: Apache-2.0
//
// A topic's deleted records can lie behind its head. A reader tells those that it has missed from those that were gone
// before it began by Position::partition_starts (docs/internals/decisions/topic-cuts.md).
// Thread rule: the client's executor.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "client/client_core.h"

namespace millrace::client {

// Omits the zeros at the end. A partition that does not answer counts as 0, so a reader reports all its deletions.
Task<std::vector<std::int64_t>> find_partition_starts(ClientCore& client, StreamName stream);

// Each number follows a dot, as in ".120.0.77".
std::string spell_starts(const std::vector<std::int64_t>& starts);
// Returns none if the text is malformed.
std::vector<std::int64_t> parse_starts(std::string_view text);

}  // namespace millrace::client
