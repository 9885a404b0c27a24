// SPDX-License-Identifier: Apache-2.0
//
// The server's settings for automatic scaling (docs/use/scaling.md).
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace millrace::controller::scaling {

enum class Mode : std::uint8_t {
    kFast,
    kSlow,  // Pravega's windows of 2 to 20 minutes
    kOff,
};

struct Options {
    Mode mode = Mode::kFast;
    std::chrono::nanoseconds window = std::chrono::seconds{3};  // the measurement window in kFast mode
    std::size_t segments_max = 1000;
};

}  // namespace millrace::controller::scaling
