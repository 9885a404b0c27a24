// SPDX-License-Identifier: Apache-2.0
//
// The errors that this room returns for bad input. Pure functions; any thread.
#pragma once

#include <string>
#include <utility>

#include "common/base/error.h"

namespace millrace::auth {

inline Error malformed(std::string detail) { return {ErrorCode::kInvalidArgument, std::move(detail)}; }
inline Error unauthenticated(std::string detail) { return {ErrorCode::kUnauthenticated, std::move(detail)}; }

}  // namespace millrace::auth
