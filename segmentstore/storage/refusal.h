// SPDX-License-Identifier: Apache-2.0
//
// A storage may refuse to read an object that is intact: it is archived, its key is disabled, or a permission is
// missing. Such an object is unreadable for now, and neither damaged nor lost (docs/operate/damage.md). Any thread.
#pragma once

#include "common/base/error.h"

namespace millrace::storage {

inline bool is_refusal(const Error& error) { return error.is(ErrorCode::kPermissionDenied); }

// Begins the sentence about such objects. A node puts it last in the result of a chore, and the operator's commands
// tell it from damage by these words, so they must not change.
inline constexpr const char* kRefusesToRead = "long-term storage refuses to read ";

}  // namespace millrace::storage
