// SPDX-License-Identifier: Apache-2.0
//
// Which events a store compresses in long-term storage (docs/internals/decisions/compression.md).
#pragma once

#include <cstdint>

namespace millrace::tiering {

enum class Compression : std::uint8_t {
    kOff,
    kOn,   // also rewrites plain objects, unless the storage keeps what it has removed
    kAll,  // rewrites them in any storage
};

}  // namespace millrace::tiering
