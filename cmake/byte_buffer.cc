// SPDX-License-Identifier: Apache-2.0
//
// The optimised copy of ByteBuffer's vector for the address-sanitizer build (see MillraceRoom.cmake).
#include <cstddef>
#include <vector>

#include "common/base/bytes.h"

template class std::vector<std::byte, millrace::DefaultInitAllocator<std::byte>>;
