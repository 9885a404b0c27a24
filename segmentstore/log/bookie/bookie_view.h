// SPDX-License-Identifier: Apache-2.0
//
// A read-only view of the ledgers in the journal of a stopped bookie (docs/formats/bookie.md). It needs no ZooKeeper.
// Thread rule: one executor.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "segmentstore/log/bookie/bookie.h"
#include "segmentstore/log/journal/entry_reader.h"

namespace millrace::bookie {

class BookieView {
public:
    struct Entry {
        EntryId id;
        std::uint64_t summary = 0;
        std::uint32_t lane = 0;
        log::Index index;
    };
    struct Ledger {
        std::optional<LedgerOwner> owner;  // empty if the header is lost
        bool damaged = true;               // the bookie may have confirmed entries that it lacks now
        EntryId last_confirmed = ledger::kNoEntry;
        std::vector<Entry> entries;  // the intact entries of the log, in the order of arrival; ids may repeat
    };
    // Computes Entry::summary from a payload, which saves a caller from reading all entries again.
    using Summarize = std::function<std::uint64_t(ByteView payload)>;

    // Reads the whole journal, and skips damage as a start does. Errors: as Bookie::open().
    static Task<Result<std::unique_ptr<BookieView>>> open(Runtime runtime, std::string directory, Summarize summarize);

    const std::map<LedgerId, Ledger>& ledgers() const { return ledgers_; }
    // Returns the payload. Calls must not overlap. Errors: kCorrupt, kIo.
    Task<Result<Bytes>> read(Entry entry);

    BookieView(Runtime runtime, std::string directory) : reader_{runtime, std::move(directory), true} {}

private:
    struct Lane {
        log::EntryIndex proven;
        std::vector<Bytes> tail;  // the entries after those, which a start would write again
        log::EntryReader::Sequence sequence;
    };

    log::EntryReader reader_;
    std::map<std::uint32_t, Lane> lanes_;
    std::map<LedgerId, Ledger> ledgers_;
};

}  // namespace millrace::bookie
