// SPDX-License-Identifier: Apache-2.0
//
// millrace bench null-server: runs a server that stores nothing, as a baseline for a segment store's throughput.
#include <memory>
#include <optional>

#include "cli/bench/bench.h"
#include "cli/bench/null_controller.h"
#include "cli/bench/null_server.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/server_loop.h"
#include "server/os/machine.h"

namespace millrace::cli {
namespace {

constexpr const char* kNullServerHost = "127.0.0.1";

Task<int> serve_null(AsioRuntime& asio, const CommandLine& line, NullServerArguments arguments) {
    const Runtime runtime = asio.bundle();
    TerminationSignals signals{asio};
    NullServer server{runtime};
    const auto rpc = rpc::make_grpc_rpc(runtime);
    std::unique_ptr<NullController> controller;
    auto started = co_await server.start({.host = kNullServerHost, .port = arguments.port});
    std::string ready = "ready ";
    if (started && arguments.controller_port) {
        auto served = co_await NullController::start(
            *rpc, {.host = kNullServerHost, .port = *arguments.controller_port}, server.local());
        if (served) {
            controller = std::move(served).value();
            ready += "controller=" + controller->local().to_string() + " ";
        } else {
            started = std::move(served).error();
        }
    }
    int code = kDone;
    if (!started) {
        code = fail(line, started.error());
    } else if (!print_line(line, ready + "segmentstore=" + server.local().to_string())) {
        code = kFailed;
    } else {
        (void)co_await signals.wait();
    }
    if (controller) co_await controller->close(Deadline{runtime.clock.now()});
    co_await server.close();
    co_return code;
}

}  // namespace

int bench_null_server(const CommandLine& line, const NullServerArguments& arguments) {
    raise_descriptor_limit();
    AsioRuntime runtime{{.seed = std::nullopt, .tune_loop = tune_server_loop}};
    return runtime.run_main([&]() -> Task<int> { return serve_null(runtime, line, arguments); });
}

}  // namespace millrace::cli
