// SPDX-License-Identifier: Apache-2.0
//
// Exports a read-only container to a long-term storage, without changing the source.
// Thread rule: the container's executor. Lifetime: all references outlive the call.
#pragma once

#include <vector>

#include "segmentstore/inspect/store_view.h"
#include "server/recovery/container_image.h"

namespace millrace::recovery {

struct ExportedContainer {
    Bytes anchor;
    std::uint64_t segments = 0;
    std::uint64_t written_bytes = 0;
};

// `present` lists the container's objects in `target`. The call reuses those that match, and leaves the others to the
// container as garbage. `target` may be the source's own storage. kCorrupt: the source is damaged.
Task<Result<ExportedContainer>> export_container(inspect::StoreView& source, ContainerId id,
                                                 storage::ObjectStorage& target,
                                                 const std::vector<storage::ObjectName>& present, Generation generation,
                                                 std::int64_t now_ms);

struct ExportedImage {
    ContainerImage image;
    storage::ObjectName next;  // the name for its snapshot
    std::uint64_t written_bytes = 0;
};

// The first half of export_container(), which stores no snapshot. `source` is null if no server has ever opened it.
Task<Result<ExportedImage>> export_image(container::Container* source, storage::ObjectStorage& from, ContainerId id,
                                         storage::ObjectStorage& target,
                                         const std::vector<storage::ObjectName>& present, Generation generation,
                                         std::int64_t now_ms);

}  // namespace millrace::recovery
