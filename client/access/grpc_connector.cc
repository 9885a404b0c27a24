// SPDX-License-Identifier: Apache-2.0
//
// Connects a client to real servers. No other file of the client needs gRPC, so the in-memory server links without it.
#include <utility>

#include "client/access/connector.h"
#include "client/access/login.h"
#include "client/control/controller_list.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/tls/network.h"

namespace millrace::client {

Task<Result<std::unique_ptr<Connector>>> Connector::open(Runtime plain, ClientOptions options) {
    auto controllers = parse_controllers(options.controller);
    if (!controllers) co_return std::move(controllers).error().while_doing("ClientOptions::controller");
    MR_CO_TRY_VOID(check_credentials(options.credentials));
    if (const auto exposed = exposed_to(options, *controllers)) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "the client sends no credentials without TLS to " + exposed->to_string() +
                            "; put tls:// before the address, or set ClientCredentials::allow_plaintext"};
    }

    std::unique_ptr<Network> network;
    rpc::GrpcOptions grpc;
    if (uses_tls(options)) {
        const TlsOptions& given = options.tls;
        if (given.certificate_file.empty() && !given.key_file.empty()) {
            co_return Error{ErrorCode::kInvalidArgument, "ClientOptions::tls: key_file needs certificate_file"};
        }
        const tls::Files files{given.certificate_file, given.key_file.empty() ? given.certificate_file : given.key_file,
                               given.ca_file};
        auto loaded = co_await tls::Credentials::load(plain, files);
        if (!loaded) co_return Error{ErrorCode::kInvalidArgument, loaded.error().detail()};
        grpc.tls = tls::Options{.credentials = std::move(*loaded), .host_name = given.server_name};
        network = tls::make_network(plain, *grpc.tls);
    }
    const bool may_travel = grpc.tls || options.credentials.allow_plaintext;
    const bool logs_in = has_secret(options.credentials);
    const TokenPolicy policy{.expected = logs_in || !options.tls.certificate_file.empty(), .may_travel = may_travel};
    std::unique_ptr<rpc::Rpc> rpc = rpc::make_grpc_rpc(plain, grpc);
    if (logs_in) rpc = with_login(plain, std::move(rpc), std::move(options.credentials), may_travel);
    co_return std::make_unique<Connector>(plain, std::move(*controllers), std::move(network), std::move(rpc), policy);
}

}  // namespace millrace::client

millrace::Result<std::unique_ptr<millrace::Client>> millrace::Client::create(ClientOptions options) {
    return client::make_client(options, [&options](Runtime plain) { return client::Connector::open(plain, options); });
}
