// SPDX-License-Identifier: Apache-2.0
//
// The data directories of a lost cluster's nodes, opened read-only, and the ledgers that their bookies hold.
// Thread rule: one executor. Lifetime: outlives the stretches that it returns.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "controller/backup/reconcile.h"
#include "proto/records/cluster.pb.h"
#include "server/recovery/ledger_chain.h"

namespace millrace::recovery {

class OldDisks {
public:
    // REQUIRES: no node runs on the directories. Errors: kFailedPrecondition (one is not of this cluster, or two are of
    // the same node), those of BookieView::open().
    static Task<Result<OldDisks>> open(Runtime runtime, std::vector<std::string> directories,
                                       records::ClusterSettings cluster,
                                       std::vector<controller::backup::Finding>& findings);

    // In the order of the ledgers' ids.
    std::vector<Stretch> stretches_of(ContainerId id) const;

private:
    std::string cluster_;  // as the ledgers' headers spell it
    std::size_t copies_ = 0;
    std::size_t acks_ = 0;
    std::vector<std::unique_ptr<bookie::BookieView>> disks_;
};

}  // namespace millrace::recovery
