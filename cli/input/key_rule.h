// SPDX-License-Identifier: Apache-2.0
//
// Derives a routing key from a line. Thread rule: one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::cli {

class KeyRule {
public:
    virtual ~KeyRule() = default;

    // Returns the line's key, if it has one. The key is valid as long as `line` and the rule. Ignores a leading
    // byte-order mark and a trailing carriage return.
    std::optional<std::string_view> key_of(std::string_view line);

    static std::unique_ptr<KeyRule> constant(std::string key);
    // The key is field `number`, counted from 1. Spaces and tabs separate the fields.
    static std::unique_ptr<KeyRule> field(std::uint32_t number);
    // The first group of the first match, or the whole match of an expression without groups.
    // kInvalidArgument quotes what is wrong with the expression.
    static Result<std::unique_ptr<KeyRule>> regex(const std::string& expression);

private:
    virtual std::optional<std::string_view> find(std::string_view line) = 0;
    // Whether the rule might match the bytes that key_of() ignores. If so, a failed match is retried on the whole line.
    virtual bool may_ask_for_all() const { return false; }
};

}  // namespace millrace::cli
