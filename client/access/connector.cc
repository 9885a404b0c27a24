// SPDX-License-Identifier: Apache-2.0
#include "client/access/connector.h"

#include "client/access/login.h"
#include "client/access/loopback.h"
#include "client/control/controller_list.h"
#include "common/runtime/with_network.h"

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

Runtime Connector::runtime() const { return with_network(plain_, network_.get()); }

}  // namespace millrace::client
