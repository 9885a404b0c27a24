// SPDX-License-Identifier: Apache-2.0
//
// Where the records of logs lie in the metadata store (docs/formats/zookeeper.md). Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "common/model/ids.h"

namespace millrace::ledger {

inline constexpr std::string_view kLogRecordsPath = "/cluster/logs";

inline std::string record_path(ContainerId log) {
    // Logs per parent node, because a node has at most 1,000 children.
    constexpr std::uint32_t kLogsTogether = 256;
    return std::string{kLogRecordsPath} + "/" + std::to_string(log.number() / kLogsTogether) + "/" + to_string(log);
}

}  // namespace millrace::ledger
