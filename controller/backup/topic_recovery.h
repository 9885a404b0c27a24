// SPDX-License-Identifier: Apache-2.0
//
// Fits a topic's record to what the stores know about its partitions (docs/formats/topic-metadata.md). Pure; any
// thread.
#pragma once

#include <cstdint>
#include <map>

#include "common/model/topic.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::backup {

// The segments that the storage has of one topic.
using FoundPartitions = std::map<SegmentId, PartitionSpec>;

// Adds the partitions that the record lacks, and makes it a topic if it is none. A partition that was not found gets a
// new segment number. kCorrupt: the partitions do not fit together. REQUIRES: `found` is not empty.
Result<void> follow_partitions(records::StreamRecord& record, const FoundPartitions& found, std::uint32_t containers);

// Takes the settings of the stores if they are newer. If a store still has others, adds the intent to send them.
void follow_settings(records::StreamRecord& record, const FoundPartitions& found);

}  // namespace millrace::controller::backup
