// SPDX-License-Identifier: Apache-2.0
#include "common/cluster/zones.h"

#include <algorithm>
#include <map>
#include <set>

#include "common/base/text.h"

namespace millrace::cluster {

Result<void> check_zone(std::string_view name) {
    constexpr std::size_t kZoneBytesMax = 63;
    const bool is_plain =
        lower_case(name).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == std::string::npos;
    if (is_plain && name.size() <= kZoneBytesMax) return ok();
    return Error{ErrorCode::kInvalidArgument, "the name of a zone has at most 63 letters, digits, '-', '_' and '.'"};
}

std::vector<Zone> zones_of(const Status& status) {
    std::map<std::string, Zone> by_name;
    for (const Status::Node& node : status.nodes) {
        if (node.report.zone.empty()) continue;
        Zone& zone = by_name.try_emplace(node.report.zone, Zone{node.report.zone}).first->second;
        zone.nodes += node.state != NodeState::kGone;
        zone.containers += node.containers;
    }
    std::vector<Zone> zones;
    for (const auto& [name, zone] : by_name) zones.push_back(zone);
    return zones;
}

std::vector<std::string> zone_warnings(const Status& status) {
    if (zones_of(status).empty()) return {};
    std::vector<std::string> without_zone;
    std::set<std::string> writable;
    for (const Status::Node& node : status.nodes) {
        if (!node.report.bookie) continue;
        if (node.report.zone.empty()) {
            without_zone.push_back(std::to_string(node.id));
        } else if (node.report.bookie->state == BookieState::kWritable) {
            writable.insert(node.report.zone);
        }
    }
    std::vector<std::string> warnings;
    if (status.log != LogKind::kBuiltIn) {
        warnings.emplace_back("Apache's bookies have no zones, so all replicas of an event may lie in one zone");
    } else if (!without_zone.empty()) {
        warnings.push_back("--zone is missing on " + plural(without_zone.size(), "node") + " " +
                           join(without_zone, ", ") + ", so replicas may share a zone unnoticed");
    } else if (writable.size() < status.copies) {
        warnings.push_back("each event has " + std::to_string(status.copies) +
                           " replicas, but writable bookies run in " + counted(writable.size(), "zone"));
    }
    if (status.unspread() > 0) {
        warnings.push_back("the loss of one zone could lose the newest events of " +
                           counted(status.unspread(), "container"));
    }
    return warnings;
}

}  // namespace millrace::cluster
