// SPDX-License-Identifier: Apache-2.0
#include "cli/input/table_text.h"

#include "common/base/bytes.h"
#include "common/base/utf8.h"
#include "server/frontend/words.h"

namespace millrace::cli {
namespace {

bool is_hex_text(std::string_view text) {
    return text.size() % 2 == 0 && text.find_first_not_of("0123456789abcdefABCDEF") == std::string_view::npos;
}

Result<std::string> unescape_field(std::string_view text) {
    std::string bytes;
    for (;;) {
        const std::size_t backslash = text.find('\\');
        bytes += text.substr(0, backslash);
        if (backslash == std::string_view::npos) return bytes;
        text.remove_prefix(backslash + 1);
        const std::size_t letter =
            text.empty() ? std::string_view::npos : server::kFieldEscapeLetters.find(text.front());
        if (letter != std::string_view::npos) {
            bytes += server::kFieldEscapeBytes[letter];
            text.remove_prefix(1);
        } else if (text.size() >= 3 && text.front() == 'x' && is_hex_text(text.substr(1, 2))) {
            bytes += as_text(from_hex(text.substr(1, 2)).view());
            text.remove_prefix(3);
        } else {
            return Error{ErrorCode::kInvalidArgument, R"(a backslash must start one of \t, \n, \r, \\ and \xNN)"};
        }
    }
}

}  // namespace

Result<std::string> TableText::parse_argument(std::string_view text) const {
    if (!hex) return std::string{text};
    if (is_hex_text(text)) return std::string{as_text(from_hex(text).view())};
    return Error{ErrorCode::kInvalidArgument,
                 "--hex needs pairs of hexadecimal digits, not '" + TableText{}.field(text.substr(0, 40)) + "'"};
}

Result<std::string> TableText::parse_field(std::string_view text) const {
    return hex ? parse_argument(text) : unescape_field(text);
}

std::string TableText::field(std::string_view bytes) const {
    return hex ? to_hex(as_bytes(bytes)) : server::printable_field(bytes);
}

std::string TableText::key_fields(const TableKey& key) const {
    const TableKey shown = hex || !is_padded ? key : key.trimmed();
    // `load` skips a line of nothing but tabs, so an empty key keeps one byte of its padding.
    const std::string primary = shown.primary.empty() && is_padded ? "\\x00" : field(shown.primary);
    return with_secondary ? primary + "\t" + field(shown.secondary) : primary;
}

std::string TableText::line(const TableKey& key, std::string_view value) const {
    std::string text = key_fields(key) + "\t" + field(value);
    // A quote at the start of a cell would look like a spreadsheet's quoting.
    for (std::size_t at = text.find('"'); at != std::string::npos; at = text.find('"', at + 1)) {
        if (at == 0 || text[at - 1] == '\t') text.replace(at, 1, "\\x22");
    }
    if (text.contains('\\')) text.append("\t").append(kEscapedMark);
    return text;
}

}  // namespace millrace::cli
