// SPDX-License-Identifier: Apache-2.0
//
// Measures the age of the oldest record that each of this node's consumer groups has not committed.
// Thread rule: the main loop. Lifetime: the calls must have ended before destruction.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "proto/records/kafka_groups.pb.h"
#include "server/groups/coordinators.h"

namespace millrace::kafka::group_service {

class LocalGroups;

class LagAges {
public:
    // A group's committed offsets in one topic, for the partitions that have later records.
    struct Unread {
        groups::GroupKey group;
        std::string topic;
        std::uint64_t topic_id = 0;
        std::vector<std::pair<std::int32_t, std::int64_t>> offsets{};  // by the partition's index
    };

    LagAges(Shared& shared, LocalGroups& local) : shared_{shared}, local_{local} {}

    // Does nothing while an earlier call still runs.
    Task<void> publish(std::vector<Unread> unread);
    // Answers a FIND_ENDS that has offsets.
    Task<records::KafkaGroups> find_times(records::KafkaGroupsRequest request);

private:
    // By the topic's id, the partition's index and an offset. The values are those of KafkaGroups::Ends::time_ms.
    using Times = std::map<std::tuple<std::uint64_t, std::int32_t, std::int64_t>, std::int64_t>;

    Task<Times> measure(const std::vector<Unread>& unread);
    Task<void> ask(std::int32_t node, records::KafkaGroupsRequest request, std::vector<std::int64_t*> answers);

    Shared& shared_;
    LocalGroups& local_;
    // An old record can cost a read from long-term storage, and a group that has stopped would ask for it forever.
    Times known_;
    bool is_running_ = false;
};

}  // namespace millrace::kafka::group_service
