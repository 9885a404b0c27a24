// SPDX-License-Identifier: Apache-2.0
//
// The CRC-32C (common/base/crc32c.h) of bytes that come in pieces.
#pragma once

#include <cstdint>
#include <span>

#include "common/base/bytes.h"

namespace millrace {

// The checksum of the pieces, one after the other. `seed` is the checksum of the preceding bytes.
std::uint32_t crc32c_of_pieces(std::span<const Bytes> pieces, std::uint32_t seed = 0);

// The checksum of a followed by b, computed from their checksums without reading them. It equals crc32c(b, of_a), and
// takes about as long as the checksum of 1 KiB.
std::uint32_t crc32c_combine(std::uint32_t of_a, std::uint32_t of_b, std::uint32_t bytes_of_b);

}  // namespace millrace
