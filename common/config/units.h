// SPDX-License-Identifier: Apache-2.0
//
// Parses and formats sizes and durations: "64MiB", "1.5s". Pure functions; any thread.
#pragma once

#include <chrono>
#include <compare>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::config {

struct ByteSize {
    std::uint64_t bytes = 0;
    auto operator<=>(const ByteSize&) const = default;
};

namespace literals {
constexpr ByteSize operator""_KiB(unsigned long long n) { return {n << 10}; }
constexpr ByteSize operator""_MiB(unsigned long long n) { return {n << 20}; }
constexpr ByteSize operator""_GiB(unsigned long long n) { return {n << 30}; }
}  // namespace literals

// Parses a whole number, either bare (bytes) or with one of B, KB, MB, GB, TB (powers of 1000), KiB, MiB, GiB, TiB
// (powers of 1024). The suffix is case-insensitive, and a space may precede it. Errors (kInvalidArgument) say what was
// expected, without quoting `text`.
Result<ByteSize> parse_byte_size(std::string_view text);
// Formats the size in the largest power of 1024 that divides it: "64MiB", "1000B", "0B".
std::string to_string(ByteSize size);

using Duration = std::chrono::nanoseconds;
// The unit of a number without a suffix.
enum class TimeUnit : std::uint8_t { kMilliseconds, kSeconds };
std::string_view to_string(TimeUnit unit);

// Parses a number with optional decimals, either bare (in `unit`) or with one of ns, us, ms, s, m, h, d. The duration
// must be non-negative and under 292 years. Drops fractions of a nanosecond.
Result<Duration> parse_duration(std::string_view text, TimeUnit unit);
// Formats the duration in the largest unit that divides it: "90s", "1500ms", "2h", "0s".
std::string to_string(Duration duration);

}  // namespace millrace::config
