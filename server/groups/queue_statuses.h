// SPDX-License-Identifier: Apache-2.0
//
// The groups need this from the queues, which depend on them. Thread rule: the main loop.
#pragma once

#include "common/runtime/task.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::kafka::group_service {

class QueueStatuses {
public:
    // Answers the actions QUEUES and REFRESH_QUEUES. It begins the missing queues of the request's topics.
    virtual Task<records::KafkaGroups> describe(records::KafkaGroupsRequest request) = 0;
    // Answers FIND_OLD_KEYS, and also begins the missing queues.
    virtual Task<records::KafkaGroups> find_old_keys(records::KafkaGroupsRequest request) = 0;
    // Asks all nodes, and gives each share group its lag and status. With `is_described`, also each of its partitions.
    virtual Task<void> add_statuses(records::KafkaGroups& reply, bool is_described) = 0;
    // Starts this node's stored queues, which then remove themselves if their group or topic is gone.
    virtual Task<void> sweep() = 0;
    // Sets the gauges of the groups that have a status.
    virtual void publish(const records::KafkaGroups& groups) = 0;

protected:
    ~QueueStatuses() = default;
};

}  // namespace millrace::kafka::group_service
