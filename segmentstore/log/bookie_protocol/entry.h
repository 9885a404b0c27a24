// SPDX-License-Identifier: Apache-2.0
//
// An entry as a bookie stores it. All integers are big-endian:
//
//     i64 ledger, i64 entry, i64 last confirmed entry, u64 payload bytes of the ledger so far,
//     u32 CRC-32C of these 32 bytes and the payload, payload
//
// Pure; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/log/bookie_protocol/ids.h"

namespace millrace::bookkeeper {

struct Entry {
    LedgerId ledger;
    EntryId id;
    EntryId last_confirmed = kNoEntry;  // the last confirmed entry when the writer first sent this one
    std::uint64_t ledger_bytes = 0;     // payload bytes of the ledger, up to and including this entry
    std::vector<Bytes> payload;         // may have several pieces; an entry from a bookie has one

    std::size_t payload_bytes() const;
};

inline constexpr std::size_t kEntryHeaderBytes = 36;

// Encodes an entry with its digest, without copying the payload. Send the same result to each member and on retries.
std::vector<Bytes> encode_entry(const Entry& entry);

// kCorrupt: too short, or the digest is wrong. The payload shares the block's memory.
Result<Entry> decode_entry(const Bytes& block);

// A bookie accepts an entry only if it carries the same key as the ledger's first entry.
using MasterKey = std::array<std::byte, 20>;
MasterKey master_key(std::string_view password);

}  // namespace millrace::bookkeeper
