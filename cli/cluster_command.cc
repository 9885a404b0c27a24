// SPDX-License-Identifier: Apache-2.0
//
// millrace cluster status
#include <string>
#include <vector>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/command.h"
#include "cli/controller_call.h"
#include "common/cluster/status.h"

namespace millrace::cli {
namespace {

std::string status_as_json(const cluster::Status& status) {
    auto nodes = nlohmann::ordered_json::array();
    for (const cluster::Status::Node& node : status.nodes) {
        nodes.push_back({{"id", node.id},
                         {"state", to_string(node.state)},
                         {"containers", node.containers},
                         {"address", node.address.to_string()}});
    }
    const auto leader =
        status.leader == cluster::kNoNode ? nlohmann::ordered_json{} : nlohmann::ordered_json(status.leader);
    return json_text({{"nodes", nodes},
                      {"containers", status.containers},
                      {"under_replicated", status.under_replicated},
                      {"leader", leader}});
}

std::string status_as_table(const cluster::Status& status) {
    std::vector<std::vector<std::string>> rows{{"NODE", "STATE", "CONTAINERS", "ADDRESS"}};
    for (const cluster::Status::Node& node : status.nodes) {
        rows.push_back({std::to_string(node.id), std::string{to_string(node.state)}, std::to_string(node.containers),
                        node.address.to_string()});
    }
    return format_table(rows) + "\n\ncontainers: " + std::to_string(status.containers) + " (" +
           std::to_string(status.unserved()) + " without a node, " + std::to_string(status.under_replicated) +
           " under-replicated)\nleader: " +
           (status.leader == cluster::kNoNode ? "none" : "node " + std::to_string(status.leader));
}

int show_cluster_status(const CommandLine& line) {
    const Result<std::string> reply = call_controller(line, cluster::kStatusMethod, "", "status");
    if (!reply) return fail(line, reply.error());
    const Result<cluster::Status> status = cluster::decode_status(*reply);
    if (!status) return fail(line, status.error());
    return print_line(line, line.json() ? status_as_json(*status) : status_as_table(*status)) ? kDone : kFailed;
}

}  // namespace

void add_cluster_commands(CLI::App& root, CommandLine& line) {
    CLI::App* commands = root.add_subcommand("cluster", "Inspect a cluster");
    commands->require_subcommand(1);
    CLI::App* status = commands->add_subcommand("status", "Show the nodes, their containers and the leader");
    add_client_options(*status, line);
    status->footer(
        "Any controller answers. A node is starting, serving, leaving or gone; one that crashed counts as gone once "
        "its\n"
        "session with ZooKeeper has ended. A container is under-replicated while too few bookies hold its newest "
        "events.\n"
        "Examples:\n"
        "  millrace cluster status\n"
        "  millrace cluster status --controller node1:9090,node2:9090,node3:9090 --output json");
    status->callback([&line] { line.action = [&line] { return show_cluster_status(line); }; });
}

}  // namespace millrace::cli
