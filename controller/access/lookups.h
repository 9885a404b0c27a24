// SPDX-License-Identifier: Apache-2.0
//
// The checks that depend on stored metadata. They read it through the controller's own handlers.
// Thread rule: the handlers' executor. Lifetime: the arguments outlive the calls.
#pragma once

#include <map>
#include <string>

#include "common/rpc/rpc.h"
#include "controller/access/caller.h"

namespace millrace::controller::access {

using Handlers = std::map<std::string, rpc::Handler>;

// Answers a call whose rule is kListsReadable.
Task<Result<std::string>> list_readable(const Handlers& handlers, const Caller& caller,
                                        const proto::ControllerMethod& row, std::string body);

// Applies Caller::check_stored() to the group, if it exists.
Task<Result<void>> check_stored_group(const Handlers& handlers, const Caller& caller,
                                      const proto::ControllerMethod& row, stream::ReaderGroupName group);

// Checks that the caller has READ_UPDATE on every stream, reader group and table of the scope.
Task<Result<void>> check_whole_scope(const Handlers& handlers, const Caller& caller, std::string scope);

}  // namespace millrace::controller::access
