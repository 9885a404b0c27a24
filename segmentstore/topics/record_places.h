// SPDX-License-Identifier: Apache-2.0
//
// Translates between the event positions of a segment and Kafka's offsets, for people who look at records.
// Thread rule: the container's executor.
#pragma once

#include "common/model/stored_attributes.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// REQUIRES: the segment belongs to a partition, or for kBorder to no topic.
// Errors: those of StoredFrames::load().
Task<Result<std::int64_t>> look_up(ContainerHandle container, SegmentHandle segment, RecordLookup lookup);

}  // namespace millrace::topics
