// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/stream_json.h"

#include <cmath>

#include <nlohmann/json.hpp>

#include "common/model/topic_settings.h"
#include "server/frontend/json_text.h"

namespace millrace::server {
namespace {

double rounded(double rate) { return std::round(rate * 1000) / 1000; }

nlohmann::ordered_json topic_json(const TopicDescription& topic) {
    using Json = nlohmann::ordered_json;
    auto partitions = Json::array();
    for (const PartitionDescription& one : topic.partitions) {
        partitions.push_back({{"partition", partitions.size()},
                              {"first_segment", one.first_segment.value},
                              {"min_key", one.range.low},
                              {"max_key", one.range.high},
                              {"start_offset", one.start_offset ? Json(*one.start_offset) : Json{}},
                              {"end_offset", one.end_offset ? Json(*one.end_offset) : Json{}},
                              {"prelude_bytes", one.prelude_bytes}});
    }
    std::vector<std::string> without_effect;
    for (const auto& [name, value] : topic.settings) {
        if (!takes_effect(name)) without_effect.push_back(name);
    }
    return {{"name", topic.name},
            {"settings", topic.settings},
            {"without_effect", without_effect},
            {"setting_notes", setting_notes({topic.settings.begin(), topic.settings.end()})},
            {"partitions", std::move(partitions)},
            {"scale_waits", topic.scale_waits},
            {"hash", topic.kafka_hash ? "kafka" : "millrace"}};
}

}  // namespace

nlohmann::ordered_json to_json(const ScalingPolicy& policy) {
    if (policy.by == ScalingPolicy::By::kHand) return {{"type", "fixed"}};
    return {{"type", policy.by == ScalingPolicy::By::kEvents ? "events" : "kib"},
            {"target_rate", policy.target_rate},
            {"scale_factor", policy.split_max}};
}

nlohmann::ordered_json to_json(const RetentionPolicy& policy) {
    if (policy.by == RetentionPolicy::By::kNothing) return {{"type", "none"}};
    const bool time = policy.by == RetentionPolicy::By::kMilliseconds;
    const std::string unit = time ? "_ms" : "_bytes";
    nlohmann::ordered_json json{{"type", time ? "time" : "size"}, {"keep_at_least" + unit, policy.least}};
    json["keep_at_most" + unit] = nullptr;
    if (policy.most != 0) json["keep_at_most" + unit] = policy.most;
    return json;
}

nlohmann::ordered_json to_json(const StreamStorage& storage) {
    return {{"live_bytes", storage.live_bytes},
            {"containers", storage.containers},
            {"container_live_bytes", storage.container_live_bytes},
            {"container_stored_bytes", storage.container_stored_bytes},
            {"container_dead_bytes", storage.container_dead_bytes}};
}

nlohmann::ordered_json to_json(const cluster::Rates::Segment& rates) {
    return {{"events_per_second", rounded(rates.events_per_second)},
            {"bytes_per_second", rounded(rates.bytes_per_second)},
            {"hot", rates.hot}};
}

std::string description_json(const StreamName& name, const StreamDescription& stream,
                             const std::optional<StreamStorage>& storage, SegmentRates rates) {
    auto segments = nlohmann::ordered_json::array();
    for (const SegmentDescription& segment : stream.segments) {
        segments.push_back({{"id", segment.id.value},
                            {"min_key", segment.range.low},
                            {"max_key", segment.range.high},
                            {"start_offset", segment.start_offset},
                            {"length", segment.length}});
        if (rates) segments.back().update(to_json((*rates)[segment.id]));
    }
    const StreamConfig& config = stream.config;
    nlohmann::ordered_json json{{"scope", name.scope},
                                {"stream", name.stream},
                                {"state", stream.sealed ? "sealed" : "active"},
                                {"epoch", stream.epoch.number()},
                                {"min_segments", config.min_segments},
                                {"scaling", to_json(config.scaling)},
                                {"retention", to_json(config.retention)},
                                {"writer_timeout_ms", config.writer_timeout ? config.writer_timeout->count() : 0},
                                {"segments", std::move(segments)}};
    if (stream.topic) json["topic"] = topic_json(*stream.topic);
    if (storage) json["storage"] = to_json(*storage);
    return json_text(json, 2);
}

std::string heatmap_json(const StreamName& name, const ScalingPolicy& policy,
                         const std::vector<cluster::Heatmap::Column>& heatmap) {
    auto columns = nlohmann::ordered_json::array();
    for (const cluster::Heatmap::Column& column : heatmap) {
        auto bands = nlohmann::ordered_json::array();
        for (const cluster::Heatmap::Band& band : column.bands) {
            bands.push_back({{"min_key", band.keys.low},
                             {"max_key", band.keys.high},
                             {"segments", band.segments},
                             {"events_per_second", rounded(band.events_per_second)},
                             {"bytes_per_second", rounded(band.bytes_per_second)}});
        }
        columns.push_back({{"begin_ms", column.begin_ms}, {"end_ms", column.end_ms}, {"bands", std::move(bands)}});
    }
    return json_text({{"scope", name.scope},
                      {"stream", name.stream},
                      {"scaling", to_json(policy)},
                      {"columns", std::move(columns)}});
}

}  // namespace millrace::server
