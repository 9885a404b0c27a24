// SPDX-License-Identifier: Apache-2.0
#include "server/node/process/node_disk.h"

#include "server/os/files.h"
#include "server/process/server_process.h"

namespace millrace::server {

DiskGuardOptions disk_options(const NodeSettings& settings) {
    const std::string& directory = settings.data_dir->text;
    const Endpoint bookie{settings.advertised_inside(), port_of(settings.ledger_port)};
    return {.directory = directory,
            .address = bookie.port == 0 ? "" : bookie.to_string(),
            .replace = *settings.replace_node != 0,
            .trust = static_cast<std::uint64_t>(*settings.trust_disk),
            .session_timeout = *settings.session,
            .birth = [directory] { return birth_of(directory + "/journal"); }};
}

Error damaged_journal(const Error& error, std::uint32_t node) {
    return {error.code(), error.detail() + ". Move the journal aside and add --replace-node " + std::to_string(node) +
                              "; the other nodes have replicas of its events"};
}

}  // namespace millrace::server
