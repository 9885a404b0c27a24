// SPDX-License-Identifier: Apache-2.0
//
// While an import or a recovery makes a cluster, /cluster holds a note instead of the cluster's settings
// (docs/formats/zookeeper.md).
#pragma once

#include <string_view>

namespace millrace::server {

// The note begins like this, followed by the command's name and a newline. No protobuf message begins with 'n'.
inline constexpr std::string_view kUnfinishedMark = "not finished 1: ";

}  // namespace millrace::server
