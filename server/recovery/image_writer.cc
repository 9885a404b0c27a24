// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/image_writer.h"

#include <iterator>

#include "segmentstore/tiering/object_writer.h"

namespace millrace::recovery {

namespace {

// The size of a full window.
constexpr std::size_t kImageObjectBytes = 64 * 1024 * 1024;

}  // namespace

void ImageWriter::add(container::SnapshotSegment& row, std::int64_t offset, ByteView bytes) {
    Held& held = held_[row.key.number()];
    held.row = &row;
    const auto after = held.runs.upper_bound(offset);
    const bool continues =
        after != held.runs.begin() && std::prev(after)->first + std::ssize(std::prev(after)->second) == offset;
    (continues ? std::prev(after)->second : held.runs[offset]).append(bytes);
    held_bytes_ += bytes.size();
}

Task<Result<void>> ImageWriter::shorten_last_extent(container::SnapshotSegment& row) {
    if (row.extents.empty() || row.extents.back().end() <= row.length) co_return ok();
    const container::TieredExtent last = row.extents.back();
    row.extents.pop_back();
    const Result<Bytes> bytes = co_await tiering::read_extent(storage_, next_.container, last);
    if (!bytes && bytes.error().is(ErrorCode::kCorrupt)) {
        co_return Error{ErrorCode::kCorrupt, bytes.error().detail() + ". Run the command again with --verify"};
    }
    if (!bytes) co_return bytes.error();
    add(row, last.offset, bytes->view().first(static_cast<std::size_t>(row.length - last.offset)));
    if (is_full()) co_return co_await flush();
    co_return ok();
}

bool ImageWriter::is_full() const { return held_bytes_ >= kImageObjectBytes; }

Task<Result<void>> ImageWriter::flush() {
    if (held_.empty()) co_return ok();
    MR_CO_TRY(const auto object, co_await tiering::DataObjectWriter::create(storage_, next_));
    for (auto& [key, held] : held_) {
        for (auto& [offset, bytes] : held.runs) object->collect(key, held.row->name, offset, Bytes{std::move(bytes)});
    }
    MR_CO_TRY_VOID(co_await object->flush());
    MR_CO_TRY(const tiering::ObjectFooter footer, co_await object->finish());
    for (const tiering::StoredExtent& extent : footer.extents) {
        held_.at(extent.segment).row->extents.push_back(extent.in(id_of(next_)));
    }
    held_.clear();
    held_bytes_ = 0;
    ++next_.sequence;
    co_return ok();
}

}  // namespace millrace::recovery
