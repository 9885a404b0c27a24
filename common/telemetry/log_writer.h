// SPDX-License-Identifier: Apache-2.0
//
// Writes log lines in the background, so that a logging thread only enqueues them. If stderr is too slow, the bounded
// queue drops further lines, and reports how many once it has room. Until background writing starts, each thread writes
// its own lines. Any thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "common/runtime/blocking_pool.h"

namespace millrace::log_line {

inline constexpr std::size_t kQueueBytesMax = 1024 * 1024;
// Extra queue space for lines of level error.
inline constexpr std::size_t kErrorReserveBytes = 1024 * 1024;

// Writes each line as a JSON object from now on.
void write_as_json();

// Starts writing lines on `pool`, one job at a time. The pool needs a dedicated thread, or a slow stderr would delay
// its other work. It must live until stop_background() has returned true. An abort() waits briefly for queued lines.
void write_in_background(BlockingPool& pool);
// Waits up to `max_wait` until all lines queued so far are written. Returns false if stderr is stuck.
bool flush(std::chrono::milliseconds max_wait);
// Flushes, then stops background writing. If it returns true, threads write their own lines again and the pool is no
// longer used. If it returns false, lines still go to the pool, whose threads cannot be joined: exit the process at
// once.
bool stop_background(std::chrono::milliseconds max_wait);

}  // namespace millrace::log_line
