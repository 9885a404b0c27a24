// SPDX-License-Identifier: Apache-2.0
//
// An LD_PRELOAD library that shifts the wall clock by the number of seconds in the file $WALL_SHIFT.
#include <dlfcn.h>
#include <time.h>

#include <cstdio>
#include <cstdlib>

extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    const auto real = reinterpret_cast<int (*)(clockid_t, timespec*)>(dlsym(RTLD_NEXT, "clock_gettime"));
    const int result = real(clock, time);
    if (clock != CLOCK_REALTIME || result != 0) return result;
    if (std::FILE* const file = std::fopen(std::getenv("WALL_SHIFT"), "r")) {
        long seconds = 0;
        if (std::fscanf(file, "%ld", &seconds) == 1) time->tv_sec += seconds;
        std::fclose(file);
    }
    return result;
}
