// SPDX-License-Identifier: Apache-2.0
//
// Describes a reader group in JSON, for the command line and the REST API. Pure.
#pragma once

#include <string>

#include "millrace/reader_group.h"

namespace millrace::server {

std::string group_as_json(const GroupName& name, const GroupDescription& group);

}  // namespace millrace::server
