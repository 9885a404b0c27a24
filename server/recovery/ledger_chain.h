// SPDX-License-Identifier: Apache-2.0
//
// Joins the ledgers of one log without the record in ZooKeeper, which alone says where each begins and ends
// (docs/internals/decisions/recovery.md, "Logs without ZooKeeper"). Pure.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "segmentstore/log/bookie/bookie_view.h"

namespace millrace::recovery {

// A hash of a log entry. Its lowest bit says whether the entry is the first of an owner.
std::uint64_t fingerprint_of(ByteView entry);

// Whether enough disks have an entry for its acknowledgement. kPerhaps: that depends on the absent ones.
enum class Quorum : std::uint8_t { kNo, kPerhaps, kYes };

struct OldEntry {
    bookie::BookieView* disk = nullptr;
    bookie::BookieView::Entry place;  // its summary is the fingerprint
    Quorum quorum = Quorum::kPerhaps;
    log::DurableLog* journal = nullptr;  // of a standalone server, in place of `disk`
};

inline bool begins_epoch(const OldEntry& entry) { return (entry.place.summary & 1) != 0; }

// Consecutive entries of one ledger, from all disks together. It is empty if the ledger is.
struct Stretch {
    OwnerEpoch epoch;
    std::vector<OldEntry> entries{};
    std::size_t committed = 0;  // so many of the first entries are known to be committed
    bool follows_hole = false;  // the disks lack the entry before it
    bool is_witnessed = false;  // so many sound disks have the ledger that one of them has each committed entry
};

// Names an entry.
struct Link {
    std::uint32_t stretch = 0;
    std::uint32_t entry = 0;
    auto operator<=>(const Link&) const = default;
};

struct Chain {
    std::vector<Link> links;
    std::uint32_t end = 0;  // the first stretch that lies behind a certain gap, or the number of stretches
    // The stretches that fit in several ways. A way that drops entries although no copy contradicts them has the
    // quorum of the first of those.
    std::map<std::uint32_t, std::vector<std::optional<Quorum>>> ambiguous;
    // The last stretch for which the chain has dropped, in that manner, an entry that may have been acknowledged.
    std::optional<std::uint32_t> last_guess;
};

// By stretch: which of its ways to take. The default is the first, which is the most likely one.
using Choices = std::map<std::uint32_t, std::size_t>;

// Joins the stretches from `first` on. REQUIRES: they are in the order of their ledgers' ids.
Chain join_stretches(std::span<const Stretch> stretches, std::uint32_t first, const Choices& choices);

}  // namespace millrace::recovery
