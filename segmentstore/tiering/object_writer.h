// SPDX-License-Identifier: Apache-2.0
//
// Writes an object of segment data (header, extents, footer), and reads it back with checksum verification.
// Thread rule: the container's executor. Lifetime: the storage outlives the writer and the reads.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::tiering {

class DataObjectWriter {
public:
    // Errors: those of ObjectStorage::create().
    static Task<Result<std::unique_ptr<DataObjectWriter>>> create(storage::ObjectStorage& storage,
                                                                  storage::ObjectName name,
                                                                  storage::Claim claim = storage::Claim::kOrdinary);

    // Adds any number of contiguous bytes of a segment, starting at `offset`. Call it in order of segment key, then
    // offset.
    Task<Result<void>> add(std::uint64_t segment, std::string name, std::int64_t offset, std::vector<Bytes> pieces);
    Task<Result<void>> hand_over() { return writer_->hand_over(); }
    // Makes the object durable and returns its footer.
    Task<Result<ObjectFooter>> finish();

    std::uint64_t size() const { return writer_->size(); }

private:
    explicit DataObjectWriter(std::unique_ptr<storage::ObjectWriter> writer) : writer_{std::move(writer)} {}

    std::unique_ptr<storage::ObjectWriter> writer_;
    ObjectFooter footer_;
};

// Reads and verifies one extent. Errors: kCorrupt (names the object and the position), those of ObjectStorage::read().
Task<Result<Bytes>> read_extent(storage::ObjectStorage& storage, storage::ObjectName object, StoredExtent extent);
// Reads and verifies the footer. kCorrupt and kUnsupported name the object.
Task<Result<ObjectFooter>> read_footer(storage::ObjectStorage& storage, storage::ObjectName object);

}  // namespace millrace::tiering
