// SPDX-License-Identifier: Apache-2.0
//
// Tells the store's back-pressure what each frame does.
#pragma once

#include "common/wire/catalogue.h"
#include "segmentstore/store/request_kind.h"

namespace millrace::segmentstore {

constexpr RequestKind kind_of(wire::FrameType type) {
    using enum wire::FrameType;
    switch (type) {
        case kReadSegment:
            return RequestKind::kRead;
        case kSetupAppend:
            return RequestKind::kOrdered;
        case kAppendBlockEnd:
        case kConditionalAppend:
        case kConditionalBlockEnd:
        case kUpdateSegmentAttribute:
        case kUpdateTableEntries:
        case kRemoveTableKeys:
        case kChangeTable:
        case kCreateTransientSegment:
        case kMergeSegments:
            return RequestKind::kAdds;
        case kTruncateSegment:
        case kSealSegment:
        case kDeleteSegment:
        case kDeleteTableSegment:
        // A stream cannot be truncated before one of these steps has ended, so they count as freeing space too.
        case kCreateSegment:
        case kCreateTableSegment:
        case kUpdateSegmentPolicy:
        case kMergeSegmentsBatch:
            return RequestKind::kFrees;
        default:
            return RequestKind::kOther;
    }
}

}  // namespace millrace::segmentstore
