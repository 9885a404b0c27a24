// SPDX-License-Identifier: Apache-2.0
//
// A transaction's id consists of its epoch, 55 bits of its stream's nonce, and its number. So an id means nothing to
// another stream, or to a later stream of the same name. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/text.h"
#include "common/model/segment_name.h"

namespace millrace::controller::transactions {

struct Id {
    // Higher bits of the number flip bits of the nonce. Below feature level 3, numbers end here.
    static constexpr int kPlainNumberBits = 40;
    // At a million transactions a second, these last 36,000 years.
    static constexpr int kNumberBits = 60;

    std::uint64_t high = 0;
    std::uint64_t low = 0;  // the top bit stays 0, as the Rust client sign-extends it into the high half

    static Id of(std::uint64_t nonce, std::uint32_t epoch, std::uint64_t number) {
        return {std::uint64_t{epoch} << 32 | (nonce & 0xffff'ffff),
                (nonce >> (kPlainNumberBits + 1) << kPlainNumberBits) ^ number};
    }
    std::uint32_t epoch() const { return static_cast<std::uint32_t>(high >> 32); }
    std::uint64_t number(std::uint64_t nonce) const { return low ^ of(nonce, 0, 0).low; }
    auto operator<=>(const Id&) const = default;
};

// Names the segment that holds the transaction's events for the keys of `parent`.
inline std::string segment_of(const StreamName& stream, SegmentId parent, Id id) {
    return segment_name(stream, parent) + "#transaction." + hex_digits(id.high, 16) + hex_digits(id.low, 16);
}

}  // namespace millrace::controller::transactions
