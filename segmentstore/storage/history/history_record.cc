// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/history/history_record.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "common/runtime/mutant.h"

namespace millrace::storage {

namespace {

constexpr std::string_view kRecordMagic = "mr-hrecd";
constexpr std::string_view kNoteMagic = "mr-hnote";
constexpr std::uint32_t kHistoryVersion = 1;
constexpr std::size_t kHistoryHeadBytes = 12;

ByteBuffer sealed(std::string_view magic, ByteView body) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(magic));
    out.u32(kHistoryVersion);
    out.bytes(body);
    out.u32(crc32c(bytes.view()));
    return bytes;
}

Result<ByteView> unsealed(std::string_view magic, ByteView bytes) {
    const Error damaged{ErrorCode::kCorrupt, "its checksum does not match its contents"};
    if (bytes.size() < kHistoryHeadBytes + 4) return damaged;
    LittleEndianReader in{bytes};
    const ByteView found = in.bytes(magic.size());
    const std::uint32_t version = in.u32();
    const ByteView body = in.bytes(in.remaining() - 4);
    if (as_text(found) != magic || in.u32() != crc32c(bytes.first(bytes.size() - 4))) return damaged;
    if (version == kHistoryVersion) return body;
    return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "it (version " + std::to_string(version) +
                                              ", this one knows " + std::to_string(kHistoryVersion) + ")"};
}

}  // namespace

bool HistoryRecord::is_foreign(HistoryLink link) const {
    if (link.number <= newest.number && !MR_MUTANT("history.late_link_is_foreign")) return false;
    if (link == newest) return false;
    // A full list may have dropped this link.
    if (planned.size() == kEntriesMax && link.number < planned.front().number) return false;
    if (MR_MUTANT("history.ignores_nonces")) return link.number > next_number();
    return std::ranges::find(planned, link) == planned.end();
}

ByteBuffer encode_history_record(const HistoryRecord& record) {
    ByteBuffer body;
    LittleEndianWriter out{body};
    for (const std::uint64_t number : {record.sequence, record.newest.number, record.newest.nonce, record.wanted})
        out.u64(number);
    for (const std::size_t count : {record.planned.size(), record.heard.size(), record.members.size()})
        out.u32(static_cast<std::uint32_t>(count));
    for (const HistoryLink& link : record.planned) {
        out.u64(link.number);
        out.u64(link.nonce);
    }
    for (const std::uint64_t question : record.heard) out.u64(question);
    for (const HistoryMember& member : record.members) {
        out.u32(member.node);
        out.u64(member.place);
        out.u32(member.runs ? 1 : 0);
    }
    out.bytes(as_bytes(record.writer));
    return sealed(kRecordMagic, body.view());
}

Result<HistoryRecord> decode_history_record(ByteView bytes) {
    MR_TRY(const ByteView body, unsealed(kRecordMagic, bytes));
    const Error invalid{ErrorCode::kCorrupt, "its fields are invalid"};
    LittleEndianReader in{body};
    HistoryRecord record;
    record.sequence = in.u64();
    record.newest = {in.u64(), in.u64()};
    record.wanted = in.u64();
    const std::uint32_t planned = in.u32();
    const std::uint32_t heard = in.u32();
    const std::uint32_t members = in.u32();
    if (std::max({planned, heard, members}) > HistoryRecord::kEntriesMax) return invalid;
    while (record.planned.size() < planned && !in.failed()) record.planned.push_back({in.u64(), in.u64()});
    while (record.heard.size() < heard && !in.failed()) record.heard.push_back(in.u64());
    while (record.members.size() < members && !in.failed())
        record.members.push_back({in.u32(), in.u64(), in.u32() == 1});
    if (in.failed()) return invalid;
    record.writer = as_text(in.bytes(in.remaining()));
    if (!std::ranges::equal(encode_history_record(record), bytes)) return invalid;
    return record;
}

ByteBuffer encode_history_note(std::string_view text) { return sealed(kNoteMagic, as_bytes(text)); }

Result<std::string> decode_history_note(ByteView bytes) {
    MR_TRY(const ByteView body, unsealed(kNoteMagic, bytes));
    return std::string{as_text(body)};
}

}  // namespace millrace::storage
