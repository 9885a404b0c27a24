// SPDX-License-Identifier: Apache-2.0
//
// The value that a recovery gives to a writer's attribute whose number may cover lost events
// (docs/formats/http-events.md). Pure; any thread.
#pragma once

#include <cstdint>

namespace millrace {

// It lies below all event numbers, so a set-up that returns it acknowledges nothing.
inline constexpr std::int64_t kVoidEventNumber = -1;
// The marks and claims of HTTP writers are at least this large.
inline constexpr std::int64_t kHttpMarkMin = std::int64_t{1} << 29;

}  // namespace millrace
