// SPDX-License-Identifier: Apache-2.0
//
// Prints the status of a cluster. Pure; any thread.
#pragma once

#include <string>

#include "common/cluster/status.h"

namespace millrace::cli {

std::string status_as_text(const cluster::Status& status);

}  // namespace millrace::cli
