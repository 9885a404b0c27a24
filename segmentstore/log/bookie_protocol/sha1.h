// SPDX-License-Identifier: Apache-2.0
//
// SHA-1 (RFC 3174), which BookKeeper uses to derive a ledger's key. Do not use it for security.
#pragma once

#include <array>

#include "common/base/bytes.h"

namespace millrace::bookkeeper {

std::array<std::byte, 20> sha1(ByteView bytes);

}  // namespace millrace::bookkeeper
