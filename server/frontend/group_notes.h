// SPDX-License-Identifier: Apache-2.0
//
// Says which settings of a Kafka group do not apply in full, and why. Pure; any thread.
#pragma once

#include <string_view>

#include "common/model/topic_settings.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::server {

// Returns the notes by name. `type` is share, consumer or classic, or empty while the group can become any of them.
TopicSettings group_setting_notes(const google::protobuf::Map<std::string, std::string>& settings,
                                  std::string_view type);
TopicSettings group_setting_notes(const records::KafkaGroup& group);

}  // namespace millrace::server
