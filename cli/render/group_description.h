// SPDX-License-Identifier: Apache-2.0
//
// Formats a reader group for `millrace group describe`. Pure functions; any thread.
#pragma once

#include <string>

#include "server/frontend/group_json.h"

namespace millrace::cli {

std::string group_as_tables(const GroupName& name, const GroupDescription& group,
                            const std::vector<server::SegmentLag>& lags, std::int64_t now_ms);

}  // namespace millrace::cli
