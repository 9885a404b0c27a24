// SPDX-License-Identifier: Apache-2.0
//
// Checks the invariants of an idle controller, for tests:
// - no intent is pending;
// - every stream has exactly the segments that its history and head imply;
// - every reader group has its state stream;
// - the retention list names the streams that have a policy;
// - no other metadata or segments exist.
#pragma once

#include <string>
#include <vector>

namespace millrace::controller {

class Cluster;

// Returns one sentence for each violation.
std::vector<std::string> audit(const Cluster& cluster);

}  // namespace millrace::controller
