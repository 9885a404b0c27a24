// SPDX-License-Identifier: Apache-2.0
//
// Names of ledgers, their entries and bookies.
#pragma once

#include "segmentstore/log/bookie_protocol/ids.h"

namespace millrace::ledger {

using bookkeeper::BookieId;
using bookkeeper::EntryId;
using bookkeeper::kNoEntry;
using bookkeeper::LedgerId;

// Entry 0 is a header, and entry 1 says that all members have it. The log's own entries begin here.
inline constexpr EntryId kFirstEntry{2};

}  // namespace millrace::ledger
