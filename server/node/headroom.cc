// SPDX-License-Identifier: Apache-2.0
#include "server/node/headroom.h"

namespace millrace::server {

Task<void> Headroom::start() {
    co_await reserve_.fit(kReserveBytes, kLeftFree);
    co_await keep(0);
}

Task<void> Headroom::keep(std::uint64_t floor) {
    const Result<std::uint64_t> free = co_await disk_.free_bytes(directory_);
    if (free && *free < kStepBytes / 2) {
        (void)co_await reserve_.give(kStepBytes, floor);
    } else {
        co_await reserve_.fill();
    }
}

}  // namespace millrace::server
