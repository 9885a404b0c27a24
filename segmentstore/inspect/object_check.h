// SPDX-License-Identifier: Apache-2.0
//
// Verifies one object in long-term storage against its own checksums, without consulting the log.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "common/base/result.h"
#include "common/runtime/task.h"
#include "segmentstore/state/snapshot.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::inspect {

struct CheckedObject {
    tiering::ObjectKind kind = tiering::ObjectKind::kData;
    std::uint64_t bytes = 0;
    tiering::ObjectFooter footer;  // of a data object
};

// Reads the object's header and, for a data object, its footer.
Task<Result<CheckedObject>> inspect_object(storage::ObjectStorage& storage, storage::ObjectName name);
struct CheckOptions {
    // Also expands compressed extents, which takes most of the time. Their stored form has a checksum of its own.
    bool expands = true;
    // Gets the object's bytes in order, also those of a damaged one. Its error ends the check.
    std::function<Task<Result<void>>(Bytes)> copy = {};
};
// Like inspect_object(), but verifies every byte, in a few large reads. kCorrupt and kUnsupported name the object.
Task<Result<CheckedObject>> check_object(storage::ObjectStorage& storage, storage::ObjectName name,
                                         CheckOptions options = {});
// Reads and verifies a snapshot without its anchor. Empty: the object is of another kind.
Task<Result<std::optional<container::Snapshot>>> read_snapshot(storage::ObjectStorage& storage,
                                                               storage::ObjectName name);

}  // namespace millrace::inspect
