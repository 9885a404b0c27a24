// SPDX-License-Identifier: Apache-2.0
//
// Spells the entries of a file. `millrace apply` compares two entries by their keys, so whatever
// `millrace export` prints has no drift.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "cli/apply/scope_file.h"

namespace millrace::cli {

// These leave out defaults, and spell equal values alike.
nlohmann::ordered_json keys_of(const StreamSetup& stream);
nlohmann::ordered_json keys_of(const GroupSetup& group);
nlohmann::ordered_json keys_of(const QueueSetup& queue);
nlohmann::ordered_json keys_of(const TableSetup& table);

}  // namespace millrace::cli
