// SPDX-License-Identifier: Apache-2.0
//
// Measures what each scope stores in the containers of one event loop.
// Thread rule: that loop.
#pragma once

#include <cstdint>

#include "common/limits/limits_file.h"
#include "common/limits/usage.h"
#include "common/runtime/clock.h"
#include "segmentstore/store/container_directory.h"

namespace millrace::segmentstore {

// Adds the containers and their bytes to `usage`. Returns the number of segments that it has looked at.
Task<std::int64_t> measure_stored_bytes(Clock& clock, const ContainerDirectory& containers,
                                        const limits::LimitsFile& file, limits::Usage& usage);

}  // namespace millrace::segmentstore
