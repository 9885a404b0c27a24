// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/library.h"

#include <grpc/support/log.h>

#include <mutex>

#include "common/telemetry/log.h"

namespace millrace::rpc {

namespace {

void on_library_log(gpr_log_func_args* args) {
    // Log gRPC's errors as warnings. Most concern one connection, and callers already see the failed call. They must
    // stay visible, because they include gRPC's reason for an abort.
    if (args->severity == GPR_LOG_SEVERITY_ERROR) {
        MR_LOG_WARN("grpc library", {"message", args->message}, {"file", args->file}, {"line", args->line});
        return;
    }
    MR_LOG_DEBUG("grpc library", {"message", args->message}, {"file", args->file}, {"line", args->line});
}

}  // namespace

void redirect_library_log() {
    static std::once_flag once;
    std::call_once(once, [] { gpr_set_log_function(&on_library_log); });
}

}  // namespace millrace::rpc
