// SPDX-License-Identifier: Apache-2.0
//
// Writes an object of segment data (header, extents, footer), and reads it back with checksum verification.
// Thread rule: the container's executor. Lifetime: the storage outlives the writer and the reads.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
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

    // Adds any number of contiguous bytes of a segment, starting at `offset`. A segment's offsets must rise.
    Task<Result<void>> add(std::uint64_t segment, std::string name, std::int64_t offset, std::vector<Bytes> pieces);
    // Like add(), but only collects the bytes until the next flush(). A caller that has their checksum passes it in
    // `crc`, and the writer then need not read them.
    void collect(std::uint64_t segment, std::string_view name, std::int64_t offset, Bytes data,
                 std::optional<std::uint32_t> crc = std::nullopt);
    // Appends the collected bytes to the object.
    Task<Result<void>> flush();
    // Like flush(), and also sends them to the storage; see ObjectWriter::hand_over().
    Task<Result<void>> hand_over();
    // Makes the object durable and returns its footer.
    Task<Result<ObjectFooter>> finish();
    bool was_repeated() const { return writer_->was_repeated(); }

    std::uint64_t size() const { return writer_->size() + collected_bytes_; }
    std::size_t collected_bytes() const { return collected_bytes_; }

private:
    explicit DataObjectWriter(std::unique_ptr<storage::ObjectWriter> writer) : writer_{std::move(writer)} {}

    std::unique_ptr<storage::ObjectWriter> writer_;
    ObjectFooter footer_;
    std::vector<Bytes> collected_;
    std::size_t collected_bytes_ = 0;
};

// Reads and verifies one extent. Errors: kCorrupt (names the object and the position), those of ObjectStorage::read().
Task<Result<Bytes>> read_extent(storage::ObjectStorage& storage, storage::ObjectName object, StoredExtent extent);
// Reads and verifies the footer. kCorrupt and kUnsupported name the object.
Task<Result<ObjectFooter>> read_footer(storage::ObjectStorage& storage, storage::ObjectName object);

}  // namespace millrace::tiering
