// SPDX-License-Identifier: Apache-2.0
//
// The gap that a partition's offsets get when its newest records may be lost (docs/formats/topics.md, "Recovery").
#pragma once

#include <cstdint>

namespace millrace {

// Clients may have seen the lost records. The offsets go on this much higher, so that none names two records, unless a
// partition has lost even more.
inline constexpr std::int64_t kRecoveryOffsetGap = std::int64_t{1} << 32;

}  // namespace millrace
