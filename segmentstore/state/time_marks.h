// SPDX-License-Identifier: Apache-2.0
//
// Unpacks a time index, for tools. Pure.
#pragma once

#include <vector>

#include "segmentstore/state/time_index.h"

namespace millrace::container {

// In the order of offsets.
std::vector<TimeIndex::Mark> marks_of(const TimeIndex& index);

}  // namespace millrace::container
