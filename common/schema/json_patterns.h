// SPDX-License-Identifier: Apache-2.0
//
// The regular expressions of a JSON Schema. They have ECMAScript's syntax, and RE2 matches them in linear time.
// Thread rule: constant after the last add(), so any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "common/schema/walk.h"

namespace re2 {
class RE2;
}

namespace millrace::schema::jsonschema {

class Patterns {
public:
    void add(const std::string& pattern) { patterns_.try_emplace(pattern); }

    enum class Match : std::uint8_t { kNo, kYes, kUnknown };
    // Returns kUnknown for a pattern that has an obstacle, and kNo if the walk gives up.
    Match match(const std::string& pattern, std::string_view text, Walk& walk) const;
    // Names the pattern and says why match() cannot apply it. Returns "" if it can.
    std::string obstacle(const std::string& pattern) const;
    std::vector<std::string> obstacles() const;
    // The work of compiling all patterns.
    std::size_t compile_steps() const;

private:
    struct Compiled {
        std::shared_ptr<const re2::RE2> program;
        const char* obstacle = "";
        std::size_t threads = 0;  // RE2 runs about this many instructions for a byte, at worst
        // A text must have from `least` to `most` characters.
        std::size_t least = 0;
        std::size_t most = SIZE_MAX;
    };

    // Decoders and most comparisons need no pattern, so the first use compiles them.
    const std::map<std::string, Compiled>& compiled() const;
    void compile(const std::string& pattern, Compiled& result) const;

    mutable std::once_flag once_;
    mutable std::map<std::string, Compiled> patterns_;
    mutable std::size_t instructions_ = 0;
};

// Returns true only if no text matches both patterns.
bool exclude_each_other(std::string_view a, std::string_view b);

}  // namespace millrace::schema::jsonschema
