// SPDX-License-Identifier: Apache-2.0
//
// The changes that an operator can make to a running cluster, and their rules. Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/cluster/state.h"

namespace millrace::cluster {

struct Change {
    // The numbers are those of records::ClusterChange::Kind, which also describes them.
    enum class Kind : std::uint8_t {
        kMove = 1,
        kDrain,
        kUndrain,
        kRemove,
        kSetLog,
        kFinishUpgrade,
        kRollCall,
        kFlush,
        kErase,
        kSweep,
        kTrustDisks = 11,
        kCheckStorage = 20,
        kRemoveUnknown,
        kVerifyStorage = 30,
        kListLosses,
        kAcceptLosses,
        kNoteBackup = 40
    };

    Kind kind = Kind::kRollCall;
    NodeId node = kNoNode;
    ContainerId container{};
    LogKind log = LogKind::kBookKeeper;
    bool operator==(const Change&) const = default;
};

Change request_for(Chore chore);
// Empty if the change requests no chore.
std::optional<Chore> chore_of(const Change& change);

// Returns the state after the change; its map or its settings differ, never both.
// `apache_bookies`: how many are registered and writable.
// kInvalidArgument, kNotFound: the cluster does not allow the change.
Result<ClusterState> apply_change(ClusterState state, const Change& change, std::size_t apache_bookies);

// Describes the effect of the change, such as "node 3 is drained".
std::string describe(const Change& change);

std::string encode(const Change& change);
// kCorrupt, kUnsupported.
Result<Change> decode_change(const std::string& bytes);

}  // namespace millrace::cluster
