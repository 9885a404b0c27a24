// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes YAML with libyaml. Every scalar is text, so a name such as "no" or "1.10" keeps its spelling. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "common/base/result.h"

namespace millrace::cli {

// An export has the texts of all schemas.
inline constexpr std::size_t kYamlBytesMax = 64 << 20;

struct YamlNode {
    // kEmpty is a key without any value, as an unset variable of a template leaves it.
    enum class Kind : std::uint8_t { kNull, kEmpty, kScalar, kList, kMapping };

    std::string place;  // FILE:LINE
    Kind kind = Kind::kNull;
    std::string key{};  // if the parent is a mapping
    std::string text{};
    std::shared_ptr<const std::vector<YamlNode>> children{};  // an alias shares those of its anchor

    std::span<const YamlNode> items() const;
    // Returns a null node without a place for a missing key.
    const YamlNode& operator[](std::string_view name) const;
    bool is_null() const { return kind == Kind::kNull; }
    Error mistake(const std::string& detail) const { return {ErrorCode::kInvalidArgument, place + ": " + detail}; }
    // A single value must have text. A null or empty node counts as a list or a mapping without items.
    Result<void> expect(Kind wanted) const;
};

// Returns the documents that are not empty. It resolves aliases and merge keys, and refuses a repeated key or an
// unknown tag. It checks the limits of docs/use/apply.md before it builds any node.
Result<std::vector<YamlNode>> parse_yaml(const std::string& file, std::string_view text);
// Returns one document, with its "---".
Result<std::string> to_yaml(const nlohmann::ordered_json& value);

}  // namespace millrace::cli
