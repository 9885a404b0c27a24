// SPDX-License-Identifier: Apache-2.0
//
// Answers a controller's queries about where to cut a partition (docs/formats/topic-cuts.md).
// Thread rule: the container's executor.
#pragma once

#include "common/wire/partition_query.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

// REQUIRES: the segment belongs to a partition. Errors: kNoSpace; those of StoredFrames::load().
Task<Result<std::int64_t>> answer_query(ContainerHandle container, SegmentHandle segment, wire::PartitionQuery query);

}  // namespace millrace::topics
