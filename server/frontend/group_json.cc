// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/group_json.h"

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

}  // namespace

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
                      {"unassigned", owned_as_json(group.unassigned)},
                      {"pending_checkpoints", group.pending_checkpoints}},
                     2);
}

}  // namespace millrace::server
