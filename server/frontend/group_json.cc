// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/group_json.h"

#include <array>
#include <cstdio>

#include <nlohmann/json.hpp>

#include "server/frontend/json_text.h"

namespace millrace::server {
namespace {

using OwnedSegments = std::vector<GroupDescription::Segment>;

const char* subscription_word(GroupConfig::Subscription subscription) {
    if (subscription == GroupConfig::Subscription::kNone) return "none";
    return subscription == GroupConfig::Subscription::kManualRelease ? "manual" : "checkpoint";
}

nlohmann::ordered_json owned_as_json(const OwnedSegments& segments) {
    auto list = nlohmann::ordered_json::array();
    for (const auto& segment : segments) {
        list.push_back({{"stream", segment.stream.to_string()}, {"id", segment.id.value}, {"offset", segment.offset}});
    }
    return list;
}

nlohmann::ordered_json workers_as_json(const GroupDescription& group) {
    using Json = nlohmann::ordered_json;
    if (!group.workers) return {};
    const auto or_null = [](const std::string& text) { return text.empty() ? Json{} : Json(text); };
    Json ranges = Json::array();
    for (const GroupDescription::Range& range : group.workers->ranges) {
        Json waits_for = Json::array();
        for (const StreamName& stream : range.waits_for) waits_for.push_back(stream.to_string());
        ranges.push_back({{"min_key", range.keys.low},
                          {"max_key", range.keys.high},
                          {"worker", or_null(range.worker)},
                          {"unread_bytes", range.unread_bytes},
                          {"clock_ms", range.clock ? Json(range.clock->time_since_epoch().count()) : Json{}},
                          {"waits_for", waits_for}});
    }
    return {{"table", or_null(table_of(group))}, {"key_ranges", ranges}, {"refusal", or_null(group.workers->refusal)}};
}

}  // namespace

std::string table_of(const GroupDescription& group) {
    return group.workers && !group.workers->table.table.empty() ? group.workers->table.to_string() : "";
}

bool has_key_ranges(const GroupDescription& group) { return group.workers && !group.workers->ranges.empty(); }

std::string spell_keys(KeyRange keys) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%.4g-%.4g", keys.low, keys.high);
    return text.data();
}

nlohmann::ordered_json to_json(const std::vector<SegmentLag>& lags) {
    using Json = nlohmann::ordered_json;
    Json list = Json::array();
    for (const auto& [stream, part, oldest_ms] : lags) {
        list.push_back({{"stream", stream.to_string()},
                        {"id", part.segment.value},
                        {"offset", part.offset},
                        {"unread_bytes", part.bytes},
                        {"oldest_unread_ms", oldest_ms ? Json(*oldest_ms) : Json{}}});
    }
    return list;
}

std::size_t usable_readers(const GroupDescription& group) {
    if (has_key_ranges(group)) return kMaxKeyRanges;
    std::size_t segments = group.unassigned.size();
    for (const GroupDescription::Reader& reader : group.readers) segments += reader.segments.size();
    return segments;
}

std::string group_as_json(const GroupName& name, const GroupDescription& group) {
    auto streams = nlohmann::ordered_json::array();
    for (const GroupDescription::Stream& stream : group.streams) {
        streams.push_back({{"stream", stream.position.stream.to_string()},
                           {"position", nullptr},
                           {"unread_bytes", stream.unread_bytes},
                           {"deleted", stream.deleted}});
        if (!stream.position.offsets.empty()) streams.back()["position"] = stream.position.to_string();
    }
    auto readers = nlohmann::ordered_json::array();
    for (const GroupDescription::Reader& reader : group.readers) {
        readers.push_back({{"name", reader.name},
                           {"sends_heartbeats", reader.sends_heartbeats},
                           {"segments", owned_as_json(reader.segments)}});
    }
    return json_text({{"scope", name.scope},
                      {"group", name.group},
                      {"generation", group.generation},
                      {"marked", group.marked},
                      {"subscription", subscription_word(group.config.subscription)},
                      {"checkpoint_interval_ms", group.config.checkpoint_interval.count()},
                      {"unread_bytes", group.unread_bytes},
                      {"streams", streams},
                      {"readers", readers},
                      {"workers", workers_as_json(group)},
                      {"usable_readers", usable_readers(group)},
                      {"unassigned", owned_as_json(group.unassigned)},
                      {"pending_checkpoints", group.pending_checkpoints}},
                     2);
}

}  // namespace millrace::server
