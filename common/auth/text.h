// SPDX-License-Identifier: Apache-2.0
//
// Splits the text files of this room into lines, as any editor may have saved them. Pure functions; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/error.h"

namespace millrace::auth {

inline std::string_view trimmed(std::string_view text) {
    constexpr std::string_view kBlanks = " \t\r\n";
    const std::size_t begin = text.find_first_not_of(kBlanks);
    if (begin == std::string_view::npos) return {};
    return text.substr(begin, text.find_last_not_of(kBlanks) + 1 - begin);
}

inline std::string_view without_byte_order_mark(std::string_view text) {
    return text.starts_with("\xEF\xBB\xBF") ? text.substr(3) : text;
}

// Removes the text up to and including the first separator from `rest`, and returns it without the separator.
inline std::string_view take_until(std::string_view& rest, char separator) {
    const std::size_t end = rest.find(separator);
    const std::string_view taken = rest.substr(0, end);
    rest.remove_prefix(end == std::string_view::npos ? rest.size() : end + 1);
    return taken;
}

// Visits the lines that are neither empty nor comments.
class ContentLines {
public:
    explicit ContentLines(std::string_view text) : rest_{without_byte_order_mark(text)} {}

    // Moves to the next line. Returns false at the end.
    bool next() {
        while (!rest_.empty()) {
            ++number_;
            const std::string_view before = rest_;
            content_ = trimmed(take_until(rest_, '\n'));
            whole_ = before.substr(0, before.size() - rest_.size());
            if (!content_.empty() && content_.front() != '#') return true;
        }
        return false;
    }

    std::string_view content() const { return content_; }  // without blanks around it
    std::string_view whole() const { return whole_; }      // with its blanks and its line end
    std::string place() const { return "line " + std::to_string(number_); }

private:
    std::string_view rest_;
    std::string_view content_;
    std::string_view whole_;
    std::size_t number_ = 0;
};

inline Error malformed(std::string detail) { return {ErrorCode::kInvalidArgument, std::move(detail)}; }
inline Error unauthenticated(std::string detail) { return {ErrorCode::kUnauthenticated, std::move(detail)}; }

}  // namespace millrace::auth
