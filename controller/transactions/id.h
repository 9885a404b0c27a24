// SPDX-License-Identifier: Apache-2.0
//
// A transaction's id consists of its epoch, 55 bits of its stream's nonce, and its number. So an id means nothing to
// another stream, or to a later stream of the same name. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/text.h"
#include "common/model/segment_name.h"

namespace millrace::controller::transactions {

struct Id {
    // Higher bits of the number flip bits of the nonce.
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

struct TransactionSegment {
    SegmentId parent;
    Id id;
};

// The inverse of segment_of(). Returns nothing for a name that it would not give to a segment of this stream.
inline std::optional<TransactionSegment> parse_transaction_segment(const StreamName& stream, std::string_view name) {
    constexpr std::size_t kSuffixBytes = std::string_view{"#transaction."}.size() + 32;
    if (name.size() <= kSuffixBytes) return std::nullopt;
    const Result<ParsedSegmentName> parent = parse_segment_name(name.substr(0, name.size() - kSuffixBytes));
    const std::optional<std::uint64_t> high = parse_hex_digits(name.substr(name.size() - 32, 16));
    const std::optional<std::uint64_t> low = parse_hex_digits(name.substr(name.size() - 16));
    if (!parent || !high || !low || segment_of(stream, parent->segment, {*high, *low}) != name) return std::nullopt;
    return TransactionSegment{parent->segment, {*high, *low}};
}

}  // namespace millrace::controller::transactions
