// SPDX-License-Identifier: Apache-2.0
//
// The callbacks of calls that do not wait. All run on the client's thread, so they must not block.
#pragma once

#include <functional>

#include "common/base/result.h"

namespace millrace {

// Runs exactly once, with the result that the waiting form of the call would return.
template <class T>
using Completion = std::function<void(Result<T>)>;

// Runs exactly once: when the next attempt may succeed, when a later when_ready() replaces it, or when its object is
// destroyed. So the attempt may still find nothing to do.
using Ready = std::function<void()>;

}  // namespace millrace
