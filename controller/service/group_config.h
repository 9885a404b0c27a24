// SPDX-License-Identifier: Apache-2.0
//
// Checks a reader group's configuration, and gives it its stored form. Pure; any thread.
#pragma once

#include "controller/service/protocol.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::service {

// Errors: kInvalidArgument.
Result<records::ReaderGroupConfigRecord> to_group_config(const pb::ReaderGroupConfiguration& config);

}  // namespace millrace::controller::service
