// SPDX-License-Identifier: Apache-2.0
//
// MR_ASSERT_ON(executor) asserts that the code runs on `executor`. It is on in all builds and costs one thread-local
// read, so keep it out of the innermost loops.
#pragma once

#include "common/base/check.h"
#include "common/runtime/executor.h"

namespace millrace {

// Whether the calling thread is currently running `executor`. Returns true if the executor's type cannot tell.
bool runs_on(const Executor& executor);

}  // namespace millrace

#define MR_ASSERT_ON(executor) MR_CHECK(::millrace::runs_on(executor) && "MR_ASSERT_ON")
