// SPDX-License-Identifier: Apache-2.0
//
// The server's settings for automatic scaling (docs/use/scaling.md).
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "common/base/tunable.h"

namespace millrace::controller::scaling {

enum class Mode : std::uint8_t {
    kFast,
    kSlow,  // Pravega's windows of 2 to 20 minutes
    kOff,
};

struct Options {
    static constexpr TunableTime kWindow{
        .initial = std::chrono::seconds{3}, .min = std::chrono::seconds{1}, .max = std::chrono::minutes{5}};
    static constexpr TunableNumber kSegmentsMax{.initial = 1000, .min = 1, .max = 10'000};

    Mode mode = Mode::kFast;
    std::chrono::nanoseconds window = kWindow.initial;  // the measurement window in kFast mode
    std::size_t segments_max = kSegmentsMax.initial;
};

}  // namespace millrace::controller::scaling
