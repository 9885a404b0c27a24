// SPDX-License-Identifier: Apache-2.0
//
// Decides from the members' answers where a fenced ledger ends (docs/internals/decisions/ledger.md, R4 and R6). Only a
// witness can prove that an entry is absent: a member that answered a fencing read with an entry and still has its
// original header. tail_reader.h does the I/O. Members are numbered in the order of the log's record.
// Thread rule: like any value.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "segmentstore/log/ledger/bookie_client.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::ledger {

class LedgerEnd {
public:
    // REQUIRES: 0 < ack_quorum <= members.
    LedgerEnd(std::size_t members, std::uint32_t ack_quorum);

    // These record a member's answer to a fencing read: its last entry, or that it has none.
    void answered_last(std::size_t member, const Entry& last);
    void answered_nothing(std::size_t member);
    // Records that the member still has its own original header.
    void has_header(std::size_t member, std::uint32_t window);
    void found(const Entry& entry);
    // Records that the member lacks the entry. This is evidence only if the member is a witness.
    void lacks(std::size_t member, EntryId entry);
    // Forgets the member's answers, because its disk may have been replaced. Entries already found stay valid.
    void reconnected(std::size_t member);
    // Records whether an operator has accepted the loss of the member's copy. Once all other members are witnesses, the
    // ledger ends where they end, however few they are.
    void set_lost(std::size_t member, bool lost) { members_[member].lost = lost; }

    bool is_fenced(std::size_t member) const { return members_[member].last.has_value(); }
    bool is_original(std::size_t member) const { return members_[member].original; }
    bool is_witness(std::size_t member) const { return is_fenced(member) && is_original(member); }
    bool is_lacking(std::size_t member, EntryId entry) const { return members_[member].lacks.contains(entry); }
    // Whether this member has shown the entry, or a later one.
    bool may_have(std::size_t member, EntryId entry) const;
    bool is_lost(std::size_t member) const { return members_[member].lost; }
    bool is_found(EntryId entry) const { return found_.contains(entry); }

    // Whether there are enough witnesses to determine the end.
    bool covered() const { return witnesses() >= needed(); }
    std::size_t witnesses() const;
    std::size_t needed() const;
    // How many witnesses prove that an entry was never acknowledged.
    std::size_t needed_for_proof() const { return needed_; }

    // Fixes the last entry that the ledger keeps; everything up to there is confirmed. REQUIRES: covered().
    void fix_base();
    // kNoEntry: not fixed yet.
    EntryId base() const { return base_; }
    // The highest entry that any member has returned.
    EntryId highest() const { return highest_; }

    // The first entry above the base that was not found: the ledger ends before it if it is `missing()`.
    EntryId next_unknown() const;
    // Enough witnesses lack the entry: it was never acknowledged, or only lost members had it.
    bool missing(EntryId entry) const;

    // The entries (base, next_unknown()), in order; they move to the next ledger.
    std::vector<Entry> tail() const;
    // The ledger's payload bytes up to its base, if the entries found so far reveal that.
    std::optional<std::uint64_t> bytes_at_base() const;

private:
    struct Member {
        std::optional<EntryId> last;  // the answer to its fencing read
        bool original = false;
        bool lost = false;
        std::set<EntryId> lacks;
    };

    std::vector<Member> members_;
    const std::size_t needed_;
    std::map<EntryId, Entry> found_;
    EntryId highest_ = kNoEntry;
    EntryId base_ = kNoEntry;
    std::uint32_t window_ = kWindow;
};

}  // namespace millrace::ledger
