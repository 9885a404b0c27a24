// SPDX-License-Identifier: Apache-2.0
//
// The defaults of a share group that a user creates with Millrace's own tools. Pure.
#pragma once

#include "proto/records/kafka_groups.pb.h"

namespace millrace::server {

// Keeps the settings that the request has.
inline void make_share_creation(records::KafkaGroupsRequest& request) {
    // Kafka's defaults would skip old records, hand out aborted ones, mix up a key's, and repeat a failing one at once.
    request.mutable_settings()->insert({{"millrace.share.order", "key"},
                                        {"share.auto.offset.reset", "earliest"},
                                        {"share.isolation.level", "read_committed"},
                                        {"millrace.share.retry.ms", "1000"}});
    request.set_action(records::KafkaGroupsRequest::CREATE_SHARE);
}

}  // namespace millrace::server
