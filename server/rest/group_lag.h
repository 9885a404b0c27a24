// SPDX-License-Identifier: Apache-2.0
//
// The lag of reader groups, for the routes and the commands. Thread rule: the client's executor.
#pragma once

#include <vector>

#include "server/frontend/group_json.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

// Oldest segment first, for each stream. The arguments outlive the call.
Task<Result<std::vector<SegmentLag>>> segment_lags(client::ClientCore& client, const GroupDescription& group);

// Returns `,"recent":[...]` with the worst lag among the groups at each recent time, or "" unless the query asks for
// it. `stream` is SCOPE/STREAM, or empty for all streams. REQUIRES: the caller may describe these groups.
Result<std::string> recent_lag_field(const Call& call, const std::vector<GroupName>& groups, const std::string& stream);

}  // namespace millrace::server::rest
