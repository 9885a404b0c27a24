// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/row_reader.h"

#include <algorithm>

#include "segmentstore/tiering/index_rebuilder.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::recovery {

namespace {

// Each read of logged bytes goes through the log from its beginning, so it takes many.
constexpr std::int64_t kLoggedReadBytes = std::int64_t{64} << 20;

Task<Result<Bytes>> read_row(const RowSource& source, const container::SnapshotSegment& row, std::int64_t position) {
    const auto extent = std::ranges::upper_bound(row.extents, position, {}, &container::TieredExtent::end);
    if (extent == row.extents.end() || extent->offset > position || extent->is_page()) co_return Bytes{};
    const std::int64_t skipped = position - extent->offset;
    if (is_logged(*extent)) {
        if (source.log == nullptr) co_return Bytes{};
        co_return co_await source.log->read_appended(extent->object.sequence,
                                                     static_cast<std::int64_t>(extent->position) + skipped,
                                                     std::min(extent->end() - position, kLoggedReadBytes));
    }
    const Result<Bytes> bytes = co_await tiering::read_extent(source.storage, source.id, *extent);
    if (!bytes && tiering::is_loss(bytes.error()) && source.missing.contains(extent->object)) co_return Bytes{};
    if (!bytes && bytes.error().is(ErrorCode::kCorrupt))
        co_return Error{ErrorCode::kCorrupt, bytes.error().detail() + ". Run the command again with --verify"};
    if (!bytes) co_return bytes.error();
    co_return bytes->slice(static_cast<std::size_t>(skipped));
}

}  // namespace

container::ReadStored RowSource::reader_of(const container::SnapshotSegment& row) const {
    return [this, &row](container::StoredPosition at) { return read_row(*this, row, at.number()); };
}

}  // namespace millrace::recovery
