// SPDX-License-Identifier: Apache-2.0
//
// Describes a stream in JSON, for the command line and the REST API. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "common/load/heatmap.h"
#include "common/load/rates.h"
#include "millrace/stream_manager.h"

namespace millrace::server {

// {"type": "fixed"}, {"type": "events", "target_rate": 1000, "scale_factor": 2}
nlohmann::ordered_json to_json(const ScalingPolicy& policy);
// {"type": "none"}, {"type": "time", "keep_at_least_ms": 86400000, "keep_at_most_ms": null}, {"type": "size",
// "keep_at_least_bytes": ...}
nlohmann::ordered_json to_json(const RetentionPolicy& policy);

nlohmann::ordered_json to_json(const StreamStorage& storage);

nlohmann::ordered_json to_json(const cluster::Rates::Segment& rates);

using SegmentRates = std::optional<std::map<SegmentId, cluster::Rates::Segment>>;
std::string description_json(const StreamName& name, const StreamDescription& stream,
                             const std::optional<StreamStorage>& storage = std::nullopt,
                             SegmentRates rates = std::nullopt);
std::string heatmap_json(const StreamName& name, const ScalingPolicy& policy,
                         const std::vector<cluster::Heatmap::Column>& heatmap);

}  // namespace millrace::server
