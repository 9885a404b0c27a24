// SPDX-License-Identifier: Apache-2.0
//
// The age that a topic's copied records had at their source (docs/formats/copies.md#topics). Pure; any thread.
#pragma once

#include <algorithm>
#include <utility>

#include "proto/records/controller.pb.h"

namespace millrace::controller::store {

// Returns an offset whose predecessors the source had all stored before the wall time, or 0.
inline std::int64_t copied_before(const google::protobuf::RepeatedPtrField<records::AgeMarkRecord>& marks,
                                  std::size_t partition, std::int64_t time_ms) {
    std::int64_t offset = 0;
    for (const records::AgeMarkRecord& mark : marks) {
        if (mark.time_ms() <= time_ms && std::cmp_less(partition, mark.offsets_size()))
            offset = std::max(offset, mark.offsets(static_cast<int>(partition)));
    }
    return offset;
}

}  // namespace millrace::controller::store
