// SPDX-License-Identifier: Apache-2.0
#include "common/base/percent.h"

#include "common/base/text.h"

namespace millrace {
namespace {

bool is_escape_at(std::string_view text, std::size_t at) {
    return text[at] == '%' && at + 2 < text.size() && hex_value(text[at + 1]) >= 0 && hex_value(text[at + 2]) >= 0;
}

}  // namespace

bool has_stray_percent(std::string_view text) {
    for (std::size_t at = 0; at < text.size(); ++at) {
        if (text[at] == '%' && !is_escape_at(text, at)) return true;
    }
    return false;
}

std::string percent_decoded(std::string_view text) {
    std::string plain;
    for (std::size_t at = 0; at < text.size(); ++at) {
        if (is_escape_at(text, at)) {
            plain += static_cast<char>(hex_value(text[at + 1]) * 16 + hex_value(text[at + 2]));
            at += 2;
        } else {
            plain += text[at];
        }
    }
    return plain;
}

}  // namespace millrace
