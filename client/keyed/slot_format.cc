// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/slot_format.h"

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "proto/controller/bookmark_calls.h"

namespace millrace::client::keyed {

namespace {

constexpr std::uint8_t kStagedVersion = 2;
constexpr std::size_t kStagedChecksumBytes = 4;

}  // namespace

std::string slot_key(std::string_view range_id, std::uint16_t partition, std::uint32_t index, std::size_t key_bytes) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kSlotPrefix));
    out.bytes(as_bytes(range_id));
    out.u16(partition);
    out.u32(index);
    std::string key{as_text(bytes.view())};
    key.resize(key_bytes);
    return key;
}

std::string_view range_of_slot(std::string_view key) { return key.substr(kSlotPrefix.size(), proto::kRangeIdBytes); }

OldSlotOwner old_slot_owner(std::string_view key) {
    LittleEndianReader in{as_bytes(key.substr(kOldSlotPrefix.size()))};
    return {in.u64(), in.i64()};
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
    out.u64(batch.commit);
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
    const std::uint8_t version = in.u8();
    if (version == 0 || version > kStagedVersion) {
        return Error{ErrorCode::kUnsupported, "a row with staged states has version " + std::to_string(version) +
                                                  kProgramReads + std::to_string(kStagedVersion)};
    }
    const std::uint8_t kind = in.u8();
    StagedBatch batch{.removes = kind == 1};
    if (version == 1)
        batch.last_event = {SegmentId{in.i64()}, in.i64()};
    else
        batch.commit = in.u64();
    while (in.remaining() > 0 && !in.failed()) {
        const std::string_view key = as_text(in.bytes(in.u16()));
        batch.rows.push_back({key, as_text(in.bytes(in.u32()))});
    }
    if (in.failed() || kind > 1) return damaged;
    return batch;
}

}  // namespace millrace::client::keyed
