// SPDX-License-Identifier: Apache-2.0
//
// Shorthands for the tests of topics, which all lie in the scope "s".
#pragma once

#include <string>

#include "controller/store/topics.h"
#include "controller/testing/cluster.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller {

inline records::TopicRequest topic_request(const std::string& topic, const TopicSettings& settings = {},
                                           int partitions = 0) {
    records::TopicRequest request;
    request.set_scope("s");
    request.set_topic(topic);
    request.set_partitions(partitions);
    for (const auto& [name, value] : settings) {
        records::TopicRequest::Change& change = *request.add_settings();
        change.set_name(name);
        change.set_value(value);
    }
    return request;
}

inline TopicSettings settings_in(const records::Topic& topic) {
    TopicSettings settings;
    for (const auto& one : topic.settings()) settings.emplace(one.name(), one.value());
    return settings;
}

// Counts the partitions whose store has another idea of them than the topic's record.
inline int wrong_partitions(const Cluster& cluster, const StreamName& name) {
    const records::TopicRecord topic = cluster.record(name).value().topic();
    int wrong = 0;
    for (int index = 0; index < topic.partitions_size(); ++index) {
        PartitionSpec wanted = store::partition_spec(topic, index);
        const auto& found = cluster.segments.segments.at(segment_name(name, wanted.first_segment)).options.partition;
        // A store misses the versions that change nothing for it.
        if (found && found->settings.version < wanted.settings.version)
            wanted.settings.version = found->settings.version;
        wrong += found == wanted ? 0 : 1;
    }
    return wrong;
}

}  // namespace millrace::controller
