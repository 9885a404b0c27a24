// SPDX-License-Identifier: Apache-2.0
#include "cli/controller_call.h"

#include "client/control/controller_client.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/asio/asio_runtime.h"

namespace millrace::cli {

Result<std::string> call_controller(const CommandLine& line, std::string_view method, const std::string& request,
                                    const std::string& subject) {
    Result<std::string> reply = Error{ErrorCode::kCancelled, "interrupted before the controller answered"};
    AsioRuntime runtime;
    runtime.run_main([&]() -> Task<int> {
        const auto rpc = rpc::make_grpc_rpc(runtime.bundle());
        client::ControllerClient controllers{runtime.bundle(), *rpc, line.client.controllers(), *line.client.timeout};
        reply = co_await controllers.call(std::string{method}, request);
        co_await controllers.close();
        co_return kDone;
    });
    if (reply || !reply.error().is(ErrorCode::kUnsupported)) return reply;
    return Error{ErrorCode::kUnsupported,
                 "the controller reports no " + subject + ": it is an older Millrace, or another program"};
}

}  // namespace millrace::cli
