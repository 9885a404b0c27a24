// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/object_writer.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/crc32c_pieces.h"
#include "segmentstore/state/frames.h"
#include "segmentstore/tiering/extent_codec.h"

namespace millrace::tiering {

namespace {

Error object_damaged(storage::ObjectName object, std::uint64_t position, std::string what) {
    return {ErrorCode::kCorrupt, "object " + object.to_string() + " is damaged at position " +
                                     std::to_string(position) + ": " + std::move(what)};
}

}  // namespace

Task<Result<std::unique_ptr<DataObjectWriter>>> DataObjectWriter::create(storage::ObjectStorage& storage,
                                                                         storage::ObjectName name,
                                                                         storage::Claim claim) {
    MR_CO_TRY(auto writer, co_await storage.create(name, claim));
    std::vector<Bytes> header{Bytes{encode_object_header({ObjectKind::kData, name})}};
    MR_CO_TRY_VOID(co_await writer->append(std::move(header)));
    co_return std::unique_ptr<DataObjectWriter>{new DataObjectWriter{std::move(writer)}};
}

Task<Result<void>> DataObjectWriter::add(std::uint64_t segment, std::string name, std::int64_t offset,
                                         std::vector<Bytes> pieces) {
    for (const Bytes& piece : pieces) {
        collect(segment, name, offset, piece);
        offset += static_cast<std::int64_t>(piece.size());
    }
    co_return co_await flush();
}

void DataObjectWriter::collect(std::uint64_t segment, std::string_view name, std::int64_t offset, Bytes data,
                               std::optional<std::uint32_t> crc) {
    if (footer_.segments.empty() || footer_.segments.back().segment != segment)
        footer_.segments.push_back({segment, std::string{name}});
    // A checksum cannot be split, so its bytes must stay in one extent.
    if (data.size() > kMaxExtentBytes) crc.reset();
    const std::size_t room_needed = crc ? data.size() : 1;
    std::vector<StoredExtent>& extents = footer_.extents;
    for (ByteView rest = data.view(); !rest.empty();) {
        // Contiguous bytes extend the last extent, up to its size limit.
        const bool follows = !extents.empty() && extents.back().segment == segment &&
                             extents.back().offset + extents.back().length == offset &&
                             extents.back().length + room_needed <= kMaxExtentBytes;
        if (!follows) extents.push_back({segment, offset, size(), 0, 0});
        StoredExtent& extent = extents.back();
        const auto take = static_cast<std::uint32_t>(std::min(rest.size(), kMaxExtentBytes - extent.length));
        extent.crc = crc ? crc32c_combine(extent.crc, *crc, take) : crc32c(rest.first(take), extent.crc);
        extent.length += take;
        offset += take;
        pending_bytes_ += take;
        collected_bytes_ += take;
        collected_.push_back(data.slice(data.size() - rest.size(), take));
        rest = rest.subspan(take);
    }
}

Task<Result<void>> DataObjectWriter::flush() {
    collected_bytes_ = 0;
    if (is_compressing()) return write_compressed(std::max<std::size_t>(footer_.extents.size(), 1) - 1);
    pending_bytes_ = 0;
    return writer_->append(std::exchange(collected_, {}));
}

Task<Result<void>> DataObjectWriter::write_compressed(std::size_t end) {
    if (end <= first_pending_) co_return ok();
    auto [stored, pieces] =
        co_await offload_->run(pending_bytes_, [this, end, at = writer_->size()] { return compress(end, at); });
    collected_.erase(collected_.begin(), collected_.begin() + static_cast<std::ptrdiff_t>(pieces));
    for (; first_pending_ < end; ++first_pending_) pending_bytes_ -= footer_.extents[first_pending_].length;
    co_return co_await writer_->append(std::move(stored));
}

std::pair<std::vector<Bytes>, std::size_t> DataObjectWriter::compress(std::size_t end, std::uint64_t position) {
    std::vector<Bytes> stored;
    std::span<const Bytes> rest = collected_;
    for (std::size_t i = first_pending_; i < end; ++i) {
        StoredExtent& extent = footer_.extents[i];
        std::size_t count = 0;
        for (std::size_t bytes = 0; bytes < extent.length;) bytes += rest[count++].size();
        const std::span<const Bytes> own = rest.first(count);
        Bytes packed = compress_extent(own, overhang_of(i, rest));
        extent.packed = static_cast<std::uint32_t>(packed.size());
        extent.position = std::exchange(position, position + extent.stored_length());
        if (packed.empty())
            stored.insert(stored.end(), own.begin(), own.end());
        else
            stored.push_back(std::move(packed));
        rest = rest.subspan(count);
    }
    if (end < footer_.extents.size()) footer_.extents[end].position = position;
    return {std::move(stored), collected_.size() - rest.size()};
}

// `bytes` lie at `offset`. The walk stops at the first event that begins at `limit` or later.
void DataObjectWriter::EventWalk::follow(std::int64_t offset, ByteView bytes, std::int64_t limit) {
    constexpr std::size_t kPrefix = container::kFramePrefixBytes;
    while (next < limit && next + std::ssize(prefix) < offset + std::ssize(bytes)) {
        const ByteView more = bytes.subspan(static_cast<std::size_t>(next + std::ssize(prefix) - offset));
        prefix.append(more.first(std::min(more.size(), kPrefix - prefix.size())));
        if (prefix.size() < kPrefix) return;
        next += std::int64_t{kPrefix} + BigEndianReader{prefix.view().subspan(4)}.u32();
        prefix.clear();
    }
}

// A segment's bytes in an object begin with an event. `pieces` are those of the extent, and of all later ones.
std::optional<std::uint32_t> DataObjectWriter::overhang_of(std::size_t number, std::span<const Bytes> pieces) {
    const StoredExtent& extent = footer_.extents[number];
    if (walk_.segment != extent.segment || walk_.end != extent.offset) walk_ = {extent.segment, 0, extent.offset};
    walk_.end = extent.offset + extent.length;
    // The prefix of the last event may end in the next extent.
    std::int64_t readable = walk_.end;
    if (number + 1 < footer_.extents.size()) {
        const StoredExtent& later = footer_.extents[number + 1];
        if (later.segment == extent.segment && later.offset == walk_.end) readable += later.length;
    }
    for (std::int64_t at = extent.offset; at < readable && walk_.next < walk_.end; pieces = pieces.subspan(1)) {
        walk_.follow(at, pieces.front().view(), walk_.end);
        at += std::ssize(pieces.front().view());
    }
    const std::int64_t overhang = walk_.next - walk_.end;
    return overhang >= 0 && overhang <= INT32_MAX ? std::optional{static_cast<std::uint32_t>(overhang)} : std::nullopt;
}

Task<Result<void>> DataObjectWriter::hand_over() {
    MR_CO_TRY_VOID(co_await flush());
    co_return co_await writer_->hand_over();
}

Task<Result<ObjectFooter>> DataObjectWriter::finish() {
    MR_CO_TRY_VOID(co_await (is_compressing() ? write_compressed(footer_.extents.size()) : flush()));
    if (std::vector<StoredSegment>& named = footer_.segments;
        !std::ranges::is_sorted(named, {}, &StoredSegment::segment)) {
        std::ranges::sort(named, {}, &StoredSegment::segment);
        named.erase(std::ranges::unique(named, {}, &StoredSegment::segment).begin(), named.end());
    }
    std::vector<Bytes> end{Bytes{encode_object_end(footer_, writer_->size())}};
    MR_CO_TRY_VOID(co_await writer_->append(std::move(end)));
    MR_CO_TRY_VOID(co_await writer_->finish());
    co_return std::move(footer_);
}

Task<Bytes> expand_on(Offload* offload, container::TieredExtent extent, Bytes stored) {
    const auto expand = [&] { return expand_extent(extent, stored); };
    if (offload == nullptr || !extent.is_compressed()) co_return expand();
    co_return co_await offload->run(extent.length, expand);
}

Task<Result<Bytes>> read_extent(storage::ObjectStorage& storage, ContainerId container, container::TieredExtent extent,
                                Offload* offload) {
    const storage::ObjectName object{container, extent.object.epoch, extent.object.sequence};
    MR_CO_TRY(Bytes stored, co_await storage.read(object, extent.position, extent.stored_length()));
    if (stored.size() != extent.stored_length())
        co_return object_damaged(object, extent.position, "it ends inside an extent");
    Bytes bytes = co_await expand_on(offload, extent, std::move(stored));
    if (bytes.empty()) co_return object_damaged(object, extent.position, "an extent fails its checksum");
    co_return bytes;
}

Task<Result<ObjectFooter>> read_footer(storage::ObjectStorage& storage, storage::ObjectName object) {
    MR_CO_TRY(const Bytes head, co_await storage.read(object, 0, kObjectHeaderBytes));
    const auto header = decode_object_header(head.view());
    if (!header) co_return Error{header.error()}.while_doing("object " + object.to_string());
    if (header->name != object) co_return object_damaged(object, 0, "it is object " + header->name.to_string());
    MR_CO_TRY(const std::uint64_t size, co_await storage.size(object));
    if (size < kObjectHeaderBytes + kObjectTrailerBytes) co_return object_damaged(object, size, "it ends here");
    MR_CO_TRY(const Bytes tail, co_await storage.read(object, size - kObjectTrailerBytes, kObjectTrailerBytes));
    const auto trailer = decode_object_trailer(tail.view());
    if (!trailer) co_return Error{trailer.error()}.while_doing("object " + object.to_string());
    if (trailer->footer_begin + trailer->footer_bytes + kObjectTrailerBytes != size) {
        co_return object_damaged(object, size - kObjectTrailerBytes, "its trailer does not match its size");
    }
    MR_CO_TRY(const Bytes listed, co_await storage.read(object, trailer->footer_begin, trailer->footer_bytes));
    Result<ObjectFooter> footer = decode_object_footer(listed.view(), *trailer);
    if (!footer) co_return std::move(footer).error().while_doing("object " + object.to_string());
    co_return footer;
}

}  // namespace millrace::tiering
