// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/status_json.h"

#include <nlohmann/json.hpp>

#include "common/cluster/zones.h"
#include "server/frontend/json_text.h"

namespace millrace::server {
namespace {

using StatusJson = nlohmann::ordered_json;
using StatusNode = cluster::Status::Node;

StatusJson node_or_null(cluster::NodeId node) { return node == cluster::kNoNode ? StatusJson{} : StatusJson(node); }

StatusJson number_or_null(std::uint64_t number) { return number == 0 ? StatusJson{} : StatusJson(number); }

StatusJson node_as_json(const cluster::Status& status, const StatusNode& node) {
    StatusJson json{{"id", node.id},
                    {"state", to_string(node.state)},
                    {"containers", node.containers},
                    {"address", node.address.to_string()}};
    if (!has_details(status)) return json;
    const cluster::NodeReport& report = node.report;
    json["zone"] = report.zone;
    json["drained"] = node.drained;
    json["probation"] = node.wrong_evictions;
    json["version"] = report.software.empty() ? StatusJson{} : StatusJson(report.software);
    json["level"] = node.state == cluster::NodeState::kGone ? StatusJson{} : StatusJson(report.level);
    json["troubles"] = StatusJson::array();
    for (const cluster::Trouble& trouble : report.troubles) {
        json["troubles"].push_back({{"part", trouble.part}, {"sentence", trouble.sentence}});
    }
    json["bookie"] = nullptr;
    if (report.bookie) {
        json["bookie"] = {{"address", report.bookie->address.to_string()},
                          {"state", to_string(report.bookie->state)},
                          {"ledgers", report.bookie->ledgers},
                          {"free_bytes", number_or_null(report.bookie->free_bytes)}};
    }
    json["logs_on_built_in"] = report.logs_on_built_in;
    json["logs_on_bookkeeper"] = report.logs_on_bookkeeper;
    return json;
}

}  // namespace

std::string status_as_json(const cluster::Status& status) {
    auto nodes = StatusJson::array();
    for (const StatusNode& node : status.nodes) nodes.push_back(node_as_json(status, node));
    StatusJson json{{"nodes", nodes},
                    {"containers", status.containers},
                    {"under_replicated", status.under_replicated},
                    {"leader", node_or_null(status.leader)}};
    if (!has_details(status)) return json_text(json);
    json["log"] = to_string(status.log);
    json["level"] = status.level;
    json["copies"] = number_or_null(status.copies);
    json["acks"] = number_or_null(status.acks);
    json["zones"] = StatusJson::array();
    for (const cluster::Zone& zone : cluster::zones_of(status)) {
        json["zones"].push_back({{"name", zone.name}, {"nodes", zone.nodes}, {"containers", zone.containers}});
    }
    json["unspread"] = status.unspread();
    json["warnings"] = cluster::zone_warnings(status);
    for (const cluster::Status::Place& place : status.places) {
        json["places"].push_back({{"node", node_or_null(place.server)},
                                  {"assigned", node_or_null(place.assigned)},
                                  {"pinned", node_or_null(place.pinned)}});
    }
    return json_text(json);
}

}  // namespace millrace::server
