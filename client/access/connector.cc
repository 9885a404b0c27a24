// SPDX-License-Identifier: Apache-2.0
#include "client/access/connector.h"

#include <utility>

#include "client/access/login.h"
#include "client/access/loopback.h"
#include "client/control/controller_list.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/tls/network.h"

namespace millrace::client {

bool uses_tls(const ClientOptions& options) {
    const TlsOptions& tls = options.tls;
    return asks_for_tls(options.controller) || tls.enabled || !tls.ca_file.empty() || !tls.certificate_file.empty() ||
           !tls.key_file.empty() || !tls.server_name.empty();
}

std::optional<Endpoint> exposed_to(const ClientOptions& options, const std::vector<Endpoint>& controllers) {
    if (!has_secret(options.credentials) || options.credentials.allow_plaintext || uses_tls(options)) return {};
    for (const Endpoint& controller : controllers) {
        if (!names_this_machine(controller.host)) return controller;
    }
    return {};
}

Task<Result<std::unique_ptr<Connector>>> Connector::open(Runtime plain, ClientOptions options) {
    auto controllers = parse_controllers(options.controller);
    if (!controllers) co_return std::move(controllers).error().while_doing("ClientOptions::controller");
    MR_CO_TRY_VOID(check_credentials(options.credentials));
    if (const auto exposed = exposed_to(options, *controllers)) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "the client sends no credentials without TLS to " + exposed->to_string() +
                            "; put tls:// before the address, or set ClientCredentials::allow_plaintext"};
    }

    std::unique_ptr<Connector> made{new Connector{plain}};
    made->controllers_ = std::move(*controllers);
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
        made->tls_network_ = tls::make_network(plain, *grpc.tls);
    }
    const bool may_travel = grpc.tls || options.credentials.allow_plaintext;
    const bool logs_in = has_secret(options.credentials);
    made->token_policy_ = {.expected = logs_in || !options.tls.certificate_file.empty(), .may_travel = may_travel};
    made->rpc_ = rpc::make_grpc_rpc(plain, grpc);
    if (logs_in) made->rpc_ = with_login(plain, std::move(made->rpc_), std::move(options.credentials), may_travel);
    co_return made;
}

Runtime Connector::runtime() const {
    Network& network = tls_network_ ? *tls_network_ : plain_.network;
    return {plain_.executor, plain_.clock, plain_.disk, network, plain_.random, plain_.blocking, plain_.remote_disk};
}

}  // namespace millrace::client
