// SPDX-License-Identifier: Apache-2.0
//
// Measures the time from an event's write call to its acknowledgement, and to its arrival at a reader that is waiting
// at the stream's tail.
#pragma once

#include "cli/bench/bench.h"

namespace millrace::cli {

// Uses the first writer and sends one event at a time, each after the previous one was acknowledged and read. Adds both
// latencies to the report.
Result<void> measure_end_to_end(const BenchArguments& arguments, const BenchLoad& load, BenchWriters& writers,
                                BenchReport& report);

}  // namespace millrace::cli
