// SPDX-License-Identifier: Apache-2.0
#include "server/node/process/node_disk.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "server/process/server_process.h"

namespace millrace::server {
namespace {

// Unlike the other times of a file, no tool can copy this one. 0: the file system does not keep it.
std::uint64_t birth_of(const std::string& path) {
    struct statx about{};
    if (::statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &about) != 0 || (about.stx_mask & STATX_BTIME) == 0) return 0;
    return static_cast<std::uint64_t>(about.stx_btime.tv_sec) * 1'000'000'000 + about.stx_btime.tv_nsec;
}

}  // namespace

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
                              "; the other nodes have copies of its events"};
}

}  // namespace millrace::server
