// SPDX-License-Identifier: Apache-2.0
//
// The first half of a takeover: fences the previous owner's newest ledger, and reads its last entries until the end is
// certain. ledger_end.h interprets the members' answers.
// Thread rule: one executor. Lifetime: running calls share the reader.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/signal.h"
#include "segmentstore/log/ledger/accepted_loss.h"
#include "segmentstore/log/ledger/bookie_watch.h"
#include "segmentstore/log/ledger/ledger_end.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

struct LedgerTail {
    EntryId last;                    // the last entry that the ledger keeps
    std::uint64_t ledger_bytes = 0;  // payload bytes up to there
    std::vector<Entry> entries{};    // later entries: possibly acknowledged, so they move to the next ledger
    bool may_lack_entries = false;   // the end rests on an accepted loss
};

class TailReader : public std::enable_shared_from_this<TailReader> {
public:
    // `watch` must outlive the reader, and `accepted` its read(). `accepted` may be null.
    TailReader(Clock& clock, BookieWatch& watch, const AcceptedLoss* accepted, std::string cluster, ContainerId log,
               LedgerRun run);

    // Call it once. It waits for as long as too few members answer. Errors: kClosed, after stop().
    Task<Result<LedgerTail>> read();
    void stop();

    // Names the members that read() is waiting for; empty if it is not waiting.
    std::string trouble() const;
    // When a member last answered a question that it had not answered before.
    MonotonicTime learnt_at() const { return learnt_at_; }

private:
    struct Member {
        BookieId id;
        ConnectionPtr connection{};
        bool unreachable = false;
        std::set<EntryId> asked{};       // on this connection
        std::vector<EntryId> refused{};  // failed reads, to be retried
        MonotonicTime refused_at{};
        std::set<EntryId> answered{};  // on any connection
        bool unsure = false;           // a read has failed on this connection
        bool headerless = false;       // it has said on this connection that it lacks its original header
    };

    Task<void> serve(std::size_t member);
    void ask(std::size_t member, EntryId entry);
    Task<void> ask_now(std::size_t member, ConnectionPtr connection, EntryId entry);
    void answered(std::size_t member, EntryId entry, const Result<Entry>& answer);
    bool is_own_header(std::size_t member, const Entry& entry) const;

    bool is_covered() const { return accepted_ != nullptr && accepted_->covers(log_); }
    void note_lost_members();
    // Whether members that have never doubted their disks prove that the entry was not acknowledged.
    bool is_proven_missing(EntryId entry) const;
    // Whether the ledger ends before the entry.
    bool is_end(EntryId entry) const;
    bool all_answered() const;
    void ask_for_tail();
    // Whether some member may still answer for this entry.
    bool may_answer(EntryId entry) const;
    Task<std::uint64_t> bytes_at_base();

    Clock& clock_;
    BookieWatch& watch_;
    const AcceptedLoss* const accepted_;
    const std::string cluster_;
    const ContainerId log_;
    const LedgerRun run_;
    LedgerEnd end_;
    std::vector<Member> members_;
    std::map<EntryId, MonotonicTime> first_asked_;
    MonotonicTime begun_{};
    MonotonicTime learnt_at_ = MonotonicTime::min();
    bool stopped_ = false;
    bool done_ = false;
    Signal changed_;
};

}  // namespace millrace::ledger
