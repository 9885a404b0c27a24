// SPDX-License-Identifier: Apache-2.0
#include "cli/render/cluster_status.h"

#include <algorithm>
#include <vector>

#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "common/cluster/zones.h"
#include "server/frontend/status_json.h"

namespace millrace::cli {
namespace {

using StatusNode = cluster::Status::Node;

// The containers that a node serves, such as "0-2,7".
std::string served_by(const cluster::Status& status, cluster::NodeId node) {
    std::string text;
    const auto serves = [&](std::size_t number) {
        return number < status.places.size() && status.places[number].server == node;
    };
    for (std::size_t first = 0; first < status.places.size(); ++first) {
        if (!serves(first)) continue;
        text += (text.empty() ? "" : ",") + std::to_string(first);
        if (!serves(first + 1)) continue;
        while (serves(first + 1)) ++first;
        text += "-" + std::to_string(first);
    }
    return text.empty() ? "-" : text;
}

std::string table_of_nodes(const cluster::Status& status) {
    std::vector<std::vector<std::string>> rows{{"NODE", "STATE", "CONTAINERS", "ADDRESS"}};
    if (server::has_details(status)) rows[0].insert(rows[0].end(), {"VERSION", "BOOKIE", "LEDGERS", "SERVES"});
    const bool has_zones = !cluster::zones_of(status).empty();
    if (has_zones) rows[0].emplace_back("ZONE");
    for (const StatusNode& node : status.nodes) {
        rows.push_back({std::to_string(node.id), std::string{to_string(node.state)} + (node.drained ? ",drained" : ""),
                        std::to_string(node.containers), node.address.to_string()});
        if (!server::has_details(status)) continue;
        const std::optional<cluster::BookieReport>& bookie = node.report.bookie;
        const std::string unknown_version = node.state == cluster::NodeState::kGone ? "-" : "older";
        rows.back().insert(rows.back().end(),
                           {node.report.software.empty() ? unknown_version : node.report.software,
                            bookie ? std::string{to_string(bookie->state)} : "-",
                            bookie ? std::to_string(bookie->ledgers) : "-", served_by(status, node.id)});
        if (has_zones) rows.back().push_back(node.report.zone.empty() ? "-" : node.report.zone);
    }
    return format_table(rows);
}

std::string lines_about_log_and_level(const cluster::Status& status) {
    std::uint64_t built_in = 0;
    std::uint64_t bookkeeper = 0;
    bool can_finish = true;
    for (const StatusNode& node : status.nodes) {
        built_in += node.report.logs_on_built_in;
        bookkeeper += node.report.logs_on_bookkeeper;
        can_finish = can_finish && node.state != cluster::NodeState::kGone && node.report.level > status.level;
    }
    std::string text = "\nlog: " + std::string{to_string(status.log)};
    if ((status.log != cluster::LogKind::kBuiltIn && built_in > 0) ||
        (status.log != cluster::LogKind::kBookKeeper && bookkeeper > 0)) {
        text += " (containers with ledgers on built-in bookies: " + std::to_string(built_in) +
                ", on Apache's: " + std::to_string(bookkeeper) + ")";
    }
    for (const cluster::Zone& zone : cluster::zones_of(status)) {
        text +=
            "\nzone " + zone.name + ": " + counted(zone.nodes, "node") + ", " + counted(zone.containers, "container");
    }
    return text + "\nfeature level: " + std::to_string(status.level) +
           (can_finish ? " ('millrace cluster finish-upgrade' raises it)" : "");
}

std::string lines_about_exceptions(const cluster::Status& status) {
    std::string text;
    for (std::size_t number = 0; number < status.places.size(); ++number) {
        const cluster::Status::Place& place = status.places[number];
        const std::string container = "\ncontainer " + std::to_string(number);
        if (place.pinned != cluster::kNoNode) text += container + " is pinned to node " + std::to_string(place.pinned);
        if (place.server != cluster::kNoNode && place.assigned != cluster::kNoNode && place.server != place.assigned) {
            text += container + " moves to node " + std::to_string(place.assigned);
        }
    }
    for (const StatusNode& node : status.nodes) {
        if (node.wrong_evictions > 0) {
            text += "\nnode " + std::to_string(node.id) + " is in back-off after " +
                    counted(node.wrong_evictions, "eviction") +
                    ": it waits longer for containers. Check its machine and its network";
        }
        for (const cluster::Trouble& trouble : node.report.troubles) {
            text += "\nnode " + std::to_string(node.id) + ": " + trouble.part + ": " + trouble.sentence;
        }
    }
    for (const std::string& warning : cluster::zone_warnings(status)) text += "\nwarning: " + warning;
    return text.empty() ? "" : "\n" + text;
}

}  // namespace

std::string status_as_text(const cluster::Status& status) {
    return table_of_nodes(status) + "\n\ncontainers: " + std::to_string(status.containers) + " (" +
           std::to_string(status.unserved()) + " without a node, " + std::to_string(status.under_replicated) +
           " under-replicated)\nleader: " +
           (status.leader == cluster::kNoNode ? "none" : "node " + std::to_string(status.leader)) +
           (server::has_details(status) ? lines_about_log_and_level(status) : "") + lines_about_exceptions(status);
}

}  // namespace millrace::cli
