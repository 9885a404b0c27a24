// SPDX-License-Identifier: Apache-2.0
//
// Reads the files that people edit, as any editor may have saved them. A returned view points into the text. Pure; any
// thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/text.h"

namespace millrace {

inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

inline std::string_view without_byte_order_mark(std::string_view text) {
    return text.starts_with(kByteOrderMark) ? text.substr(kByteOrderMark.size()) : text;
}

inline bool is_utf16(std::string_view text) { return text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF"); }

// Reads a file that holds one value. Keeps blanks and '#', which a password may contain.
inline std::string_view first_line(std::string_view text) {
    return without_byte_order_mark(text.substr(0, text.find_first_of("\r\n")));
}

// Visits the lines that are neither blank nor begin with '#'.
class ContentLines {
public:
    // LF, CR LF and CR each end a line.
    explicit ContentLines(std::string_view text) : rest_{without_byte_order_mark(text)} {}

    // Moves to the next line. Returns false at the end.
    bool next() {
        while (!rest_.empty()) {
            ++number_;
            const std::size_t end = std::min(rest_.find_first_of("\r\n"), rest_.size());
            content_ = trimmed(rest_.substr(0, end));
            whole_ = rest_.substr(0, end + (rest_.substr(end).starts_with("\r\n") ? 2 : 1));
            rest_.remove_prefix(whole_.size());
            if (!content_.empty() && content_.front() != '#') return true;
        }
        return false;
    }

    std::string_view content() const { return content_; }  // without blanks around it
    std::string_view whole() const { return whole_; }      // with its blanks and its line end
    std::size_t number() const { return number_; }         // counts from 1
    std::string place() const { return "line " + std::to_string(number_); }

private:
    std::string_view rest_;
    std::string_view content_;
    std::string_view whole_;
    std::size_t number_ = 0;
};

}  // namespace millrace
