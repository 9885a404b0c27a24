// SPDX-License-Identifier: Apache-2.0
//
// Describes a cluster's status in JSON, for the command line and the REST API. Pure.
#pragma once

#include <string>

#include "common/cluster/status.h"

namespace millrace::server {

// A standalone server sends only the counts.
inline bool has_details(const cluster::Status& status) { return !status.places.empty(); }

std::string status_as_json(const cluster::Status& status);

}  // namespace millrace::server
