// SPDX-License-Identifier: Apache-2.0
//
// Finishes copies without their source. Thread rule: executor-confined.
#pragma once

#include "cli/mirror/patterns.h"
#include "cli/mirror/source.h"

namespace millrace::mirror {

// Makes each matching copy an ordinary stream, and says where it ends. Safe to repeat. kNotFound: no copy matches.
// Their retention then waits for an operator.
Task<Result<void>> finish_without_source(Context context, Patterns patterns);

}  // namespace millrace::mirror
