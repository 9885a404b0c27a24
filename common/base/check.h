// SPDX-License-Identifier: Apache-2.0
//
// MR_CHECK asserts an invariant. It stays on in release builds and aborts the process, because continuing could write
// corrupt data to disk. Never use it on bytes from disk or network; return kCorrupt or kBadRequest instead.
#pragma once

namespace millrace {

[[noreturn]] void check_failed(const char* expression, const char* file, int line);

}  // namespace millrace

#define MR_CHECK(expression)                                           \
    do {                                                               \
        if (!(expression)) [[unlikely]]                                \
            ::millrace::check_failed(#expression, __FILE__, __LINE__); \
    } while (false)
