// SPDX-License-Identifier: Apache-2.0
//
// The seam through which the data port passes another node's wire::TransactionSteps to the Kafka port.
#pragma once

#include <functional>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/task.h"

namespace millrace::segmentstore {

// Returns the answer to an marker. Any loop may call it.
using StepServer = std::function<Task<Result<Bytes>>(Bytes marker)>;

}  // namespace millrace::segmentstore
