// SPDX-License-Identifier: Apache-2.0
//
// Names of scopes, streams and segments, and their syntax (docs/protocol/routing.md#names). Pure functions; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/model/ids.h"

namespace millrace {

// A stream segment's 64-bit id: (epoch it was created in << 32) | number. Ids order by age.
struct SegmentId {
    std::int64_t value = 0;

    static SegmentId of(std::int32_t number, StreamEpoch epoch) {
        return {
            static_cast<std::int64_t>((static_cast<std::uint64_t>(static_cast<std::uint32_t>(epoch.number())) << 32) |
                                      static_cast<std::uint32_t>(number))};
    }
    std::int32_t number() const { return static_cast<std::int32_t>(value & 0xFFFFFFFF); }
    StreamEpoch epoch() const { return StreamEpoch{static_cast<std::int32_t>(value >> 32)}; }
    auto operator<=>(const SegmentId&) const = default;
};

struct StreamName {
    std::string scope;
    std::string stream;

    std::string to_string() const { return scope + "/" + stream; }
    auto operator<=>(const StreamName&) const = default;

    // "scope/stream"; both parts are checked as user names. kInvalidArgument says what is wrong.
    static Result<StreamName> parse(std::string_view text);
};

inline constexpr std::size_t kMaxUserNameBytes = 250;
inline constexpr std::size_t kMaxInternalNameBytes = 255;
// Far longer than any segment name that a server or client generates. Such a name has at most two internal names, two
// numbers and two suffixes with ids.
inline constexpr std::size_t kMaxSegmentNameBytes = 1024;

// Checks that the name has 1..255 characters of [A-Za-z0-9.-]. A user name has at most 250, and an internal name may
// start with one '_' (such as _RG..., _MARK..., _system). kInvalidArgument names `what` and the fault.
Result<void> check_user_name(std::string_view what, std::string_view name);
Result<void> check_internal_name(std::string_view what, std::string_view name);

// "<scope>/<stream>/<number>.#epoch.<epoch>"
std::string segment_name(const StreamName& stream, SegmentId segment);

struct ParsedSegmentName {
    StreamName stream;
    SegmentId segment;
};
// The inverse of segment_name(). Also accepts the old form without ".#epoch.", which means epoch 0.
Result<ParsedSegmentName> parse_segment_name(std::string_view name);

// Returns the name that all epochs, transactions and transient segments of one segment number share. Strips the
// suffixes "#transaction.<>=32 chars>", "#transient.<>=32 chars>" and ".#epoch.<n>".
std::string_view container_hash_key(std::string_view segment_name);

inline constexpr std::uint32_t kHashSlots = 4096;

// Returns a slot in 0 .. kHashSlots-1. Names with the same container_hash_key() get the same slot.
std::uint32_t hash_slot_of(std::string_view segment_name);

// Returns the container that owns a segment. Each container owns a contiguous range of hash slots.
// REQUIRES: 1 <= containers <= kHashSlots.
ContainerId container_of(std::string_view segment_name, std::uint32_t containers);

}  // namespace millrace

template <>
struct std::hash<millrace::SegmentId> {
    std::size_t operator()(millrace::SegmentId id) const noexcept { return std::hash<std::int64_t>{}(id.value); }
};
