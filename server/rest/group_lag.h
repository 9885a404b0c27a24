// SPDX-License-Identifier: Apache-2.0
//
// The lag of reader groups, for the routes and the sampler. Thread rule: the controller's executor.
#pragma once

#include <vector>

#include "client/group/frontier.h"
#include "millrace/reader_group.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

// The segments of the group's stream with this index, from its stored position on. The arguments outlive the call.
Task<Result<std::vector<client::group::UnreadPart>>> unread_parts(client::ClientCore& client,
                                                                  const GroupDescription& group, std::size_t index);

// Returns `,"recent":[...]` with the worst lag among the groups at each recent time, or "" unless the query asks for
// it. `stream` is SCOPE/STREAM, or empty for all streams. REQUIRES: the caller may describe these groups.
Result<std::string> recent_lag_field(const Call& call, const std::vector<GroupName>& groups, const std::string& stream);

}  // namespace millrace::server::rest
