// SPDX-License-Identifier: Apache-2.0
//
// The default and the bounds of an option that users can set. A room declares a Tunable beside the option, and cli
// gives it a name and a description (server/settings/server_settings.h). Loading the settings enforces the bounds, so
// the room does not check them again. Tests that fill in options directly may exceed them.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

namespace millrace {

template <class T>
struct Tunable {
    T initial;
    std::optional<T> min = std::nullopt;
    std::optional<T> max = std::nullopt;
};

using TunableNumber = Tunable<std::uint64_t>;  // a count, or a size in bytes
using TunableTime = Tunable<std::chrono::nanoseconds>;

}  // namespace millrace
