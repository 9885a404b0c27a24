// SPDX-License-Identifier: Apache-2.0
//
// The public reader of a group, around a Member.
#pragma once

#include "client/client_core.h"
#include "millrace/reader_group.h"

namespace millrace::client {

Task<Result<std::unique_ptr<GroupReader>>> join_group(ClientCore& client, GroupName name, GroupReaderOptions options,
                                                      bool with_bookmark);

}  // namespace millrace::client
