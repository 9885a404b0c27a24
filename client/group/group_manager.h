// SPDX-License-Identifier: Apache-2.0
//
// The public group manager and its readers: blocking calls on top of GroupAdmin and Member.
#pragma once

#include <memory>

#include "millrace/reader_group.h"

namespace millrace::client {

class ClientCore;

// `client` outlives the manager and its readers.
std::unique_ptr<GroupManager> make_group_manager(ClientCore& client);

}  // namespace millrace::client
