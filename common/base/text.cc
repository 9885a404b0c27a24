// SPDX-License-Identifier: Apache-2.0
#include "common/base/text.h"

#include <algorithm>

namespace millrace {

namespace {
constexpr std::string_view kHexDigits = "0123456789abcdef";
}

std::string_view trimmed(std::string_view text, std::string_view blanks) {
    const std::size_t begin = text.find_first_not_of(blanks);
    if (begin == std::string_view::npos) return {};
    return text.substr(begin, text.find_last_not_of(blanks) + 1 - begin);
}

std::string lower_case(std::string_view text) {
    std::string lower{text};
    for (char& c : lower) {
        if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
    }
    return lower;
}

std::string_view take_until(std::string_view& rest, char separator) {
    const std::string_view taken = rest.substr(0, rest.find(separator));
    rest.remove_prefix(std::min(rest.size(), taken.size() + 1));
    return taken;
}

std::vector<std::string_view> split(std::string_view text, std::string_view separators) {
    std::vector<std::string_view> parts;
    while (!text.empty()) {
        const std::string_view part = text.substr(0, text.find_first_of(separators));
        if (!part.empty()) parts.push_back(part);
        text.remove_prefix(std::min(text.size(), part.size() + 1));
    }
    return parts;
}

std::string join(const std::vector<std::string>& words, const std::string& between) {
    std::string text;
    for (const std::string& word : words) text += (text.empty() ? "" : between) + word;
    return text;
}

std::string plural(std::uint64_t count, std::string_view one, std::string_view many) {
    if (count == 1) return std::string{one};
    return many.empty() ? std::string{one} + "s" : std::string{many};
}

std::string counted(std::uint64_t count, std::string_view one, std::string_view many) {
    return std::to_string(count) + " " + plural(count, one, many);
}

std::string with_commas(std::uint64_t number) {
    std::string text = std::to_string(number);
    for (auto at = static_cast<std::ptrdiff_t>(text.size()) - 3; at > 0; at -= 3)
        text.insert(static_cast<std::size_t>(at), ",");
    return text;
}

std::string hex_digits(std::uint64_t number, std::size_t digits) {
    std::string text(digits, '0');
    for (; digits > 0; number >>= 4) text[--digits] = kHexDigits[number & 15];
    return text;
}

std::optional<std::uint64_t> parse_hex_digits(std::string_view text) {
    if (text.empty() || text.size() > 16 || text.find_first_not_of(kHexDigits) != std::string_view::npos)
        return std::nullopt;
    std::uint64_t number = 0;
    for (const char digit : text) number = number << 4 | static_cast<std::uint64_t>(hex_value(digit));
    return number;
}

int hex_value(char digit) {
    if (digit >= '0' && digit <= '9') return digit - '0';
    if (digit >= 'a' && digit <= 'f') return digit - 'a' + 10;
    if (digit >= 'A' && digit <= 'F') return digit - 'A' + 10;
    return -1;
}

}  // namespace millrace
