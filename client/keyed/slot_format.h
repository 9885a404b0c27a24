// SPDX-License-Identifier: Apache-2.0
//
// The rows that workers keep in a table of states beside the users' keys
// (docs/formats/workers.md#rows). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/segment_name.h"

namespace millrace::client::keyed {

// A user's key that begins with this gets a row with a hashed name.
inline constexpr std::string_view kReservedPrefix = "#millrace";
inline constexpr std::string_view kSlotPrefix = "#millrace+";
inline constexpr std::size_t kSlotKeyBytes = 32;

// A slot is a row that holds one batch of changes between their staging and their application.
std::string slot_key(std::string_view range_id, std::uint16_t partition, std::uint32_t index, std::size_t key_bytes);
// REQUIRES: the key is that of a slot.
std::string_view range_of_slot(std::string_view key);

// ---- The rows of version 0.7 ----

inline constexpr std::string_view kBindingKey = "#millrace-group";
// An operator has written this as the binding, to keep states that may lack some changes.
inline constexpr std::string_view kAcceptedLoss = "incomplete";
inline constexpr std::string_view kOldSlotPrefix = "#millrace/";

struct OldSlotOwner {
    std::uint64_t generation_tag = 0;  // stands for the group's id and generation
    std::int64_t stay = 0;             // Membership::number
};
OldSlotOwner old_slot_owner(std::string_view key);

// ---- The value of a slot ----

// Where the last event of a commit ends.
struct EventEnd {
    SegmentId segment;
    std::int64_t offset = 0;
    bool operator==(const EventEnd&) const = default;
};

// The rows point into the worker's cache, or into the bytes from which they were decoded.
struct StagedBatch {
    struct Row {
        std::string_view key;  // without its padding
        std::string_view value;
        bool operator==(const Row&) const = default;
    };
    std::uint64_t commit = 0;  // the number of the bookmark's version that its commit names
    bool removes = false;
    std::vector<Row> rows{};
    EventEnd last_event{};  // version 0.7 has this in place of the number
    bool operator==(const StagedBatch&) const = default;
};
// What a row adds to a slot's value, beside its key and its value.
inline constexpr std::size_t kStagedRowBytes = 6;
Bytes encode_staged(const StagedBatch& batch);
// Errors: kCorrupt, kUnsupported (a newer version).
Result<StagedBatch> decode_staged(ByteView bytes);

}  // namespace millrace::client::keyed
