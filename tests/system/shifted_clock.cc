// SPDX-License-Identifier: Apache-2.0
//
// An LD_PRELOAD library that shifts the wall clock by the number of seconds in the file $WALL_SHIFT, and
// the monotonic clock by that in the file $MONOTONIC_SHIFT.
// The allocator reads the clock too, so nothing here may allocate.
#include <fcntl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cstdlib>

extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    const auto result = static_cast<int>(syscall(SYS_clock_gettime, clock, time));
    if ((clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC) || result != 0) return result;
    const char* const path = std::getenv(clock == CLOCK_REALTIME ? "WALL_SHIFT" : "MONOTONIC_SHIFT");
    if (const int file = path != nullptr ? open(path, O_RDONLY | O_CLOEXEC) : -1; file >= 0) {
        char seconds[32] = {};
        if (read(file, seconds, sizeof seconds - 1) > 0) time->tv_sec += std::strtol(seconds, nullptr, 10);
        close(file);
    }
    return result;
}
