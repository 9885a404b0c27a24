// SPDX-License-Identifier: Apache-2.0
//
// Counts a segment's load since the store last reported on it. A plain value.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

namespace millrace::container {

struct SegmentLoad {
    std::uint64_t events = 0;
    std::uint64_t bytes = 0;
    bool reshaped = false;  // created, sealed, deleted, or given another policy
    // The clients' reads of the whole container. It comes alone, with the name of any of its segments.
    std::uint32_t read_kib = 0;

    bool empty() const { return bytes == 0 && !reshaped; }
};

using LoadVisitor = std::function<void(std::string_view segment, const SegmentLoad& load)>;

}  // namespace millrace::container
