// SPDX-License-Identifier: Apache-2.0
//
// What an operator's change of a share group asks of this node's queues. Thread rule: the main loop.
#pragma once

#include "server/queues/queue_service.h"

namespace millrace::kafka::queue_service {

// Answers RETRY_QUEUES, and QUEUES with `holds`. The reply names each partition that has answered.
Task<records::KafkaGroups> administer_queues(Shared& shared, LocalGroups& local, QueueService& service,
                                             records::KafkaGroupsRequest request);

}  // namespace millrace::kafka::queue_service
