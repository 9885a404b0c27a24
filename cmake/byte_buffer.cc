// SPDX-License-Identifier: Apache-2.0
//
// Optimised copies of the loops over single bytes, which the linker prefers (see MillraceRoom.cmake).
#include <cstddef>
#include <vector>

#include "common/base/base64.h"
#include "common/base/bytes.h"

template class std::vector<std::byte, millrace::DefaultInitAllocator<std::byte>>;
// The compiler emits an inline function only if something refers to it.
[[gnu::used]] constexpr auto kEmittedBase64 = &millrace::to_base64;
