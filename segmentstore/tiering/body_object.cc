// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/body_object.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/state/snapshot.h"

namespace millrace::tiering {

namespace {

constexpr std::size_t kBodyReadBytes = 4 * 1024 * 1024;

Error body_damaged(storage::ObjectName name, std::string_view what) {
    return {ErrorCode::kCorrupt, "object " + name.to_string() + " is damaged: " + std::string{what}};
}

}  // namespace

Task<Result<std::unique_ptr<BodyWriter>>> BodyWriter::create(storage::ObjectStorage& storage, ObjectHeader header) {
    MR_CO_TRY(auto writer, co_await storage.create(header.name));
    std::vector<Bytes> pieces{Bytes{encode_object_header(header)}};
    MR_CO_TRY_VOID(co_await writer->append(std::move(pieces)));
    co_return std::unique_ptr<BodyWriter>{new BodyWriter{std::move(writer)}};
}

Task<Result<void>> BodyWriter::hand_over() {
    if (buffer_.empty()) co_return ok();
    crc_ = crc32c(buffer_.view(), crc_);
    std::vector<Bytes> pieces{Bytes{std::exchange(buffer_, {})}};
    MR_CO_TRY_VOID(co_await writer_->append(std::move(pieces)));
    co_return co_await writer_->hand_over();
}

Task<Result<void>> BodyWriter::finish() {
    buffer_.append(
        container::encode_snapshot_end(position() - kObjectHeaderBytes, crc32c(buffer_.view(), crc_)).view());
    std::vector<Bytes> pieces{Bytes{std::exchange(buffer_, {})}};
    MR_CO_TRY_VOID(co_await writer_->append(std::move(pieces)));
    co_return co_await writer_->finish();
}

Task<Result<void>> read_body(storage::ObjectStorage& storage, storage::ObjectName name, ByteBuffer* body) {
    MR_CO_TRY(const std::uint64_t size, co_await storage.size(name));
    if (size < kObjectHeaderBytes + container::kSnapshotEndBytes) co_return body_damaged(name, "it is too short");
    const std::uint64_t end_at = size - container::kSnapshotEndBytes;
    MR_CO_TRY(const Bytes end, co_await storage.read(name, end_at, container::kSnapshotEndBytes));
    const auto said = container::decode_snapshot_end(end.view());
    if (!said || said->first != end_at - kObjectHeaderBytes) co_return body_damaged(name, "it has no valid end");
    std::uint32_t crc = 0;
    for (std::uint64_t at = kObjectHeaderBytes; at < end_at;) {
        const auto wanted = static_cast<std::size_t>(std::min<std::uint64_t>(kBodyReadBytes, end_at - at));
        MR_CO_TRY(const Bytes piece, co_await storage.read(name, at, wanted));
        if (piece.empty()) co_return body_damaged(name, "it has shrunk");
        crc = crc32c(piece.view(), crc);
        if (body != nullptr) body->append(piece.view());
        at += piece.size();
    }
    if (crc != said->second) co_return body_damaged(name, "it fails its checksum");
    co_return ok();
}

Result<std::vector<container::TieredExtent>> IndexObject::extents_of(const container::TieredExtent& page) const {
    const std::uint64_t begin = page.position - kObjectHeaderBytes;
    if (begin > body.size() || page.length > body.size() - begin ||
        crc32c(body.view().subspan(begin, page.length)) != page.crc) {
        return Error{ErrorCode::kCorrupt, "an index has no page at position " + std::to_string(page.position)};
    }
    MR_TRY(auto extents, container::decode_page(page, body.view().subspan(begin, page.length)));
    for (const container::TieredExtent& extent : extents) {
        if (!std::ranges::binary_search(members, extent.object, {}, &container::ObjectTable::Object::id))
            return Error{ErrorCode::kCorrupt, "a page of an index names an object that is not among its members"};
    }
    return extents;
}

void encode_index_members(std::span<const container::ObjectTable::Object> members, ByteBuffer& out) {
    ByteBuffer list;
    for (container::ObjectTable::Object member : members) {
        member.live_extents = 0;
        container::encode_snapshot_object(member, list);
    }
    LittleEndianWriter{out}.u32(static_cast<std::uint32_t>(list.size()));
    out.append(list.view());
}

Result<IndexObject> decode_index(container::ObjectId id, Bytes body) {
    const Error wrong{ErrorCode::kCorrupt, "the index has a wrong list of members"};
    LittleEndianReader in{body.view()};
    auto members = container::decode_snapshot_objects(in.bytes(in.u32()));
    if (in.failed() || !members) return wrong;
    container::ObjectId previous;
    for (const container::ObjectTable::Object& member : *members) {
        if (member.id <= previous || member.id >= id || !member.in_use() || member.live_extents > 0) return wrong;
        previous = member.id;
    }
    return IndexObject{std::move(*members), std::move(body)};
}

Task<Result<IndexObject>> read_index(storage::ObjectStorage& storage, storage::ObjectName name) {
    ByteBuffer body;
    MR_CO_TRY_VOID(co_await read_body(storage, name, &body));
    Result<IndexObject> index = decode_index({name.epoch, name.sequence}, Bytes{std::move(body)});
    if (!index) co_return body_damaged(name, index.error().detail());
    co_return index;
}

}  // namespace millrace::tiering
