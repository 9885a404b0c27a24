// SPDX-License-Identifier: Apache-2.0
//
// The path of the call that a server with a store adds to its controller's port (docs/formats/kafka-groups.md).
// It has no row in methods.h, because its handler checks the permissions itself. Constants; any thread.
#pragma once

#include <string_view>

namespace millrace::proto {

inline constexpr std::string_view kKafkaGroupsMethod = "/millrace.Cluster/kafkaGroups";

// In the reply to checkScopeExists, this added fixed64 is 1 while the scope is being deleted.
inline constexpr int kScopeDeletingField = 1031;

}  // namespace millrace::proto
