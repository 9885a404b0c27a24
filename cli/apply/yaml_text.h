// SPDX-License-Identifier: Apache-2.0
//
// Reads and writes YAML with libyaml. Every scalar is text, so a name such as "no" or "1.10" keeps its spelling. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "common/base/result.h"

namespace millrace::cli {

struct YamlNode {
    // A value that is left out suits every kind.
    enum class Kind : std::uint8_t { kEmpty, kScalar, kList, kMapping };

    std::string place;  // FILE:LINE
    Kind kind = Kind::kEmpty;
    std::string key{};  // if the parent is a mapping
    std::string text{};
    std::vector<YamlNode> items{};

    // Returns an empty node for a missing key.
    const YamlNode& operator[](std::string_view name) const;
    Error mistake(const std::string& detail) const { return {ErrorCode::kInvalidArgument, place + ": " + detail}; }
    Result<void> expect(Kind wanted) const;
};

// Returns the documents that are not empty. It expands aliases and merge keys, and refuses a repeated key.
Result<std::vector<YamlNode>> parse_yaml(const std::string& file, std::string_view text);
// Returns one document, with its "---".
Result<std::string> to_yaml(const nlohmann::ordered_json& value);

}  // namespace millrace::cli
