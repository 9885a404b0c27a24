// SPDX-License-Identifier: Apache-2.0
//
// A transient segment collects one large event before the writer merges it into a stream's segment. It lives only as
// long as the connection that created it. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/model/ids.h"

namespace millrace::container {

// The size of the largest event, including its header.
inline constexpr std::int64_t kMaxTransientBytes = (std::int64_t{1} << 30) + 8;

inline constexpr std::string_view kTransientTag = "#transient.";

inline std::string transient_name(const std::string& parent, const WriterId& writer, const WriterId& unique) {
    return parent + std::string{kTransientTag} + writer.to_string() + "." + unique.to_string();
}

inline bool is_transient(std::string_view name) {
    constexpr std::size_t kIdsBytes = 32 + 1 + 32;
    return name.size() > kIdsBytes && name.substr(0, name.size() - kIdsBytes).ends_with(kTransientTag);
}

}  // namespace millrace::container
