// SPDX-License-Identifier: Apache-2.0
//
// Carries out an operator's change of the cluster. Any controller does this, by compare-and-set.
// Thread rule: one executor.
#pragma once

#include <string>

#include "common/cluster/change.h"
#include "common/cluster/view.h"
#include "proto/controller/ticket.h"

namespace millrace::controller {

// The handler of proto::kChangeMethod. `view` is null in a standalone server, and outlives the call. Errors: those of
// cluster::apply_change; kUnavailable while ZooKeeper is unreachable.
Task<Result<std::string>> change_cluster(Clock& clock, cluster::View* view, cluster::Change change,
                                         proto::Ticket ticket, bool is_dry_run);

}  // namespace millrace::controller
