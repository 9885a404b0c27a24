// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/log_record_format.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "proto/records/log.pb.h"

namespace millrace::ledger {

namespace {

constexpr std::uint32_t kLayout = 1;
// The checksum's field: its tag, and four bytes, little-endian.
constexpr std::byte kChecksumTag{0x7d};
constexpr std::size_t kChecksumBytes = 5;

void put(records::LogRecord& record, const LedgerRun& run, records::LogRecord::Ledger& ledger) {
    ledger.set_id(static_cast<std::uint64_t>(run.id.number()));
    ledger.set_epoch(run.epoch.number());
    ledger.set_first(run.first.number());
    ledger.set_ack_quorum(run.ack_quorum);
    for (const BookieId& member : run.members) {
        const auto& known = record.bookies();
        const auto place = std::find(known.begin(), known.end(), member) - known.begin();
        if (place == known.size()) record.add_bookies(member);
        ledger.add_members(static_cast<std::uint32_t>(place));
    }
}

// Returns false if the ledger is invalid.
bool take(const records::LogRecord& record, const records::LogRecord::Ledger& ledger, LedgerRun& run) {
    run.id = LedgerId{static_cast<std::int64_t>(ledger.id())};
    run.epoch = OwnerEpoch{ledger.epoch()};
    run.first = log::Index{ledger.first()};
    run.ack_quorum = ledger.ack_quorum();
    for (const std::uint32_t place : ledger.members()) {
        if (place >= static_cast<std::uint32_t>(record.bookies_size())) return false;
        run.members.push_back(record.bookies(static_cast<int>(place)));
    }
    return run.id.number() >= 0 && ledger.id() <= record.highest_ledger() && ledger.epoch() <= record.epoch() &&
           run.ack_quorum > 0 && run.ack_quorum <= run.members.size();
}

}  // namespace

std::string encode_record(ContainerId log, const StoredRecord& stored) {
    const LogRecord& from = stored.record;
    records::LogRecord record;
    record.set_version(kLayout);
    record.set_log(log.number());
    record.set_epoch(from.epoch.number());
    record.set_owner(from.owner);
    record.set_first_needed(from.first_needed.number());
    record.set_anchor(std::string{as_text(from.anchor)});
    for (const LedgerRun& run : from.ledgers) put(record, run, *record.add_ledgers());
    if (from.prepared) put(record, *from.prepared, *record.mutable_prepared());
    if (from.end) record.set_end(from.end->number());
    record.set_highest_ledger(static_cast<std::uint64_t>(stored.highest.number()));
    record.set_lost_tail(from.lost_tail);
    record.set_op_nonce(stored.op_nonce);

    std::string value = record.SerializeAsString();
    ByteBuffer checksum;
    BinaryWriter<std::endian::little> writer{checksum};
    writer.u8(std::to_integer<std::uint8_t>(kChecksumTag));
    writer.u32(crc32c(as_bytes(value)));
    value += as_text(checksum.view());
    return value;
}

Result<StoredRecord> decode_record(ContainerId log, std::string_view value) {
    const auto damaged = [&](const std::string& why) {
        return Error{ErrorCode::kCorrupt, "the record of log " + to_string(log) + " " + why};
    };
    if (value.size() < kChecksumBytes) return damaged("has only " + std::to_string(value.size()) + " bytes");
    const std::string_view covered = value.substr(0, value.size() - kChecksumBytes);
    BinaryReader<std::endian::little> reader{as_bytes(value.substr(covered.size()))};
    if (std::byte{reader.u8()} != kChecksumTag || reader.u32() != crc32c(as_bytes(covered))) {
        return damaged("is damaged: its checksum does not match");
    }
    records::LogRecord record;
    if (!record.ParseFromString(std::string{covered})) return damaged("cannot be read");
    if (record.version() > kLayout) {
        return Error{ErrorCode::kUnsupported, "the record of log " + to_string(log) + " has layout " +
                                                  std::to_string(record.version()) + kVersionKnows +
                                                  std::to_string(kLayout)};
    }
    if (record.log() != log.number()) return damaged("belongs to log " + std::to_string(record.log()));

    StoredRecord stored;
    LogRecord& to = stored.record;
    to.epoch = OwnerEpoch{record.epoch()};
    to.owner = record.owner();
    to.first_needed = log::Index{record.first_needed()};
    to.anchor = Bytes::copy_of(record.anchor());
    for (const auto& ledger : record.ledgers()) {
        LedgerRun run;
        if (!take(record, ledger, run)) return damaged("has a bad ledger " + std::to_string(ledger.id()));
        if (!to.ledgers.empty() && (run.id <= to.ledgers.back().id || run.first < to.ledgers.back().first)) {
            return damaged("has its ledgers out of order");
        }
        to.ledgers.push_back(std::move(run));
    }
    if (record.has_prepared()) {
        LedgerRun run;
        if (!take(record, record.prepared(), run)) return damaged("has a bad prepared ledger");
        to.prepared = std::move(run);
    }
    if (record.end() != 0) to.end = log::Index{record.end()};
    to.lost_tail = record.lost_tail();
    stored.highest = LedgerId{static_cast<std::int64_t>(record.highest_ledger())};
    stored.op_nonce = record.op_nonce();
    return stored;
}

}  // namespace millrace::ledger
