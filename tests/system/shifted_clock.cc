// SPDX-License-Identifier: Apache-2.0
//
// An LD_PRELOAD library that shifts the wall clock by the number of seconds in the file $WALL_SHIFT, and
// the monotonic clock by that in the file $MONOTONIC_SHIFT.
#include <dlfcn.h>
#include <time.h>

#include <cstdio>
#include <cstdlib>

extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    const auto real = reinterpret_cast<int (*)(clockid_t, timespec*)>(dlsym(RTLD_NEXT, "clock_gettime"));
    const int result = real(clock, time);
    if ((clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC) || result != 0) return result;
    const char* const path = std::getenv(clock == CLOCK_REALTIME ? "WALL_SHIFT" : "MONOTONIC_SHIFT");
    if (std::FILE* const file = path != nullptr ? std::fopen(path, "r") : nullptr) {
        long seconds = 0;
        if (std::fscanf(file, "%ld", &seconds) == 1) time->tv_sec += seconds;
        std::fclose(file);
    }
    return result;
}
