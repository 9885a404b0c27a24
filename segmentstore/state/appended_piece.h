// SPDX-License-Identifier: Apache-2.0
//
// The container's own copy of some bytes of an append, on their way from admission to the cache. A plain value.
#pragma once

#include <cstdint>
#include <memory>

#include "common/base/bytes.h"

namespace millrace::container {

struct AppendedPiece {
    Bytes bytes;
    // Set if the bytes fill an allocation of their own, which the cache can keep instead of copying them.
    std::shared_ptr<std::byte[]> block{};
    std::uint32_t crc = 0;  // the CRC-32C of the bytes, if `block` is set
};

}  // namespace millrace::container
