// SPDX-License-Identifier: Apache-2.0
//
// The permission that each data-port frame requires when security is on. Every change but an append needs
// kReadUpdate; docs/internals/decisions/security.md explains this strict rule. Constants.
#pragma once

#include <cstdint>

#include "common/model/permission.h"
#include "common/wire/catalogue.h"

namespace millrace::segmentstore {

enum class Resource : std::uint8_t {
    kConnection,   // needs only an open connection
    kWriter,       // needs access to the writer's segment, which was checked at set-up
    kSegment,      // needs access to the segment that the frame names
    kMerge,        // needs access to the target and the sources
    kStore,        // needs access to the whole store; not offered, so it ends the connection
    kNotARequest,  // ends the connection
};

struct Access {
    Resource resource = Resource::kConnection;
    Permission permission = Permission::kNone;
};

constexpr Access access_of(wire::FrameType type) {
    using enum wire::FrameType;
    constexpr Access kReads{Resource::kSegment, Permission::kRead};
    constexpr Access kChanges{Resource::kSegment, Permission::kReadUpdate};
    switch (type) {
        case kHello:
        case kPadding:
        case kKeepAlive:
            return {};

        case kAppendBlock:
        case kAppendBlockEnd:
        case kConditionalAppend:
        case kConditionalBlockEnd:
            return {Resource::kWriter, Permission::kNone};

        case kReadSegment:
        case kGetStreamSegmentInfo:
        case kLocateOffset:
        case kGetTableSegmentInfo:
        case kReadTable:
        case kReadTableKeys:
        case kReadTableEntries:
        case kReadTableEntriesDelta:
            return kReads;

        // A writer of large events finds its own progress in an attribute.
        case kGetSegmentAttribute:
            return {Resource::kSegment, Permission::kDescribe};

        case kSetupAppend:
        case kCreateTransientSegment:
            return {Resource::kSegment, Permission::kAppend};

        case kCreateSegment:
        case kSealSegment:
        case kTruncateSegment:
        case kDeleteSegment:
        case kUpdateSegmentPolicy:
        case kUpdateSegmentAttribute:
        case kCreateTableSegment:
        case kDeleteTableSegment:
        case kUpdateTableEntries:
        case kRemoveTableKeys:
        case kChangeTable:
        case kMomentStep:  // and the handler refuses users
            return kChanges;

        case kMergeSegments:
        case kMergeSegmentsBatch:
            return {Resource::kMerge, Permission::kReadUpdate};

        case kListStorageChunks:
            return {Resource::kStore, Permission::kRead};
        case kFlushToStorage:
            return {Resource::kStore, Permission::kReadUpdate};

        default:
            return {Resource::kNotARequest, Permission::kNone};
    }
}

// A frame that clients may send, and that has no row above, does not compile.
#define MR_HAS_A_ROW(name, code, sender)                                                      \
    static_assert((access_of(wire::FrameType::k##name).resource != Resource::kNotARequest) == \
                  (wire::Sender::sender == wire::Sender::kClient || wire::Sender::sender == wire::Sender::kBoth));
MR_WIRE_MESSAGES(MR_HAS_A_ROW)
#undef MR_HAS_A_ROW

}  // namespace millrace::segmentstore
