// SPDX-License-Identifier: Apache-2.0
//
// Parses the limits file (docs/operate/limits.md). Pure; any thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::limits {

inline constexpr std::size_t kMaxLimitsFileBytes = 16 << 20;
inline constexpr std::uint64_t kUnlimited = std::numeric_limits<std::uint64_t>::max();

enum class Limit : std::uint8_t { kConnections, kRequests, kWrite, kRead, kStored };
// The names in the file, in errors and in metrics; indexed by Limit.
inline constexpr std::array<std::string_view, 5> kLimitNames{"connections", "requests", "write", "read", "stored"};

class ScopeLimits {
public:
    ScopeLimits() { values_.fill(kUnlimited); }
    std::uint64_t& operator[](Limit limit) { return values_[static_cast<std::size_t>(limit)]; }
    std::uint64_t operator[](Limit limit) const { return values_[static_cast<std::size_t>(limit)]; }

private:
    std::array<std::uint64_t, kLimitNames.size()> values_;
};

struct LimitsFile {
    ScopeLimits others;  // for scopes without a line
    std::map<std::string, ScopeLimits, std::less<>> scopes;

    const ScopeLimits& of(std::string_view scope) const {
        const auto found = scopes.find(scope);
        return found == scopes.end() ? others : found->second;
    }
};

// Errors: kInvalidArgument; the detail begins with "line N: ".
Result<LimitsFile> parse_limits_file(std::string_view text);

}  // namespace millrace::limits
