// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie/ledger_state.h"

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::bookie {

namespace {

constexpr std::uint8_t kStateVersion = 1;
constexpr unsigned kFencedBit = 1, kLostEntriesBit = 2, kOwnerBit = 4;

}  // namespace

Bytes encode_state(const LedgerState& state) {
    ByteBuffer buffer;
    LittleEndianWriter out{buffer};
    out.u8(kStateVersion);
    out.u8(static_cast<std::uint8_t>((state.fenced ? kFencedBit : 0) | (state.lost_entries ? kLostEntriesBit : 0) |
                                     (state.owner ? kOwnerBit : 0)));
    out.i64(state.id.number());
    out.u64(state.loss_epoch);
    if (state.owner) {
        MR_CHECK(state.owner->cluster.size() <= ledger::LedgerHeader::kClusterBytesMax);
        out.u32(state.owner->log.number());
        out.u64(state.owner->epoch.number());
        out.u8(static_cast<std::uint8_t>(state.owner->cluster.size()));
        out.bytes(as_bytes(state.owner->cluster));
    }
    return Bytes{std::move(buffer)};
}

Result<LedgerState> decode_state(ByteView bytes) {
    LittleEndianReader in{bytes};
    const std::uint8_t version = in.u8();
    if (version > kStateVersion) {
        return Error{ErrorCode::kUnsupported, "the state of a ledger has version " + std::to_string(version) +
                                                  kProgramReads + std::to_string(kStateVersion)};
    }
    const unsigned flags = in.u8();
    LedgerState state;
    state.fenced = (flags & kFencedBit) != 0;
    state.lost_entries = (flags & kLostEntriesBit) != 0;
    state.id = LedgerId{in.i64()};
    state.loss_epoch = in.u64();
    std::size_t name_bytes = 0;
    if ((flags & kOwnerBit) != 0) {
        LedgerOwner owner;
        owner.log = ContainerId{in.u32()};
        owner.epoch = OwnerEpoch{in.u64()};
        name_bytes = in.u8();
        owner.cluster = as_text(in.bytes(name_bytes));
        state.owner = std::move(owner);
    }
    if (in.failed() || in.remaining() != 0 || version == 0 || flags >= 2 * kOwnerBit || state.id.number() < 0 ||
        name_bytes > ledger::LedgerHeader::kClusterBytesMax) {
        return Error{ErrorCode::kCorrupt, "the state of a ledger is damaged"};
    }
    return state;
}

std::optional<EntryName> name_of_entry(ByteView encoded) {
    if (encoded.size() < bookkeeper::kEntryHeaderBytes) return std::nullopt;
    BigEndianReader in{encoded};
    return EntryName{LedgerId{in.i64()}, EntryId{in.i64()}, EntryId{in.i64()}};
}

}  // namespace millrace::bookie
