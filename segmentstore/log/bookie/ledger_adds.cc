// SPDX-License-Identifier: Apache-2.0
//
// The adds of a LedgerStore. An add goes into the journal's queue with plain calls, and one coroutine answers all adds
// of a commit. Only an add that must wait for its ledger gets a coroutine of its own.
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/crc32c_pieces.h"
#include "segmentstore/log/bookie/ledger_store.h"
#include "segmentstore/log/journal/journal_impl.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::bookie {

namespace {

std::size_t total_bytes(const std::vector<Bytes>& pieces) {
    std::size_t bytes = 0;
    for (const Bytes& piece : pieces) bytes += piece.size();
    return bytes;
}

// The journal's checksum covers the same bytes as the entry's digest, and the digest itself. A CRC is linear, so one
// follows from the other, and the journal's loop need not read a large payload.
std::uint32_t checksum_of_entry(const std::vector<Bytes>& encoded) {
    constexpr std::size_t kWorthDeriving = 2048;
    constexpr std::size_t kDigestAt = bookkeeper::kEntryHeaderBytes - sizeof(std::uint32_t);
    const std::size_t payload = total_bytes(encoded) - bookkeeper::kEntryHeaderBytes;
    if (payload < kWorthDeriving) return crc32c_of_pieces(encoded);
    const ByteView header = encoded.front().view().first(bookkeeper::kEntryHeaderBytes);
    return crc32c_combine(crc32c(header) ^ crc32c(header.first(kDigestAt)),
                          BigEndianReader{header.subspan(kDigestAt)}.u32(), static_cast<std::uint32_t>(payload));
}

std::optional<ledger::LedgerHeader> header_in(const std::vector<Bytes>& encoded) {
    if (total_bytes(encoded) != bookkeeper::kEntryHeaderBytes + ledger::LedgerHeader::kBytes) return std::nullopt;
    ByteBuffer whole;
    for (const Bytes& piece : encoded) whole.append(piece);
    auto header = ledger::decode_header(whole.view().subspan(bookkeeper::kEntryHeaderBytes));
    if (!header) return std::nullopt;
    return std::move(*header);
}

}  // namespace

void LedgerStore::add(LedgerId id, EntryId entry, std::vector<Bytes> encoded, Add kind, Added done) {
    const auto answer = [&](Status status) {
        post(runtime_.executor, [done = std::move(done), status]() mutable { done(status); });
    };
    const std::size_t bytes = total_bytes(encoded);
    const auto name = encoded.empty() ? std::nullopt : name_of_entry(encoded.front());
    if (!name || name->ledger != id || name->id != entry || id.number() < 0 || entry.number() < 0)
        return answer(refuse(Status::kBadRequest, id, "the ids of the request are negative or not those of its entry"));
    if (bytes > journal_->entry_bytes_max()) {
        return answer(refuse(Status::kBadRequest, id,
                             "an entry of " + std::to_string(bytes) + " bytes: the limit is " +
                                 std::to_string(journal_->entry_bytes_max())));
    }
    const auto header = entry == ledger::kHeaderEntry ? header_in(encoded) : std::nullopt;
    // If two names lead to this bookie, its one copy must not count as two.
    if (header && header->member != options_.id && kind != Add::kRecovery)
        return answer(
            refuse(Status::kUnauthorized, id, "the header is for bookie " + header->member + ", not " + options_.id));
    LedgerPtr ledger = find(id);
    if (ledger && (ledger->removing || ledger->adding.contains(entry))) {
        auto try_again = [this, id, entry, encoded = std::move(encoded), kind, done = std::move(done),
                          ledger]() mutable -> Task<void> {
            // A ledger that is gone sends no more signals, although `removing` stays set.
            while (find(id) == ledger && (ledger->removing || ledger->adding.contains(entry)))
                co_await ledger->changed.wait();
            add(id, entry, std::move(encoded), kind, std::move(done));
        };
        return upkeep_.spawn(runtime_.executor, std::move(try_again));
    }
    if (const Status admitted = admit(ledger.get(), entry, kind); admitted != Status::kOk) return answer(admitted);
    if (ledger && !ledger->unreadable.contains(entry)) {
        if (const Place* place = ledger->place_of(entry)) return answer(compare(*ledger, *place, encoded, kind));
    }
    // An owner frees space by moving to a new ledger and removing the old one, so a full bookie still takes headers.
    const bool urgent = kind != Add::kOrdinary || (entry < ledger::kFirstEntry && bytes <= log::kBlockBytes);
    if (!urgent && is_full()) {
        metrics_.refused_adds.add();
        return answer(Status::kReadOnly);
    }
    Result<LedgerPtr> found = find_or_create(id, kind != Add::kRecovery);
    if (!found) return answer(refuse(Status::kReadOnly, id, found.error().detail()));
    ledger = std::move(*found);
    if (header && !ledger->state.owner) {
        ledger->state.owner = {header->cluster, header->log, header->epoch};
        ++changes_;
    }

    ledger->adding.emplace(entry, Adding{++last_ticket_, ledger->lane->entries.next().number()});
    Write write{ledger, *name, std::move(done)};
    const bool uses_reserve = urgent && reserve_takes(bytes);
    if (ledger->stored == ledger->state) return write_entry(std::move(write), std::move(encoded), uses_reserve);
    upkeep_.spawn(runtime_.executor,
                  [this, write = std::move(write), encoded = std::move(encoded), uses_reserve]() mutable -> Task<void> {
                      const Result<void> stored = co_await store_state(write.ledger);
                      stored ? write_entry(std::move(write), std::move(encoded), uses_reserve)
                             : finish(std::move(write), stored.error());
                  });
}

Status LedgerStore::admit(Ledger* ledger, EntryId entry, Add kind) const {
    if (!failure_.empty()) return Status::kIo;
    if (kind == Add::kRecovery) return Status::kOk;
    if (ledger != nullptr && ledger->state.fenced) return Status::kFenced;
    if (ledger != nullptr && is_unsure(*ledger)) return Status::kIo;
    if (read_only_) return Status::kReadOnly;
    // Without the header, the ledger may have been fenced and removed, or the disk replaced.
    const bool begun = ledger != nullptr && (ledger->place_of(ledger::kHeaderEntry) != nullptr ||
                                             ledger->adding.contains(ledger::kHeaderEntry));
    if (begun || entry == ledger::kHeaderEntry) return Status::kOk;
    // Entry 1 follows the header at once, so the header may just have been refused. That is no fence.
    return entry == ledger::kMarkEntry ? Status::kIo : Status::kFenced;
}

// Answers an add of an entry that is already durable. The first version stays.
Status LedgerStore::compare(Ledger& ledger, const Place& place, const std::vector<Bytes>& encoded, Add kind) const {
    // BookKeeper's recovery writes the same payload with another header.
    if (kind == Add::kRecovery) return Status::kOk;
    const log::EntryLocation& held = ledger.lane->entries.at(log::Index{place.index});
    if (held.bytes == total_bytes(encoded) && held.crc == checksum_of_entry(encoded)) return Status::kOk;
    return refuse(Status::kBadRequest, ledger.state.id, "entry " + to_string(place.id) + " exists with other bytes");
}

void LedgerStore::write_entry(Write write, std::vector<Bytes> encoded, bool urgent) {
    const std::uint32_t crc = checksum_of_entry(encoded);
    Result<log::PendingPtr> pending = journal_->append(*write.ledger->lane, std::move(encoded), urgent, crc);
    if (!pending) {
        return post(runtime_.executor, [this, write = std::move(write), error = pending.error()]() mutable {
            finish(std::move(write), error);
        });
    }
    write.pending = std::move(*pending);
    writes_.push_back(std::move(write));
    write_queued_.notify_all();
}

// The journal completes or refuses entries in the order of its queue.
Task<void> LedgerStore::finish_writes() {
    while (!stopping_) {
        if (writes_.empty()) {
            co_await write_queued_.wait();
            continue;
        }
        Write write = std::move(writes_.front());
        writes_.pop_front();
        const Result<log::Index> index = co_await write.pending->done.wait();
        finish(std::move(write), index);
    }
}

void LedgerStore::finish(Write write, const Result<log::Index>& index) {
    Ledger& ledger = *write.ledger;
    ledger.adding.erase(write.name.id);
    ledger.changed.notify_all();
    if (!index && !index.error().is(ErrorCode::kNoSpace))
        return write.done(refuse(Status::kIo, ledger.state.id, index.error().detail()));
    if (!index) {
        metrics_.refused_adds.add();
        return write.done(Status::kReadOnly);
    }
    put(ledger, {write.name.id, index->number()});
    ledger.unreadable.erase(write.name.id);
    ledger.last_confirmed = std::max(ledger.last_confirmed, write.name.last_confirmed);
    write.done(Status::kOk);
}

}  // namespace millrace::bookie
