// SPDX-License-Identifier: Apache-2.0
//
// Measures what each scope stores in the containers of this store.
// Thread rule: the shard's executor.
#pragma once

#include <chrono>

#include "common/limits/limits.h"
#include "segmentstore/server/container_directory.h"

namespace millrace::segmentstore {

// Runs one round of limits::StoredBytes, and returns the pause before the next. The pause grows with the number of
// segments, so measuring always takes a small share of the time.
Task<std::chrono::nanoseconds> measure_stored_bytes(Clock& clock, const ContainerDirectory& containers,
                                                    limits::Limits& limits);

}  // namespace millrace::segmentstore
