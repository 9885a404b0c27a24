// SPDX-License-Identifier: Apache-2.0
//
// Writes an object of segment data (header, extents, footer), and reads it back with checksum verification.
// Thread rule: the container's executor. Lifetime: the storage outlives the writer and the reads.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/runtime/offload.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::tiering {

class DataObjectWriter {
public:
    // Errors: those of ObjectStorage::create().
    static Task<Result<std::unique_ptr<DataObjectWriter>>> create(storage::ObjectStorage& storage,
                                                                  storage::ObjectName name,
                                                                  storage::Claim claim = storage::Claim::kOrdinary);

    // Makes the writer compress its extents there. REQUIRES: it has no bytes yet.
    void compress_on(Offload& offload) { offload_ = &offload; }
    // The extents that the writer has not yet passed on stay plain.
    void stop_compressing() { offload_ = nullptr; }
    bool is_compressing() const { return offload_ != nullptr; }

    // Adds any number of contiguous bytes of a segment, starting at `offset`. A segment's offsets must rise.
    Task<Result<void>> add(std::uint64_t segment, std::string name, std::int64_t offset, std::vector<Bytes> pieces);
    // Like add(), but only collects the bytes until the next flush(). A caller that has their checksum passes it in
    // `crc`, and the writer then need not read them.
    void collect(std::uint64_t segment, std::string_view name, std::int64_t offset, Bytes data,
                 std::optional<std::uint32_t> crc = std::nullopt);
    // Appends the collected bytes to the object. A writer that compresses keeps the last extent, which may still grow.
    Task<Result<void>> flush();
    // Like flush(), and also sends them to the storage; see ObjectWriter::hand_over().
    Task<Result<void>> hand_over();
    // Makes the object durable and returns its footer.
    Task<Result<ObjectFooter>> finish();
    bool was_repeated() const { return writer_->was_repeated(); }

    std::uint64_t size() const { return writer_->size() + pending_bytes_; }
    // Since the last flush.
    std::size_t collected_bytes() const { return collected_bytes_; }

private:
    // Follows the events of a segment, to tell where the first one behind an extent begins.
    struct EventWalk {
        std::uint64_t segment = 0;
        std::int64_t end = -1;  // of the last extent
        std::int64_t next = 0;  // the offset of the next event
        ByteBuffer prefix{};    // its first bytes so far

        void follow(std::int64_t offset, ByteView bytes, std::int64_t limit);
    };

    // Compresses the pending extents before number `end`, and appends them.
    Task<Result<void>> write_compressed(std::size_t end);
    // Returns the stored forms, and the number of collected pieces that they replace. Runs beside the loop.
    std::pair<std::vector<Bytes>, std::size_t> compress(std::size_t end, std::uint64_t position);
    std::optional<std::uint32_t> overhang_of(std::size_t extent, std::span<const Bytes> pieces);

    explicit DataObjectWriter(std::unique_ptr<storage::ObjectWriter> writer) : writer_{std::move(writer)} {}

    std::unique_ptr<storage::ObjectWriter> writer_;
    ObjectFooter footer_;
    std::vector<Bytes> collected_;  // the pending bytes; each piece lies in one extent
    std::size_t pending_bytes_ = 0;
    std::size_t collected_bytes_ = 0;
    Offload* offload_ = nullptr;
    std::size_t first_pending_ = 0;  // the number of that extent, while the writer compresses
    EventWalk walk_;
};

// Like expand_extent(), beside the loop if there is an `offload`.
Task<Bytes> expand_on(Offload* offload, container::TieredExtent extent, Bytes stored);
// Reads, verifies and expands one extent. Errors: kCorrupt (names the object and the position), those of
// ObjectStorage::read().
Task<Result<Bytes>> read_extent(storage::ObjectStorage& storage, ContainerId container, container::TieredExtent extent,
                                Offload* offload = nullptr);
// Reads and verifies the footer. kCorrupt and kUnsupported name the object.
Task<Result<ObjectFooter>> read_footer(storage::ObjectStorage& storage, storage::ObjectName object);

}  // namespace millrace::tiering
