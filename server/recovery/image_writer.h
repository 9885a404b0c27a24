// SPDX-License-Identifier: Apache-2.0
//
// Writes bytes of an image's segments into new objects. It takes them in any order, and sorts one object in memory.
// Thread rule: one executor. Lifetime: the storage, the name and the rows outlive the writer.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "server/recovery/container_image.h"

namespace millrace::recovery {

class ImageWriter {
public:
    // The objects get the names from `next` on.
    ImageWriter(storage::ObjectStorage& storage, storage::ObjectName& next) : storage_{storage}, next_{next} {}

    void add(container::SnapshotSegment& row, std::int64_t offset, ByteView bytes);
    // If the row's last extent reaches beyond its length, removes it and adds the bytes before that length.
    Task<Result<void>> shorten_last_extent(container::SnapshotSegment& row);

    bool is_full() const;
    // Stores the added bytes, and appends their extents to the rows, which the caller must sort in the end.
    Task<Result<void>> flush();

private:
    struct Held {
        container::SnapshotSegment* row = nullptr;
        std::map<std::int64_t, ByteBuffer> runs;  // by offset
    };

    storage::ObjectStorage& storage_;
    storage::ObjectName& next_;
    std::map<std::uint64_t, Held> held_;  // by key
    std::size_t held_bytes_ = 0;
};

}  // namespace millrace::recovery
