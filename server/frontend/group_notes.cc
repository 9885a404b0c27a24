// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/group_notes.h"

#include "common/base/text.h"

namespace millrace::server {

TopicSettings group_setting_notes(const google::protobuf::Map<std::string, std::string>& settings,
                                  std::string_view type) {
    const auto given = [&settings](const std::string& name) {
        const auto found = settings.find(name);
        return found == settings.end() ? std::string{} : found->second;
    };
    TopicSettings notes;
    for (const auto& [name, value] : settings) {
        const std::string owner = name.starts_with("consumer.") ? "consumer" : "share";
        const std::string session = owner + ".session.timeout.ms";
        if (name.ends_with(".assignor.offload.enable")) {
            notes[name] = "no effect";
        } else if (!type.empty() && type != owner) {
            notes[name] = "no effect on a " + std::string{type} + " group";
        } else if (name.ends_with(".heartbeat.interval.ms") &&
                   parse_number<std::int64_t>(value) >
                       parse_number<std::int64_t>(given(session)).value_or(45'000) / 3) {
            notes[name] = "at most a third of " + session + " applies";
        } else if (name == "errors.deadletterqueue.copy.record.enable" && value == "true" && !type.empty() &&
                   given("errors.deadletterqueue.topic.name").empty()) {
            notes[name] = "no effect without a topic for dead letters";
        }
    }
    return notes;
}

TopicSettings group_setting_notes(const records::KafkaGroup& group) {
    // Settings may precede their group, which then appears as an empty classic one.
    const bool is_classic = group.type().empty() || group.type() == "classic";
    if (!is_classic) return group_setting_notes(group.settings(), group.type());
    return group_setting_notes(group.settings(), group.member_count() > 0 ? "classic" : "");
}

}  // namespace millrace::server
