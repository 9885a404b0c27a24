// SPDX-License-Identifier: Apache-2.0
//
// The states of a stream, and how clients learn that a scale has finished. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "common/model/ids.h"

namespace millrace::controller::stream {

enum class State : std::uint8_t {
    kUnknown,
    kCreating,
    kActive,
    kScaling,
    kTruncating,
    kCommitting,
    kUpdating,
    kSealing,
    kSealed,
};

std::string_view to_string(State state);

// A stream runs one structural operation at a time. Every operation except sealing returns it to ACTIVE.
bool can_become(State from, State to);

enum class ScaleStatus : std::uint8_t { kInProgress, kSuccess, kInvalidInput };

// Whether the stream has left `polled`, the epoch returned in the reply to a scale request. `transition` is the epoch
// that a running scale leads to, if one runs.
ScaleStatus scale_status(std::int32_t polled, StreamEpoch active, StreamEpoch reference, State state,
                         std::optional<StreamEpoch> transition);

}  // namespace millrace::controller::stream
