// SPDX-License-Identifier: Apache-2.0
#include "server/os/clocks.h"

#include <time.h>

#include <cerrno>

#include "server/os/signals.h"

namespace millrace {
namespace {

constexpr std::int64_t kNanosPerSecond = 1'000'000'000;

}  // namespace

std::int64_t unix_now_ms() {
    timespec t{};
    ::clock_gettime(CLOCK_REALTIME, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1'000'000;
}

std::int64_t now_ns() {
    timespec t{};
    ::clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * kNanosPerSecond + t.tv_nsec;
}

void sleep_until_ns(std::int64_t when) {
    const timespec t{.tv_sec = when / kNanosPerSecond, .tv_nsec = when % kNanosPerSecond};
    while (::clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, nullptr) == EINTR) {
        if (stop_requested()) return;
    }
}

}  // namespace millrace
