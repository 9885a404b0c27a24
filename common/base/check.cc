// SPDX-License-Identifier: Apache-2.0
#include "common/base/check.h"

#include <cstdio>
#include <cstdlib>

#include "common/base/result.h"

namespace millrace {

void check_failed(const char* expression, const char* file, int line) {
    std::fprintf(stderr, "%s:%d: check failed: %s\n", file, line, expression);
    std::fflush(stderr);
    std::abort();
}

void check_failed(const Error& error) {
    std::fprintf(stderr, "check failed: value() of a result that holds an error: %s\n", error.to_string().c_str());
    std::fflush(stderr);
    std::abort();
}

}  // namespace millrace
