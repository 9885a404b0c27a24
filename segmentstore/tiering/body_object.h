// SPDX-License-Identifier: Apache-2.0
//
// Writes and reads the objects that compaction adds beside data: indexes, and objects of past runs. Both have a header,
// a body and a snapshot's end (docs/formats/compaction.md).
// Thread rule: one executor. Lifetime: the storage outlives the writer and the reads.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "segmentstore/state/object_table.h"
#include "segmentstore/storage/object_storage.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::tiering {

inline storage::ObjectName object_name(ContainerId container, container::ObjectId id) {
    return {container, id.epoch, id.sequence};
}

class BodyWriter {
public:
    // Errors: those of ObjectStorage::create().
    static Task<Result<std::unique_ptr<BodyWriter>>> create(storage::ObjectStorage& storage, ObjectHeader header);

    // The caller appends the body to this buffer.
    ByteBuffer& buffer() { return buffer_; }
    // The position in the object of the buffer's next byte.
    std::uint64_t position() const { return writer_->size() + buffer_.size(); }
    // Sends the buffer to the storage.
    Task<Result<void>> hand_over();
    // Makes the object durable.
    Task<Result<void>> finish();
    bool was_repeated() const { return writer_->was_repeated(); }

private:
    explicit BodyWriter(std::unique_ptr<storage::ObjectWriter> writer) : writer_{std::move(writer)} {}

    std::unique_ptr<storage::ObjectWriter> writer_;
    ByteBuffer buffer_;
    std::uint32_t crc_ = 0;
};

// Verifies the body's checksum, and appends the body to `body` unless that is null. kCorrupt names the object.
Task<Result<void>> read_body(storage::ObjectStorage& storage, storage::ObjectName name, ByteBuffer* body);

struct IndexObject {
    std::vector<container::ObjectTable::Object> members;  // sorted; they have no references and no dead bytes
    Bytes body;

    // Returns the extents that the page stands for. Errors: kCorrupt.
    Result<std::vector<container::TieredExtent>> extents_of(const container::TieredExtent& page) const;
};
// The body of an index begins with this list. The pages follow it.
void encode_index_members(std::span<const container::ObjectTable::Object> members, ByteBuffer& out);
// `id` is the index itself. Errors: kCorrupt.
Result<IndexObject> decode_index(container::ObjectId id, Bytes body);
Task<Result<IndexObject>> read_index(storage::ObjectStorage& storage, storage::ObjectName name);

}  // namespace millrace::tiering
