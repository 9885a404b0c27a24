// SPDX-License-Identifier: Apache-2.0
//
// Field numbers of LedgerMetadataFormat in BookKeeper's DataFormats.proto.
#include "segmentstore/log/bookie_protocol/ledger_metadata.h"

#include <limits>
#include <utility>

#include "segmentstore/log/bookie_protocol/fields.h"

namespace millrace::bookkeeper {
namespace {

constexpr std::string_view kFormatPrefix = "BookieMetadataFormatVersion\t";
constexpr std::string_view kFormatVersion = "3\n";

constexpr std::uint32_t kWriteQuorum = 1, kEnsembleSize = 2, kLength = 3, kLastEntry = 4, kState = 5, kSegment = 6,
                        kDigest = 7, kPassword = 8, kAckQuorum = 9, kCreated = 10, kCustom = 11, kToken = 12;
constexpr std::uint32_t kSegmentMember = 1, kSegmentFirst = 2;
constexpr std::uint32_t kCustomKey = 1, kCustomValue = 2;

std::uint32_t small_number(FieldReader& in, bool& wrong) {
    const std::int64_t number = in.number();
    wrong = wrong || number < 0 || number > std::numeric_limits<std::int32_t>::max();
    return static_cast<std::uint32_t>(number);
}

LedgerMetadata::Ensemble read_ensemble(ByteView bytes, bool& wrong) {
    LedgerMetadata::Ensemble ensemble;
    FieldReader in{bytes};
    while (in.next()) {
        if (in.field() == kSegmentMember) ensemble.members.emplace_back(in.text());
        if (in.field() == kSegmentFirst) ensemble.first = EntryId{in.number()};
    }
    wrong = wrong || in.failed() || ensemble.members.empty() || ensemble.first < EntryId{0};
    return ensemble;
}

void read_custom(ByteView bytes, LedgerMetadata& metadata, bool& wrong) {
    std::string key, value;
    FieldReader in{bytes};
    while (in.next()) {
        if (in.field() == kCustomKey) key = in.text();
        if (in.field() == kCustomValue) value = in.text();
    }
    wrong = wrong || in.failed();
    metadata.custom.insert_or_assign(std::move(key), std::move(value));
}

}  // namespace

std::string encode_metadata(const LedgerMetadata& metadata) {
    ByteBuffer message;
    FieldWriter out{message};
    out.number(kWriteQuorum, metadata.write_quorum);
    out.number(kEnsembleSize, metadata.ensemble_size);
    out.number(kLength, static_cast<std::int64_t>(metadata.length));
    out.number(kLastEntry, metadata.last.number());
    out.number(kState, static_cast<std::int64_t>(metadata.state));
    for (const auto& ensemble : metadata.ensembles) {
        ByteBuffer segment;
        FieldWriter fields{segment};
        for (const BookieId& member : ensemble.members) fields.text(kSegmentMember, member);
        fields.number(kSegmentFirst, ensemble.first.number());
        out.bytes(kSegment, segment);
    }
    out.number(kDigest, static_cast<std::int64_t>(metadata.digest));
    out.text(kPassword, metadata.password);
    out.number(kAckQuorum, metadata.ack_quorum);
    if (metadata.created_ms != 0) out.number(kCreated, metadata.created_ms);
    for (const auto& [key, value] : metadata.custom) {
        ByteBuffer pair;
        FieldWriter fields{pair};
        fields.text(kCustomKey, key);
        fields.text(kCustomValue, value);
        out.bytes(kCustom, pair);
    }
    if (metadata.creation_token != 0) out.number(kToken, metadata.creation_token);

    ByteBuffer value;
    value.append(as_bytes(kFormatPrefix));
    value.append(as_bytes(kFormatVersion));
    FieldWriter{value}.varint(message.size());
    value.append(message);
    return std::string{as_text(value)};
}

Result<LedgerMetadata> decode_metadata(std::string_view value) {
    if (!value.starts_with(kFormatPrefix)) return Error{ErrorCode::kCorrupt, "not the metadata of a ledger"};
    value.remove_prefix(kFormatPrefix.size());
    if (!value.starts_with(kFormatVersion)) {
        const std::string_view version = value.substr(0, value.find('\n')).substr(0, 20);
        return Error{ErrorCode::kUnsupported, "a ledger's metadata have version " + std::string{version} + ", not 3"};
    }
    value.remove_prefix(kFormatVersion.size());
    const Error damaged{ErrorCode::kCorrupt, "the metadata of a ledger are damaged"};
    ByteView rest = as_bytes(value);
    bool wrong = false;
    const std::uint64_t size = FieldReader::take_varint(rest, wrong);
    if (wrong || size != rest.size()) return damaged;

    LedgerMetadata metadata;
    FieldReader in{rest};
    while (in.next()) {
        switch (in.field()) {
            case kWriteQuorum:
                metadata.write_quorum = small_number(in, wrong);
                break;
            case kEnsembleSize:
                metadata.ensemble_size = small_number(in, wrong);
                break;
            case kLength:
                metadata.length = static_cast<std::uint64_t>(in.number());
                break;
            case kLastEntry:
                metadata.last = EntryId{in.number()};
                break;
            case kState:
                metadata.state = static_cast<LedgerState>(small_number(in, wrong));
                break;
            case kSegment:
                metadata.ensembles.push_back(read_ensemble(in.bytes(), wrong));
                break;
            case kDigest:
                metadata.digest = static_cast<DigestType>(small_number(in, wrong));
                break;
            case kPassword:
                metadata.password = in.text();
                break;
            case kAckQuorum:
                metadata.ack_quorum = small_number(in, wrong);
                break;
            case kCreated:
                metadata.created_ms = in.number();
                break;
            case kCustom:
                read_custom(in.bytes(), metadata, wrong);
                break;
            case kToken:
                metadata.creation_token = in.number();
                break;
            default:
                break;
        }
    }
    if (metadata.ack_quorum == 0) metadata.ack_quorum = metadata.write_quorum;
    const bool known_state = metadata.state >= LedgerState::kOpen && metadata.state <= LedgerState::kClosed;
    if (in.failed() || wrong || metadata.write_quorum == 0 || !known_state) return damaged;
    return metadata;
}

}  // namespace millrace::bookkeeper
