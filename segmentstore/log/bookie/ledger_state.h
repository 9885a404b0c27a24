// SPDX-License-Identifier: Apache-2.0
//
// What a bookie knows about a ledger besides its entries. The journal stores it as the anchor of the ledger's log, and
// so repeats it in every new file. Bytes: docs/formats/bookie.md. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/log/bookie/bookie.h"

namespace millrace::bookie {

struct LedgerState {
    LedgerId id;
    bool fenced = false;
    bool lost_entries = false;  // the journal has lost entries of this ledger, and their ids with them
    // The bookie's loss epoch when the ledger's header arrived, or else 0. Any later loss may have affected the ledger.
    std::uint64_t loss_epoch = 0;
    std::optional<LedgerOwner> owner = std::nullopt;

    bool operator==(const LedgerState&) const = default;
};

// REQUIRES: the cluster's name has at most LedgerHeader::kClusterBytesMax bytes.
Bytes encode_state(const LedgerState& state);
// Errors: kCorrupt, kUnsupported (a newer version).
Result<LedgerState> decode_state(ByteView bytes);

// The first fields of an encoded entry.
struct EntryName {
    LedgerId ledger;
    EntryId id;
    EntryId last_confirmed;
};
// Empty if the bytes are shorter than an entry's header. Does not check the digest.
std::optional<EntryName> name_of_entry(ByteView encoded);

}  // namespace millrace::bookie
