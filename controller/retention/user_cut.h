// SPDX-License-Identifier: Apache-2.0
//
// Plans a user's truncation of a topic at a stream cut (docs/formats/topic-cuts.md).
// Thread rule: one executor. Lifetime: the references outlive the call.
#pragma once

#include "controller/retention/partition_cuts.h"

namespace millrace::controller::retention {

// Gives `record` the intent that deletes as much as it can without any event at or behind the cut, unless that is
// nothing. If `time_ms` is above 0, the cut stands for that wall time. REQUIRES: `topic` is loaded.
Task<Result<void>> plan_user_cut(PartitionCuts& topic, const stream::Cut& cut, std::int64_t time_ms,
                                 records::StreamRecord& record);

}  // namespace millrace::controller::retention
