// SPDX-License-Identifier: Apache-2.0
//
// The limits on schemas and events, and the state of one walk through them (docs/use/schemas.md, "Limits").
// Limits on work count steps instead of time, so every machine refuses the same input.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::schema {

inline constexpr std::size_t kSchemaBytesMax = 256 * 1024;
// These two count indirect references too.
inline constexpr std::size_t kImportsMax = 64;
inline constexpr std::size_t kImportedBytesMax = 1024 * 1024;
inline constexpr std::size_t kTypeNameBytesMax = 256;
inline constexpr std::size_t kEncodedEventBytesMax = 8 * 1024 * 1024;
inline constexpr std::size_t kDepthMax = 200;
// A step takes some tens of nanoseconds.
inline constexpr std::size_t kSchemaStepsMax = 4'000'000;

// The work and the output that one event may cause. Few bytes can stand for much, such as an array of 2^60 nulls.
constexpr std::size_t steps_for(std::size_t event_bytes) {
    return std::min<std::size_t>(1'000'000 + 256 * event_bytes, 8 * kEncodedEventBytesMax);
}

inline Error invalid(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }
// Quotes a name or a value for a message. Shortens it, and escapes control characters.
std::string shown(std::string_view text);

// The functions of a walk return false at the first fault. Each adds its place to the path on the way out.
class Walk {
public:
    explicit Walk(std::size_t steps) : steps_{steps} {}

    bool spend(std::size_t steps) {
        if (steps > steps_) [[unlikely]]
            return give_up("it needs more work than the limits allow");
        steps_ -= steps;
        return true;
    }
    // Runs `step` one level further down.
    template <class Step>
    bool descend(Step step) {
        if (depth_ == kDepthMax) [[unlikely]]
            return give_up("it nests deeper than 200 levels");
        ++depth_;
        const bool done = spend(1) && step();
        --depth_;
        return done;
    }

    // These four return false.
    bool fail(std::string why);
    bool give_up(const char* why);
    bool in_field(std::string_view name);
    bool in_item(std::size_t index);

    std::size_t steps_left() const { return steps_; }
    // After a limit was reached, trying another alternative is pointless, and a failure proves no mismatch.
    bool gave_up() const { return gave_up_; }
    // kInvalidArgument, or kTooLarge after a limit was reached.
    Error error() const;

    struct Fault {
        std::string path;
        std::string why;
    };
    Fault fault;

private:
    std::size_t steps_;
    std::size_t depth_ = 0;
    bool gave_up_ = false;
};

}  // namespace millrace::schema
