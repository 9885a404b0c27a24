// SPDX-License-Identifier: Apache-2.0
//
// The limits of the call for the workers of share groups (docs/formats/kafka-queues.md#the-call-for-workers).
// Constants; any thread.
#pragma once

#include <chrono>

namespace millrace::proto {

// Of one take, and of one settlement.
inline constexpr int kQueueRecordsMax = 1000;
// A server that stops waits for its calls.
inline constexpr std::chrono::milliseconds kQueueWaitMax{1000};
// Of a record whose delivery does not count.
inline constexpr std::chrono::minutes kQueuePauseMax{10};

}  // namespace millrace::proto
