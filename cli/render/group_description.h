// SPDX-License-Identifier: Apache-2.0
//
// Formats a reader group for `millrace group describe`. Pure functions; any thread.
#pragma once

#include <string>

#include "millrace/reader_group.h"

namespace millrace::cli {

std::string group_as_tables(const GroupName& name, const GroupDescription& group);

}  // namespace millrace::cli
