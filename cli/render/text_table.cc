// SPDX-License-Identifier: Apache-2.0
#include "cli/render/text_table.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "common/base/text.h"

namespace millrace::cli {

std::string format_table(const std::vector<std::vector<std::string>>& rows) {
    std::vector<std::size_t> widths;
    for (const auto& row : rows) {
        widths.resize(std::max(widths.size(), row.size()));
        for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
    }
    std::string text;
    for (const auto& row : rows) {
        if (!text.empty()) text += '\n';
        std::string out;
        for (std::size_t i = 0; i < row.size(); ++i) {
            if (i > 0) out += "  ";
            out += row[i] + std::string(widths[i] - row[i].size(), ' ');
        }
        out.erase(out.find_last_not_of(' ') + 1);
        text += out;
    }
    return text;
}

std::string counted_with_commas(std::uint64_t count, std::string_view one) {
    return with_commas(count) + " " + plural(count, one);
}

std::string rounded_size(double bytes) {
    constexpr std::array kUnits{" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"};
    std::size_t unit = 0;
    for (; bytes >= 999.5 && unit + 1 < kUnits.size(); ++unit) bytes /= 1024;
    std::array<char, 32> text{};
    char* const last = text.data() + text.size();
    char* const end = std::to_chars(text.data(), last, bytes < 0.005 ? 0 : bytes, std::chars_format::general, 3).ptr;
    return std::string{text.data(), end} + kUnits.at(unit);
}

}  // namespace millrace::cli
