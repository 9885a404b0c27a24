// SPDX-License-Identifier: Apache-2.0
//
// Notes the parents whose segments a transaction has used, so that its commit or abort visits only those. The notes
// cover the transactions that this coordinator began. They live in memory, because visiting all parents is always safe.
// Pure.
#pragma once

#include <algorithm>
#include <map>
#include <set>

#include "controller/transactions/book.h"
#include "controller/transactions/segment_work.h"

namespace millrace::controller::transactions {

class UsedParents {
public:
    void begin(Id id, SharedParents parents) { notes_.try_emplace(id, Note{std::move(parents), {}}); }
    bool has(Id id) const { return notes_.contains(id); }

    // Returns false if the segment is no parent of the transaction. REQUIRES: has(id).
    bool note(Id id, SegmentId parent) {
        Note& note = notes_.at(id);
        const auto found = note.parents->places.find(parent);
        if (found == note.parents->places.end()) return false;
        const auto place = std::ranges::lower_bound(note.used, found->second);
        if (place == note.used.end() || *place != found->second) note.used.insert(place, found->second);
        return true;
    }

    Visits visits(Id id, const records::TransactionRecord& one) const {
        const auto found = notes_.find(id);
        // An event time comes with a position in the stream, which needs the end of every segment.
        if (found == notes_.end() || one.creation() != records::TransactionRecord::NOTED || !one.writer().empty())
            return std::nullopt;
        return found->second.used;
    }

    void forget(const std::set<Id>& finished) {
        for (const Id id : finished) notes_.erase(id);
    }
    // Forgets the transactions that other controllers have finished.
    void keep_unfinished(const Book& book) {
        const records::TransactionsRecord& record = book.state().record;
        std::map<Id, Note> kept;
        for (const auto* const list : {&record.open(), &record.committing(), &record.aborting()}) {
            for (const records::TransactionRecord& one : *list) kept.insert(notes_.extract(book.id_of(one)));
        }
        notes_.swap(kept);
    }

private:
    struct Note {
        SharedParents parents;
        std::vector<Place> used;  // sorted
    };

    std::map<Id, Note> notes_;
};

}  // namespace millrace::controller::transactions
