// SPDX-License-Identifier: Apache-2.0
//
// Names that BookKeeper gives to ledgers, their entries and its servers, the bookies.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/strong_id.h"

namespace millrace::bookkeeper {

// A ledger id is never negative.
using LedgerId = StrongId<std::int64_t, struct LedgerIdTag>;
// A ledger's entries are numbered from 0.
using EntryId = StrongId<std::int64_t, struct EntryIdTag>;
inline constexpr EntryId kNoEntry{-1};
// The name under which ledgers list a member. It is not an address, because a bookie may move.
using BookieId = std::string;

}  // namespace millrace::bookkeeper
