// SPDX-License-Identifier: Apache-2.0
//
// The loss of disks that an operator has accepted. It lets a takeover end a log where the remaining members end
// (docs/internals/decisions/repair.md). Every answer may change at any time.
// Thread rule: one executor.
#pragma once

#include <cstdint>

#include "common/model/ids.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger {

// The sentence with which troubles and errors name the way out.
inline constexpr const char* kWayOutOfLoss =
    "If those disks are lost, replace or remove their nodes, and run 'millrace cluster trust-disks'";

class AcceptedLoss {
public:
    virtual ~AcceptedLoss() = default;

    // Whether the acceptance applies to this log. The other answers count only then.
    virtual bool covers(ContainerId log) const = 0;
    // Whether the operator had given this bookie up for good.
    virtual bool is_removed(const BookieId& bookie) const = 0;
    // Whether the connection has been open since the acceptance. Its bookie then lacked all that it lacks now, because
    // a bookie cannot change its disk without a restart.
    virtual bool has_same_disk(const BookieConnection& connection) const = 0;
    // Whether the bookie doubted its disk, and says "no such entry" only because the operator has ended that doubt.
    virtual bool was_in_doubt(const BookieId& bookie) const = 0;

    // A takeover has ended the log on the strength of the acceptance. `dropped` counts the entries from the log's first
    // gap on. With 0, only entries that no remaining member knows of can be lost.
    virtual void note_loss(ContainerId log, std::uint64_t dropped) = 0;
};

}  // namespace millrace::ledger
