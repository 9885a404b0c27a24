// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/inspect/object_check.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/extent_codec.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::inspect {

namespace {

constexpr std::size_t kPieceBytes = 4 * 1024 * 1024;

Error damaged(storage::ObjectName name, std::uint64_t position, std::string_view what) {
    return {ErrorCode::kCorrupt, "object " + name.to_string() + " is damaged at offset " + std::to_string(position) +
                                     ": " + std::string{what}};
}

Task<Result<container::Snapshot>> check_snapshot(storage::ObjectStorage& storage, storage::ObjectName name,
                                                 std::uint64_t bytes) {
    if (bytes < tiering::kObjectHeaderBytes + container::kSnapshotEndBytes) {
        co_return damaged(name, bytes, "it ends before its snapshot does");
    }
    const std::uint64_t end_at = bytes - container::kSnapshotEndBytes;
    MR_CO_TRY(const Bytes end, co_await storage.read(name, end_at, container::kSnapshotEndBytes));
    const auto said = container::decode_snapshot_end(end.view());
    if (!said) co_return damaged(name, end_at, said.error().detail());
    const auto [body_bytes, body_crc] = *said;
    if (body_bytes != end_at - tiering::kObjectHeaderBytes) {
        co_return damaged(name, end_at, "the body's length does not match the trailer");
    }
    ByteBuffer body;
    while (body.size() < body_bytes) {
        const auto wanted = static_cast<std::size_t>(std::min<std::uint64_t>(kPieceBytes, body_bytes - body.size()));
        MR_CO_TRY(const Bytes piece, co_await storage.read(name, tiering::kObjectHeaderBytes + body.size(), wanted));
        if (piece.empty()) co_return damaged(name, tiering::kObjectHeaderBytes + body.size(), "the file ends");
        body.append(piece.view());
    }
    if (crc32c(body.view()) != body_crc)
        co_return damaged(name, tiering::kObjectHeaderBytes, "the snapshot fails its checksum");
    Result<container::Snapshot> snapshot = container::decode_snapshot(body.view());
    if (snapshot) co_return snapshot;
    if (snapshot.error().is(ErrorCode::kUnsupported)) {
        co_return std::move(snapshot).error().while_doing("object " + name.to_string());
    }
    co_return damaged(name, tiering::kObjectHeaderBytes, snapshot.error().detail());
}

// Reads one object from front to back in large pieces, and answers the small reads of a check from the current piece.
class PieceReader final : public storage::ObjectStorage {
public:
    PieceReader(ObjectStorage& storage, storage::ObjectName name, std::uint64_t bytes, const CheckOptions& options)
        : storage_{storage}, name_{name}, bytes_{bytes}, options_{options} {}

    std::uint64_t end() const { return begin_ + piece_.size(); }

    // Reads the piece that begins at `offset`. REQUIRES: `offset` lies in the current piece or at its end.
    Task<Result<void>> advance(std::uint64_t offset) {
        const std::uint64_t known = end() - offset;
        const auto wanted = static_cast<std::size_t>(std::min<std::uint64_t>(2 * kPieceBytes, bytes_ - offset));
        MR_CO_TRY(Bytes piece, co_await storage_.read(name_, offset, wanted));
        if (piece.size() < wanted)
            co_return Error{ErrorCode::kIo, "object " + name_.to_string() + " has shrunk during the reading"};
        begin_ = offset;
        piece_ = std::move(piece);
        if (options_.copy) co_return co_await options_.copy(piece_.slice(known));
        co_return ok();
    }

    Task<Result<Bytes>> read(storage::ObjectName name, std::uint64_t offset, std::size_t length) override {
        if (offset < begin_ || offset + length > end()) co_return co_await storage_.read(name, offset, length);
        co_return piece_.slice(offset - begin_, length);
    }
    Task<Result<std::uint64_t>> size(storage::ObjectName) override { co_return bytes_; }
    Task<Result<std::unique_ptr<storage::ObjectWriter>>> create(storage::ObjectName name,
                                                                storage::Claim claim) override {
        return storage_.create(name, claim);
    }
    Task<Result<void>> remove(storage::ObjectName name) override { return storage_.remove(name); }
    Task<Result<std::vector<storage::ObjectName>>> list(ContainerId id) override { return storage_.list(id); }

private:
    ObjectStorage& storage_;
    const storage::ObjectName name_;
    const std::uint64_t bytes_;
    const CheckOptions& options_;
    std::uint64_t begin_ = 0;
    Bytes piece_;
};

Task<Result<CheckedObject>> check_pieces(PieceReader& reader, storage::ObjectName name, bool expands) {
    MR_CO_TRY(CheckedObject object, co_await inspect_object(reader, name));
    if (object.kind == tiering::ObjectKind::kSnapshot) {
        MR_CO_TRY_VOID(co_await check_snapshot(reader, name, object.bytes));
    } else if (object.kind != tiering::ObjectKind::kData) {
        MR_CO_TRY_VOID(co_await tiering::read_body(reader, name, nullptr));
    }
    // The footer's decoder has made sure that the extents follow each other without gaps.
    for (const tiering::StoredExtent& listed : object.footer.extents) {
        const container::TieredExtent extent = listed.in({name.epoch, name.sequence});
        if (extent.stored_end() > reader.end()) MR_CO_TRY_VOID(co_await reader.advance(extent.position));
        MR_CO_TRY(const Bytes stored, co_await reader.read(name, extent.position, extent.stored_length()));
        if (expands ? !tiering::expand_extent(extent, stored).empty()
                    : tiering::is_stored_intact(extent, stored.view()))
            continue;
        co_return Error{ErrorCode::kCorrupt, "object " + name.to_string() + " is damaged at position " +
                                                 std::to_string(extent.position) + ": an extent fails its checksum"};
    }
    co_return std::move(object);
}

}  // namespace

Task<Result<CheckedObject>> inspect_object(storage::ObjectStorage& storage, storage::ObjectName name) {
    CheckedObject object;
    MR_CO_TRY(object.bytes, co_await storage.size(name));
    MR_CO_TRY(const Bytes bytes, co_await storage.read(name, 0, tiering::kObjectHeaderBytes));
    if (bytes.size() < tiering::kObjectHeaderBytes)
        co_return damaged(name, bytes.size(), "the file ends inside the header");
    const auto header = tiering::decode_object_header(bytes.view());
    if (!header) co_return Error{header.error()}.while_doing("object " + name.to_string());
    if (header->name != name)
        co_return damaged(name, 0, "its header says that it is object " + header->name.to_string());
    object.kind = header->kind;
    if (object.kind == tiering::ObjectKind::kData) {
        MR_CO_TRY(object.footer, co_await tiering::read_footer(storage, name));
    }
    co_return std::move(object);
}

Task<Result<CheckedObject>> check_object(storage::ObjectStorage& storage, storage::ObjectName name,
                                         CheckOptions options) {
    MR_CO_TRY(const std::uint64_t bytes, co_await storage.size(name));
    PieceReader reader{storage, name, bytes, options};
    if (bytes > 0) MR_CO_TRY_VOID(co_await reader.advance(0));
    Result<CheckedObject> checked = co_await check_pieces(reader, name, options.expands);
    if (!options.copy || (!checked && !checked.error().is(ErrorCode::kCorrupt))) co_return checked;
    while (reader.end() < bytes) MR_CO_TRY_VOID(co_await reader.advance(reader.end()));
    co_return checked;
}

Task<Result<std::optional<container::Snapshot>>> read_snapshot(storage::ObjectStorage& storage,
                                                               storage::ObjectName name) {
    MR_CO_TRY(const CheckedObject object, co_await inspect_object(storage, name));
    if (object.kind != tiering::ObjectKind::kSnapshot) co_return std::optional<container::Snapshot>{};
    MR_CO_TRY(container::Snapshot snapshot, co_await check_snapshot(storage, name, object.bytes));
    co_return std::optional{std::move(snapshot)};
}

}  // namespace millrace::inspect
