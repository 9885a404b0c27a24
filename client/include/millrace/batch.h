// SPDX-License-Identifier: Apache-2.0
//
// Batch reads. Client::batch_ranges() divides a stream's events into ranges, and any thread or process reads one with
// Client::create_batch_reader(). Events keep their order only within a range.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "millrace/event_reader.h"

namespace millrace {

// Whole events of one segment. The first four values are those of Java's SegmentRange.
struct BatchRange {
    StreamName stream;
    SegmentId segment;
    std::int64_t begin = 0;
    std::int64_t end = 0;  // exclusive
    // As in the Position at which the batch begins.
    std::vector<std::int64_t> partition_starts{};

    // One line of printable ASCII: "scope/stream:<epoch>.<number>@<begin>-<end>", and a dot before each start.
    std::string to_string() const;
    // kInvalidArgument: the text is malformed; the detail explains how.
    static Result<BatchRange> parse(std::string_view text);
    bool operator==(const BatchRange&) const = default;
};

struct BatchOptions {
    std::optional<Position> from{};   // by default the head
    std::optional<Position> until{};  // by default the current tail
};

}  // namespace millrace
