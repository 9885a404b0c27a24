// SPDX-License-Identifier: Apache-2.0
//
// Makes one of Millrace's own controller calls, which the client library does not offer.
#pragma once

#include <string>
#include <string_view>

#include "cli/command.h"

namespace millrace::cli {

// Blocks until the reply arrives. `subject` names the reply in the error for a controller that lacks the method.
Result<std::string> call_controller(const CommandLine& line, std::string_view method, const std::string& request,
                                    const std::string& subject);

}  // namespace millrace::cli
