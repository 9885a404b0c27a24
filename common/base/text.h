// SPDX-License-Identifier: Apache-2.0
//
// Small functions on text. None depends on the locale. A returned view points into the argument. Pure; any thread.
#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace millrace {

inline constexpr std::string_view kWhiteSpace = " \t\r\n";

std::string_view trimmed(std::string_view text, std::string_view blanks = kWhiteSpace);
// Changes only the letters A to Z.
std::string lower_case(std::string_view text);

// Removes the text up to and including the first separator from `rest`, and returns it without the separator.
std::string_view take_until(std::string_view& rest, char separator);
// Cuts at each of the separators, and leaves out the empty parts.
std::vector<std::string_view> split(std::string_view text, std::string_view separators);
std::string join(const std::vector<std::string>& words, const std::string& between);

// Returns `one` for a count of 1. Otherwise returns `many`, or `one` with an "s" if `many` is empty.
std::string plural(std::uint64_t count, std::string_view one, std::string_view many = {});
// 2, "byte" -> "2 bytes"
std::string counted(std::uint64_t count, std::string_view one, std::string_view many = {});
// 1234567 -> "1,234,567"
std::string with_commas(std::uint64_t number);

// Returns nothing unless the whole text is a decimal number that fits. Accepts neither blanks nor a '+'.
template <class Number>
std::optional<Number> parse_number(std::string_view text) {
    Number number{};
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
    return number;
}

// Returns the lowest `digits` digits of the number, in lower case. bytes.h has to_hex() for bytes.
std::string hex_digits(std::uint64_t number, std::size_t digits);
// Reverses hex_digits(): accepts 1 to 16 digits, in lower case only.
std::optional<std::uint64_t> parse_hex_digits(std::string_view text);
// Accepts both cases. Returns -1 for a character that is not a hex digit.
int hex_value(char digit);

}  // namespace millrace
