// SPDX-License-Identifier: Apache-2.0
//
// A long run is the same test with a larger TEST_SCALE.
#pragma once

#include <cstdlib>

namespace millrace {

// Multiplies a test's number of seeds or rounds by the factor of this run.
template <class Count>
Count at_scale(Count usual) {
    const char* const factor = std::getenv("TEST_SCALE");
    return factor == nullptr ? usual : static_cast<Count>(usual * static_cast<Count>(std::strtol(factor, nullptr, 10)));
}

}  // namespace millrace
