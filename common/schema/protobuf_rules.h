// SPDX-License-Identifier: Apache-2.0
//
// Finds the changes between two .proto files that break readers. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include <google/protobuf/descriptor.h>

#include "common/schema/walk.h"

namespace millrace::schema::protobuf {

std::vector<std::string> conflicts_between(const google::protobuf::FileDescriptor& writer,
                                           const google::protobuf::FileDescriptor& reader, Walk& walk);

}  // namespace millrace::schema::protobuf
