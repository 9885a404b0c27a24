// SPDX-License-Identifier: Apache-2.0
//
// Reads a profile of the command line, so that a program needs no options of its own to reach a secured cluster.
#pragma once

#include <string>

#include "common/base/result.h"
#include "millrace/client.h"

namespace millrace {

// Returns the controller, time limits, credentials and TLS settings in the file. Relative paths start at the profile's
// directory. Unlike the command line, this reads no variable but HOME, and does not check the modes of the files.
// Errors: kNotFound, kPermissionDenied, kTooLarge, kIo, kInvalidArgument (names the line).
MR_ABI_TAG Result<ClientOptions> load_profile(const std::string& path);

}  // namespace millrace
