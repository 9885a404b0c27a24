// SPDX-License-Identifier: Apache-2.0
//
// Limits a decoder's memory use, to catch allocations based on an unchecked length. With the address sanitizer, as in
// the fuzzers, it counts all allocations of this thread. Otherwise it counts only operator new and delete, which
// excludes aligned I/O buffers. Lifetime: it spans the decoding; only one may exist per thread.
#pragma once

#include <cstddef>

namespace millrace::fuzz {

class AllocationBound {
public:
    // Allows a peak of `bytes` above the current use.
    explicit AllocationBound(std::size_t bytes);
    AllocationBound(const AllocationBound&) = delete;
    AllocationBound& operator=(const AllocationBound&) = delete;
    // Aborts the process if the limit was exceeded.
    ~AllocationBound();

private:
    std::size_t bytes_;
    std::ptrdiff_t before_;
};

}  // namespace millrace::fuzz
