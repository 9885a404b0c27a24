// SPDX-License-Identifier: Apache-2.0
#include "cli/controller_call.h"

#include "client/access/connector.h"
#include "client/control/controller_client.h"
#include "common/runtime/asio/asio_runtime.h"

namespace millrace::cli {

Result<void> with_controllers(const CommandLine& line,
                              const std::function<Task<void>(Runtime, client::ControllerClient&)>& work) {
    Result<void> begun = ok();
    AsioRuntime runtime;
    runtime.run_main([&]() -> Task<int> {
        const auto connector = co_await client::Connector::open(runtime.bundle(), line.client.options);
        if (!connector) {
            begun = connector.error();
            co_return kFailed;
        }
        client::ControllerClient controllers{runtime.bundle(), (*connector)->rpc(), (*connector)->controllers(),
                                             *line.client.timeout};
        controllers.controllers().share_mode(line.change_mode);
        co_await work(runtime.bundle(), controllers);
        co_await controllers.close();
        co_return kDone;
    });
    return begun;
}

Result<std::string> call_controller(const CommandLine& line, std::string_view method, const std::string& request,
                                    const std::string& subject) {
    Result<std::string> reply = Error{ErrorCode::kCancelled, "interrupted before the controller answered"};
    MR_TRY_VOID(with_controllers(line, [&](Runtime, client::ControllerClient& controllers) -> Task<void> {
        reply = co_await controllers.call(std::string{method}, request);
    }));
    if (reply || !reply.error().is(ErrorCode::kUnsupported)) return reply;
    return Error{ErrorCode::kUnsupported,
                 "the controller reports no " + subject + ": it is an older Millrace, or another program"};
}

}  // namespace millrace::cli
