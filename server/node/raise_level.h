// SPDX-License-Identifier: Apache-2.0
//
// Takes a cluster to the oldest feature level at which this version runs (docs/internals/decisions/failover.md).
// Thread rule: one executor. Lifetime: the sessions outlive the call.
#pragma once

#include <chrono>

#include "common/base/result.h"
#include "common/metadata/sessions.h"
#include "common/runtime/runtime.h"

namespace millrace::server {

// Every node calls this after join_cluster(), and before it writes anything. On success the cluster has at least
// kOldestLevel, and no node that is too old for that level is registered. A killed node stays registered until its
// session ends, so the call waits for such nodes for twice `session_timeout`. It also waits while ZooKeeper is away.
// Errors: kFailedPrecondition (an older node runs), kCorrupt, kClosed (the sessions were closed).
Task<Result<void>> raise_level(Runtime runtime, metadata::Sessions& sessions, std::chrono::nanoseconds session_timeout);

}  // namespace millrace::server
