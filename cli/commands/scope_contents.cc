// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/scope_contents.h"

#include "client/core_of.h"
#include "server/frontend/previews.h"

namespace millrace::cli {

Result<std::vector<std::string>> names_in_scope(const CommandLine&, Client& client, const std::string& scope,
                                                std::string_view kind) {
    return client::call_core<std::vector<std::string>>(
        client, [&](client::ClientCore& core) { return server::names_in_scope(core, scope, std::string{kind}); });
}

}  // namespace millrace::cli
