// SPDX-License-Identifier: Apache-2.0
#include "cli/render/text_table.h"

#include <algorithm>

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

}  // namespace millrace::cli
