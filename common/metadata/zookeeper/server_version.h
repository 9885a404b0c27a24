// SPDX-License-Identifier: Apache-2.0
//
// Some releases of ZooKeeper can lose a committed write (docs/operate/cluster.md). Its client protocol has no version,
// so this asks with the command "srvr", which a server allows by default.
// Thread rule: the runtime's executor.
#pragma once

#include <string>
#include <string_view>

#include "common/runtime/runtime.h"

namespace millrace::metadata {

// Returns the version in an answer to "srvr" if that server can lose writes; otherwise an empty string.
std::string unsafe_version_in(std::string_view answer);

// Ends within three seconds, and logs nothing if the server does not answer.
Task<void> warn_of_unsafe_version(Runtime runtime, Endpoint server);

}  // namespace millrace::metadata
