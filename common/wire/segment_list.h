// SPDX-License-Identifier: Apache-2.0
//
// The suffix with which one GetStreamSegmentInfo asks about many segments of a stream
// (docs/protocol/wire.md#many-segments-at-once). Pure; any thread.
#pragma once

#include <span>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/segment_name.h"

namespace millrace::wire {

// Names as many of the first segments as fit: about 4,000 if their ids ascend in small steps.
Bytes segment_list_suffix(std::span<const SegmentId> segments);
// `payload` is that of a GetStreamSegmentInfo frame, and may be malformed. Empty without a valid suffix.
std::vector<SegmentId> segment_list_in(ByteView payload);

}  // namespace millrace::wire
