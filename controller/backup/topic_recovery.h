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

// Builds the record of a topic that the copy of the metadata lacks. Partitions that were not found get the segment
// numbers from `next_number` on. kCorrupt: the partitions do not fit together. REQUIRES: `found` is not empty.
Result<records::StreamRecord> rebuild_topic(const FoundPartitions& found, std::uint32_t next_number,
                                            std::int64_t now_ms);

// Takes the settings of the stores if they are newer. If a store still has others, adds the intent to send them.
void follow_settings(records::StreamRecord& record, const FoundPartitions& found);

}  // namespace millrace::controller::backup
