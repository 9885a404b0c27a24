// SPDX-License-Identifier: Apache-2.0
//
// The text in which a SegmentIsTruncated says which records of a topic were deleted (docs/protocol/wire.md, "Gaps").
// Pure functions; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/text.h"

namespace millrace::wire {

// The text for events that were not deleted, but lost in long-term storage.
inline constexpr const char* kLossNote = "an operator has accepted the loss of the events";

// All records that the reader passes have offsets below `before`.
inline std::string deletion_note(std::int64_t partition, std::int64_t before) {
    return "deleted " + std::to_string(partition) + " " + std::to_string(before);
}

// Whether the note's records lie below their partition's start. Any other text means a loss of another kind.
inline bool was_deleted_before(std::string_view note, const std::vector<std::int64_t>& partition_starts) {
    const std::vector<std::string_view> words = split(note, " ");
    if (words.size() != 3 || words[0] != "deleted") return false;
    const auto partition = parse_number<std::size_t>(words[1]);
    const auto before = parse_number<std::int64_t>(words[2]);
    return partition && before && *partition < partition_starts.size() && *before <= partition_starts[*partition];
}

}  // namespace millrace::wire
