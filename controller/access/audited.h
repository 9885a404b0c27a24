// SPDX-License-Identifier: Apache-2.0
//
// Words the controller's calls for the audit log. Thread rule: the handlers' executor.
#pragma once

#include <string>

#include "common/rpc/rpc.h"
#include "common/telemetry/audit.h"
#include "controller/access/subject.h"

namespace millrace::controller::access {

// `user` is empty without security.
audit::Entry audit_entry(const proto::ControllerMethod& row, const rpc::Request& request, std::string_view user);

// Calls the handler, and records the call if it asks for a change. `row` and `handler` outlive the call.
// kUnavailable: the audit log cannot record the change, so the handler has not run.
Task<Result<std::string>> run_audited(const proto::ControllerMethod& row, const rpc::Handler& handler,
                                      rpc::Request request, std::string_view user);

}  // namespace millrace::controller::access
