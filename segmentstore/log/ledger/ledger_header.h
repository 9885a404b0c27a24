// SPDX-License-Identifier: Apache-2.0
//
// Entries 0 and 1 of every ledger. They identify its owner, and let a takeover verify that a member has not lost its
// disk (docs/internals/decisions/ledger.md, R2). Bytes: docs/formats/ledger.md.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/ids.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger {

inline constexpr EntryId kHeaderEntry{0};
inline constexpr EntryId kMarkEntry{1};

// Unconfirmed entries that a writer may have. A takeover relies on it (R6).
inline constexpr std::uint32_t kWindow = 4;

struct LedgerHeader {
    static constexpr std::size_t kBytes = 320;
    static constexpr std::size_t kClusterBytesMax = 32;
    static constexpr std::size_t kMemberBytesMax = 260;

    std::string cluster;
    ContainerId log;
    OwnerEpoch epoch;
    std::uint32_t window = kWindow;
    BookieId member;  // the recipient of this copy

    bool operator==(const LedgerHeader&) const = default;
};

// The payload of entry 0: of the same length for all members, or later entries would count different ledger bytes.
// REQUIRES: the names are within their bounds.
Bytes encode_header(const LedgerHeader& header);
// Errors: kCorrupt, kUnsupported (a newer version).
Result<LedgerHeader> decode_header(ByteView payload);

// The payload of entry 1.
Bytes encode_mark();

// Payload bytes of a ledger without entries of the log.
inline constexpr std::uint64_t kEmptyLedgerBytes = LedgerHeader::kBytes + 1;

}  // namespace millrace::ledger
