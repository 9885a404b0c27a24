// SPDX-License-Identifier: Apache-2.0
//
// The permissions in the schema registry. The subjects "X-value" and "X-key" count as the stream X, and all others as
// their scope. Thread rule: the handlers' executor. Lifetime: the arguments outlive the calls.
#pragma once

#include <string>

#include "controller/access/lookups.h"

namespace millrace::controller::access {

// Reads a SchemaRequest. Errors: kInvalidArgument.
Result<Subject> read_schema_request(const std::string& body);
// Checks a call whose rule is kBySubject. A schema shows the text of its references, so those need kRead. A stored
// reference also prevents a deletion, so one to another stream's subject needs kReadUpdate.
Result<void> check_schema_subjects(const Caller& caller, Permission permission, const Subject& subject);
// Reads only the scope, for its limits. findSchemas answers a malformed request itself.
Subject read_find_request(const std::string& body);
// False if no rule of the caller reaches a subject of this scope. Such a caller must not use up the scope's limits.
bool may_find_schemas(const Caller& caller, const std::string& scope);
// Answers findSchemas with what the caller may read. All else looks as if it did not exist.
Task<Result<std::string>> find_readable_schemas(const Handlers& handlers, const Caller& caller, std::string body);

}  // namespace millrace::controller::access
