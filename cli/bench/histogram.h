// SPDX-License-Identifier: Apache-2.0
//
// Counts values in log-linear buckets. Values below 256 are exact; above that, a bucket's width is at most 1/128 of its
// values. Percentiles are thus accurate to 1 % over the whole 64-bit range, and the buckets take 58 KiB. Thread rule:
// one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace millrace::cli {

class Histogram {
public:
    Histogram();

    void record(std::uint64_t value);
    void merge(const Histogram& other);

    std::uint64_t count() const { return count_; }
    std::uint64_t max() const { return max_; }
    // Returns the quantile for `share` (0 .. 1), rounded up to the end of its bucket, or 0 if nothing was recorded.
    std::uint64_t at(double share) const;

private:
    std::vector<std::uint64_t> counts_;
    std::uint64_t count_ = 0;
    std::uint64_t max_ = 0;
};

}  // namespace millrace::cli
