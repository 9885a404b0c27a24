// SPDX-License-Identifier: Apache-2.0
//
// Parses the segments, key ranges and positions that commands take as arguments.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"
#include "millrace/client.h"

namespace millrace::cli {

// "4294967297" or "1.1" (epoch.number).
Result<SegmentId> parse_segment_id(std::string_view text);
Result<std::vector<SegmentId>> parse_segment_ids(std::string_view text);
// "0-0.25,0.25-0.5". Bounds in [0, 1], each range not empty.
Result<std::vector<KeyRange>> parse_key_ranges(std::string_view text);
// Parses a literal position, or the first line of a file given as "@FILE". With `stream`, the position must belong to
// it.
Result<Position> parse_position(const std::string& text, const std::optional<StreamName>& stream);

}  // namespace millrace::cli
