// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/past_run.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/crc32c.h"

namespace millrace::container {

namespace {

// With this many attributes in an average bucket, one bucket in 6,000 overflows.
constexpr std::uint64_t kBucketAttributes = 128;
constexpr std::uint64_t kPastBytesMax = std::uint64_t{1} << 32;

// The position is part of the checksum, so a block from another place fails it.
std::uint32_t past_block_checksum(ByteView rest, std::uint64_t position) {
    return crc32c(rest, static_cast<std::uint32_t>(position));
}

}  // namespace

std::pair<std::uint32_t, AttributeId> past_order(const AttributeId& id) { return {crc32c(id.bytes), id}; }

std::uint64_t PastRun::first_block(const AttributeId& id) const {
    return (std::uint64_t{crc32c(id.bytes)} * buckets) >> 32;
}

bool PastRun::is_plausible(std::int64_t segment_length) const {
    return buckets > 0 && position < kPastBytesMax && block_bytes < kPastBytesMax &&
           attributes <= block_bytes / kPastAttributeBytes && last_second >= 0 && times_end >= 0 &&
           times_end <= segment_length;
}

PastBlockEncoder::PastBlockEncoder(PastRun& run, std::uint64_t attributes_max) : run_{run} {
    const std::uint64_t buckets = attributes_max <= kPastBlockAttributes ? 1 : attributes_max / kBucketAttributes + 1;
    run_.buckets = static_cast<std::uint32_t>(buckets);
}

void PastBlockEncoder::add(const PastAttribute& attribute, ByteBuffer& out) {
    const std::uint64_t first = run_.first_block(attribute.first);
    while (run_.blocks() < first || open_.size() == kPastBlockAttributes) close_block(kPastBlockBytes, out);
    open_.push_back(attribute);
    ++run_.attributes;
}

void PastBlockEncoder::finish(ByteBuffer& out) {
    if (!open_.empty()) close_block(8 + open_.size() * kPastAttributeBytes, out);
}

void PastBlockEncoder::close_block(std::size_t bytes, ByteBuffer& out) {
    static constexpr std::byte kZeros[kPastBlockBytes]{};
    const std::size_t begin = out.size();
    LittleEndianWriter writer{out};
    writer.u32(0);
    writer.u32(static_cast<std::uint32_t>(open_.size()));
    for (const auto& [id, value] : open_) {
        writer.bytes(id.bytes);
        writer.i64(value);
    }
    writer.bytes(ByteView{kZeros}.first(begin + bytes - out.size()));
    writer.patch_u32(begin, past_block_checksum(out.view().subspan(begin + 4), run_.position + run_.block_bytes));
    run_.block_bytes += bytes;
    open_.clear();
}

Result<std::vector<PastAttribute>> decode_past_block(ByteView bytes, std::uint64_t position) {
    LittleEndianReader in{bytes};
    const std::uint32_t crc = in.u32();
    const std::uint32_t count = in.u32();
    if (in.failed() || crc != past_block_checksum(bytes.subspan(4), position) ||
        count > in.remaining() / kPastAttributeBytes) {
        return Error{ErrorCode::kCorrupt,
                     "the block of past writers at position " + std::to_string(position) + " fails its checksum"};
    }
    std::vector<PastAttribute> attributes(count);
    for (auto& [id, value] : attributes) {
        std::ranges::copy(in.bytes(id.bytes.size()), id.bytes.begin());
        value = in.i64();
    }
    return attributes;
}

}  // namespace millrace::container
