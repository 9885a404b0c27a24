// SPDX-License-Identifier: Apache-2.0
#include "common/sim/rpc/sim_rpc.h"

#include "common/sim/rpc/sim_rpc_ends.h"

namespace millrace::sim {

SimRpc::SimRpc(Runtime runtime, std::string host, MessageSession& messages, Random& seeds,
               std::shared_ptr<const RpcFaults> faults)
    : runtime_{std::move(runtime)},
      host_{std::move(host)},
      messages_{messages},
      seeds_{seeds},
      faults_{faults ? std::move(faults) : std::make_shared<const RpcFaults>()} {}

Task<Result<std::unique_ptr<rpc::Server>>> SimRpc::serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                         rpc::Handler otherwise) {
    const std::string& host = listen.host;
    if (host != host_ && host != "localhost" && host != "127.0.0.1" && host != "0.0.0.0" && host != "::") {
        co_return Error{ErrorCode::kInvalidArgument,
                        "cannot listen on " + listen.to_string() + ": not an address of this machine"};
    }
    MR_CO_TRY(auto socket, messages_.open(listen.port));
    const Endpoint local{host, socket->local().port};
    co_return make_sim_server({runtime_, seeds_.next(), faults_}, std::move(socket), local, std::move(handlers),
                              std::move(otherwise));
}

std::unique_ptr<rpc::Channel> SimRpc::channel(Endpoint target) {
    return make_sim_channel({runtime_, seeds_.next(), faults_}, messages_.open(0), std::move(target));
}

}  // namespace millrace::sim
