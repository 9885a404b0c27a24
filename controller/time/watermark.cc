// SPDX-License-Identifier: Apache-2.0
#include "controller/time/watermark.h"

#include <algorithm>
#include <bit>

#include "common/base/binary.h"

namespace millrace::controller::time {

namespace {

// Java's VersionedSerializer begins each object with: format 0, version 0, one revision, revision 0. A length follows.
constexpr std::uint32_t kObjectHead = 0x00000100;
constexpr std::uint32_t kSegmentObjectBytes = 24;
// Counts up to this value take one byte. Larger ones take two bytes with the top bits 10, which is enough for a
// stream's maximum number of segments.
constexpr std::size_t kOneByteCountMax = 0x7f;
static_assert(stream::kMaxSegments <= 0x3fff);

}  // namespace

ByteBuffer encode(const Watermark& watermark) {
    ByteBuffer bytes;
    BigEndianWriter out{bytes};
    out.u32(kObjectHead);
    out.u32(0);
    out.i64(watermark.lower);
    out.i64(watermark.upper);
    const std::size_t count = watermark.cut.size();
    if (count > kOneByteCountMax) out.u8(static_cast<std::uint8_t>(0x80 | count >> 8));
    out.u8(static_cast<std::uint8_t>(count));
    for (const stream::CutEntry& entry : watermark.cut) {
        out.u32(kObjectHead);
        out.u32(kSegmentObjectBytes);
        out.i64(entry.segment.id.value);
        out.u64(std::bit_cast<std::uint64_t>(entry.segment.range.low));
        out.u64(std::bit_cast<std::uint64_t>(entry.segment.range.high));
        out.i64(entry.offset);
    }
    out.patch_u32(4, static_cast<std::uint32_t>(bytes.size() - 8));
    return bytes;
}

Result<Watermark> decode_watermark(ByteView bytes) {
    BigEndianReader in{bytes};
    if (in.u32() != kObjectHead || in.u32() != bytes.size() - 8) in.fail();
    Watermark watermark;
    watermark.lower = in.i64();
    watermark.upper = in.i64();
    std::size_t count = in.u8();
    if (count > kOneByteCountMax) count = (count & kOneByteCountMax) << 8 | in.u8();
    while (watermark.cut.size() < count && !in.failed()) {
        if (in.u32() != kObjectHead || in.u32() != kSegmentObjectBytes) in.fail();
        stream::CutEntry& entry = watermark.cut.emplace_back();
        entry.segment.id = SegmentId{in.i64()};
        entry.segment.range.low = std::bit_cast<double>(in.u64());
        entry.segment.range.high = std::bit_cast<double>(in.u64());
        entry.offset = in.i64();
    }
    if (in.failed() || in.remaining() > 0) return Error{ErrorCode::kCorrupt, "the event is not a watermark"};
    return watermark;
}

WatermarkBuilder::WatermarkBuilder(const std::optional<Watermark>& last) {
    if (!last) return;
    last_lower_ = last->lower;
    for (const stream::CutEntry& entry : last->cut) add_position(entry.segment.id, entry.offset);
}

void WatermarkBuilder::add_time(std::int64_t time, bool finished) {
    if (!finished) lower_ = std::min(lower_.value_or(time), time);
    upper_ = std::max(upper_.value_or(time), time);
}

void WatermarkBuilder::add_position(SegmentId segment, std::int64_t offset) {
    offsets_[segment] = std::max(offsets_[segment], offset);
}

// A position in a segment that this epoch no longer has lies before the start of its successors.
Watermark WatermarkBuilder::build(const stream::Epoch& epoch) const {
    Watermark watermark{lower_.value_or(*upper_), *upper_, {}};
    for (const stream::Segment& segment : epoch.segments) {
        const auto found = offsets_.find(segment.id);
        watermark.cut.push_back({segment, found == offsets_.end() ? 0 : found->second});
    }
    return watermark;
}

}  // namespace millrace::controller::time
