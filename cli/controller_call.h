// SPDX-License-Identifier: Apache-2.0
//
// Makes one of Millrace's own controller calls, which the client library does not offer.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "cli/command.h"
#include "common/runtime/runtime.h"
#include "proto/controller/typed_calls.h"

namespace millrace::client {
class ControllerClient;
}

namespace millrace::cli {

// Blocks until `work` has ended. Returns an error only if `work` could not begin.
Result<void> with_controllers(const CommandLine& line,
                              const std::function<Task<void>(Runtime, client::ControllerClient&)>& work);

// Blocks until the reply arrives. `subject` names the reply in the error for a controller that lacks the method.
Result<std::string> call_controller(const CommandLine& line, std::string_view method, const std::string& request,
                                    const std::string& subject);

template <class Request, class Reply>
Result<Reply> call_controller(const CommandLine& line, const proto::Call<Request, Reply>& call, const Request& request,
                              const std::string& subject) {
    return proto::parse_reply(call, call_controller(line, call.full_path, request.SerializeAsString(), subject));
}

}  // namespace millrace::cli
