// SPDX-License-Identifier: Apache-2.0
//
// Reads the usual JSON line of an append without building a tree: an object with an optional key, and with one of text,
// json and data. The scanner declines all other lines, valid or not, so the general parser words every error
// (docs/internals/decisions/rest.md). One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/schema/json_lexer.h"

namespace millrace::server::events {

class LineScanner : schema::JsonLexer {
public:
    // Returns false to decline the line. Otherwise key() and event() have the bytes that the general parser would give.
    bool scan(std::string_view line);

    // The views last as long as the line, and until the next scan().
    std::optional<std::string_view> key() const { return key_; }
    std::string_view event() const { return event_; }

private:
    // These functions move at_ behind their part of the line, or return false to decline the line.
    bool take_member();
    bool take_event(std::string_view name);

    // These functions also write their part to to_, as schema::Json::dump() does.
    bool copy_value(std::size_t depth);
    bool copy_object(std::size_t depth);
    bool copy_array(std::size_t depth);
    bool copy_string();
    bool copy_sign(char sign);

    char* to_ = nullptr;  // into event_bytes_, which has room for the whole line
    std::size_t values_ = 0;
    bool has_key_member_ = false;
    bool has_event_ = false;
    std::optional<std::string_view> key_;
    std::string_view event_;

    // The next line reuses the memory of these members.
    std::string key_bytes_;
    std::string event_bytes_;
    std::string unescaped_;
    std::string escaped_;
    std::vector<std::uint32_t> name_checks_;  // the CRC-32C of each member's name in the open objects
};

}  // namespace millrace::server::events
