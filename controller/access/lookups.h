// SPDX-License-Identifier: Apache-2.0
//
// The checks that depend on stored metadata. They read it through the controller's own handlers.
// Thread rule: the handlers' executor. Lifetime: the arguments outlive the calls.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/rpc/rpc.h"
#include "controller/access/caller.h"

namespace millrace::controller::access {

using Handlers = std::map<std::string, rpc::Handler>;

// Tells the caller the exact names that it needs for these objects. Returns false if such a stream is missing.
Task<Result<bool>> learn_spellings(const Handlers& handlers, Caller& caller, std::vector<Object> objects);

// Answers a call whose rule is kListsReadable.
Task<Result<std::string>> list_readable(const Handlers& handlers, Caller& caller, const proto::ControllerMethod& row,
                                        std::string body);

// Fits the grants to the stored objects. A token for a missing object would let its holder store data that no call
// lists or deletes, and that the object's later owner inherits. So a grant for a missing stream allows only reading.
// Errors: kNotFound if the scope is missing, or if the stream is missing and a token to read will not do.
Task<Result<void>> fit_grants(const Handlers& handlers, const proto::ControllerMethod& row, const Subject& subject,
                              Allowance& allowance);

// Applies Caller::check_stored() and check_owner() to the borrowed group or bookmark, if it exists. A caller who may
// only look at the group keeps a grant to read its state. REQUIRES: the allowance has such a group.
Task<Result<void>> check_borrowed_group(const Handlers& handlers, Caller& caller, const proto::ControllerMethod& row,
                                        const Subject& subject, Allowance& allowance);

// Checks that the caller has READ_UPDATE on every stream, reader group, bookmark and table of the scope.
Task<Result<void>> check_whole_scope(const Handlers& handlers, Caller& caller, std::string scope);

}  // namespace millrace::controller::access
