// SPDX-License-Identifier: Apache-2.0
//
// Levels of access to a resource.
#pragma once

#include <cstdint>

namespace millrace {

// Each level includes the ones before it, except that kRead lacks kAppend. No rule gives kDescribe alone: it is what
// both readers and appenders may learn about a stream. kReadAppend is the sum of two rules.
enum class Permission : std::uint8_t { kNone, kDescribe, kAppend, kRead, kReadAppend, kReadUpdate };

constexpr bool includes(Permission held, Permission needed) {
    return held >= needed && !(held == Permission::kRead && needed == Permission::kAppend);
}

// The least permission that includes both.
constexpr Permission sum_of(Permission a, Permission b) {
    return includes(a, b) ? a : includes(b, a) ? b : Permission::kReadAppend;
}

}  // namespace millrace
