// SPDX-License-Identifier: Apache-2.0
//
// A guarded table holds the states of a reader group, and takes changes only from its workers
// (docs/protocol/wire.md#guarded-tables). Constants.
#pragma once

#include <cstdint>
#include <string_view>

namespace millrace::wire {

// For the value of table_guard_attribute(). Each change raises it, so a late request to set it fails.
constexpr bool is_guarded(std::int64_t attribute) { return attribute % 2 != 0; }

// The table_segment_offset of a worker's update or removal. Like any negative offset, it sets no condition.
inline constexpr std::int64_t kWorkersTableOffset = -2;

// The ErrorMessage for any other change.
inline constexpr std::string_view kGuardedTableMessage =
    "the table holds the states of a reader group, and only the group's workers can change it. To remove the state of "
    "a key, run `millrace group erase-key`";

}  // namespace millrace::wire
