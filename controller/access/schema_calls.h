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
// Checks a call whose rule is kBySubject. A schema shows the text of its references, so those need kRead.
Result<void> check_schema_subjects(const Caller& caller, Permission permission, const Subject& subject);
// Answers findSchemas with what the caller may read. All else looks as if it did not exist.
Task<Result<std::string>> find_readable_schemas(const Handlers& handlers, const Caller& caller, std::string body);

}  // namespace millrace::controller::access
