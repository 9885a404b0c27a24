// SPDX-License-Identifier: Apache-2.0
//
// Finds members that lack their copy of an ended ledger. Such a bookie may look healthy: it has returned under its old
// name with an empty or older disk, or it fell behind before the ledger ended. The audit reads each ledger's last entry
// from each member, once per connection, because a bookie cannot change its disk without a restart.
// Thread rule: one executor. Lifetime: a running round shares the audit; `watch` outlives both.
#pragma once

#include <chrono>
#include <map>
#include <memory>

#include "segmentstore/log/ledger/bookie_watch.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

class CopyAudit : public std::enable_shared_from_this<CopyAudit> {
public:
    // Members get this long to receive the last entries of a ledger that has just ended.
    static constexpr std::chrono::seconds kSettle{1};
    // The pause after a member lacked an entry or did not answer.
    static constexpr std::chrono::seconds kAskAgain{2};

    CopyAudit(Clock& clock, BookieWatch& watch) : clock_{clock}, watch_{watch} {}

    // Call this periodically. It begins a round in the background if a copy is due.
    void look(const LogRecord& record);
    // False for a copy that has not been checked yet.
    bool lacks(LedgerId ledger, const BookieId& member) const;

private:
    struct Copy {
        EntryId last;
        MonotonicTime due;
        std::weak_ptr<BookieConnection> seen_on{};  // the connection on which the member had the entry
        bool lacking = false;
    };
    struct Member {
        std::map<LedgerId, Copy> copies;
        bool asking = false;
    };

    bool is_due(const Copy& copy) const;
    Task<void> ask(BookieId bookie);

    Clock& clock_;
    BookieWatch& watch_;
    std::map<BookieId, Member> members_;
};

}  // namespace millrace::ledger
