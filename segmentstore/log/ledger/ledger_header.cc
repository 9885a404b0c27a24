// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_header.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/check.h"
#include "common/base/error_reasons.h"

namespace millrace::ledger {

namespace {

constexpr std::uint32_t kHeaderMagic = 0x484C524D;  // "MRLH"
constexpr std::uint16_t kHeaderVersion = 1;
constexpr std::byte kMarkByte{1};

void write_name(LittleEndianWriter& out, const std::string& name, std::size_t bytes_max, ByteBuffer& buffer) {
    MR_CHECK(name.size() <= bytes_max);
    out.u16(static_cast<std::uint16_t>(name.size()));
    out.bytes(as_bytes(name));
    buffer.insert(buffer.end(), bytes_max - name.size(), std::byte{0});
}

Result<std::string> read_name(LittleEndianReader& in, std::size_t bytes_max) {
    const std::size_t size = in.u16();
    const ByteView field = in.bytes(bytes_max);
    if (in.failed() || size > bytes_max ||
        !std::ranges::all_of(field.subspan(size), [](std::byte b) { return b == std::byte{0}; }))
        return Error{ErrorCode::kCorrupt, "a name in a ledger's header is damaged"};
    return std::string{as_text(field.first(size))};
}

}  // namespace

Bytes encode_header(const LedgerHeader& header) {
    ByteBuffer buffer;
    buffer.reserve(LedgerHeader::kBytes);
    LittleEndianWriter out{buffer};
    out.u32(kHeaderMagic);
    out.u16(kHeaderVersion);
    out.u16(static_cast<std::uint16_t>(header.window));
    out.u64(header.epoch.number());
    out.u32(header.log.number());
    out.u32(0);
    write_name(out, header.cluster, LedgerHeader::kClusterBytesMax, buffer);
    write_name(out, header.member, LedgerHeader::kMemberBytesMax, buffer);
    MR_CHECK(buffer.size() == LedgerHeader::kBytes);
    return Bytes{std::move(buffer)};
}

Result<LedgerHeader> decode_header(ByteView payload) {
    LittleEndianReader in{payload};
    if (in.u32() != kHeaderMagic)
        return Error{ErrorCode::kCorrupt, "a ledger does not begin with a header of Millrace"};
    const std::uint16_t version = in.u16();
    if (version > kHeaderVersion)
        return Error{ErrorCode::kUnsupported, "a ledger's header has version " + std::to_string(version) +
                                                  kVersionKnows + std::to_string(kHeaderVersion)};
    if (version == 0 || payload.size() != LedgerHeader::kBytes)
        return Error{ErrorCode::kCorrupt, "a ledger's header is damaged"};
    LedgerHeader header;
    header.window = in.u16();
    header.epoch = OwnerEpoch{in.u64()};
    header.log = ContainerId{in.u32()};
    const bool spare_used = in.u32() != 0;
    MR_TRY(header.cluster, read_name(in, LedgerHeader::kClusterBytesMax));
    MR_TRY(header.member, read_name(in, LedgerHeader::kMemberBytesMax));
    if (in.failed() || in.remaining() != 0 || spare_used || header.window == 0)
        return Error{ErrorCode::kCorrupt, "a ledger's header is damaged"};
    return header;
}

Bytes encode_mark() {
    static const Bytes mark = Bytes::copy_of(ByteView{&kMarkByte, 1});
    return mark;
}

}  // namespace millrace::ledger
