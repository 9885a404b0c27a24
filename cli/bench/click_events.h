// SPDX-License-Identifier: Apache-2.0
//
// The events of the benchmarks: clicks in a web shop, as JSON with random ids, which compress about as well as real
// ones. They are the same in every run. Thread rule: constant after construction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace millrace::cli {

class ClickEvents {
public:
    // Makes the first `count` events, or as many as fit into the pool. Each has exactly `size` bytes. An event that is
    // too short for a JSON object with an id consists of random digits.
    ClickEvents(std::size_t size, std::uint64_t count);

    // Later events repeat those of the pool.
    std::string_view operator[](std::uint64_t number) const { return {pool_.data() + (number & mask_) * size_, size_}; }

private:
    std::size_t size_;
    std::uint64_t mask_;  // the number of events in the pool, which is a power of two, minus one
    std::string pool_;
};

}  // namespace millrace::cli
