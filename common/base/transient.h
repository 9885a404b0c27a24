// SPDX-License-Identifier: Apache-2.0
//
// Which errors a later attempt may not meet. A caller that needs another list says why beside that list.
#pragma once

#include "common/base/error.h"

namespace millrace {

// Whether the other side was unreachable, too slow, or closing. The error's fate says whether a retry is safe.
inline bool is_transient(const Error& error) {
    return error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kTimedOut) || error.is(ErrorCode::kClosed);
}

}  // namespace millrace
