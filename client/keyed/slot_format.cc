// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/slot_format.h"

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"

namespace millrace::client::keyed {

namespace {

constexpr std::uint8_t kStagedVersion = 1;
constexpr std::size_t kStagedChecksumBytes = 4;

}  // namespace

std::string slot_key(const SlotName& name, std::size_t key_bytes) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kSlotPrefix));
    out.u64(name.generation_tag);
    out.i64(name.stay);
    out.u16(name.partition);
    out.u32(name.index);
    std::string key{as_text(bytes.view())};
    key.resize(key_bytes);
    return key;
}

std::optional<SlotName> parse_slot_key(std::string_view key) {
    if (!key.starts_with(kSlotPrefix) || key.size() < kSlotKeyBytes) return std::nullopt;
    LittleEndianReader in{as_bytes(key.substr(kSlotPrefix.size()))};
    return SlotName{in.u64(), in.i64(), in.u16(), in.u32()};
}

Bytes encode_staged(const StagedBatch& batch) {
    // The rows lie all over the worker's cache.
    for (const StagedBatch::Row& row : batch.rows) {
        __builtin_prefetch(row.key.data());
        __builtin_prefetch(row.value.data());
    }
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kStagedVersion);
    out.u8(batch.removes ? 1 : 0);
    out.i64(batch.last_event.segment.value);
    out.i64(batch.last_event.offset);
    for (const StagedBatch::Row& row : batch.rows) {
        out.u16(static_cast<std::uint16_t>(row.key.size()));
        out.bytes(as_bytes(row.key));
        out.u32(static_cast<std::uint32_t>(row.value.size()));
        out.bytes(as_bytes(row.value));
    }
    out.u32(crc32c(bytes.view()));
    return Bytes{std::move(bytes)};
}

Result<StagedBatch> decode_staged(ByteView bytes) {
    const Error damaged{ErrorCode::kCorrupt, "a row with staged states is damaged"};
    if (bytes.size() <= kStagedChecksumBytes) return damaged;
    const ByteView body = bytes.first(bytes.size() - kStagedChecksumBytes);
    if (LittleEndianReader{bytes.subspan(body.size())}.u32() != crc32c(body)) return damaged;
    LittleEndianReader in{body};
    if (const std::uint8_t version = in.u8(); version != kStagedVersion) {
        return Error{ErrorCode::kUnsupported, "a row with staged states has version " + std::to_string(version) +
                                                  kProgramReads + std::to_string(kStagedVersion)};
    }
    const std::uint8_t kind = in.u8();
    StagedBatch batch{{SegmentId{in.i64()}, in.i64()}, kind == 1};
    while (in.remaining() > 0 && !in.failed()) {
        const std::string_view key = as_text(in.bytes(in.u16()));
        batch.rows.push_back({key, as_text(in.bytes(in.u32()))});
    }
    if (in.failed() || kind > 1) return damaged;
    return batch;
}

}  // namespace millrace::client::keyed
