// SPDX-License-Identifier: Apache-2.0
//
// The part of a group's reader that commits with a bookmark (docs/formats/bookmarks.md, "In a reader group"). Each stay
// in the group has its own bookmark, and a marker in the state. The marker outlives a removal, and no such reader
// acquires a segment until the offsets of that bookmark are in the state. Controller calls run in the background, so
// they never delay a heartbeat.
// Thread rule: executor-confined. Lifetime: stop() must have completed before destruction.
#pragma once

#include "client/bookmark/bookmark_calls.h"
#include "client/group/commit_partner.h"
#include "client/group/leases.h"
#include "client/group/replica.h"

namespace millrace::client::group {

// Whether the group admits only readers with a bookmark.
bool is_marked(const State& state);
// Call this after an update that restarts the group, which would drop its mark.
void keep_mark(const State& before, Updates& updates);
// Stores the offsets of all ended stays, as the next reader would. kFailedPrecondition: a stay has not ended.
Task<Result<void>> recover_ended_stays(ClientCore& client, Replica& replica, bool unmarks);

class Bookmarking {
public:
    // `partner` may be null. `changed` runs after each background call.
    Bookmarking(ClientCore& client, Replica& replica, const Lease& lease, std::shared_ptr<CommitPartner> partner,
                std::function<void()> changed)
        : client_{client},
          replica_{replica},
          lease_{lease},
          partner_{std::move(partner)},
          changed_{std::move(changed)} {}

    // kFailedPrecondition: only some of the group's readers would have a partner.
    Result<void> check_join() const;
    // Adds the marker and the mark to the record that joins the group.
    void add_join(Updates& updates);
    // Looks at the state, and starts the calls that it needs. Returns false if the reader must leave, because its stay
    // has ended. REQUIRES: the lease holds.
    bool follow_state();
    bool may_acquire() const;
    // Call this for a record that may acquire segments.
    void add_beginning(Updates& updates) const;
    // Stores the offsets of ended stays, and removes their markers. The record must acquire no segment.
    void add_recovery(Updates& updates);
    // Removes the marker, if the record that leaves the group stores all that the bookmark has.
    void add_departure(Updates& updates) const;

    // Null until the bookmark of this stay is open.
    const std::shared_ptr<BookmarkCore>& bookmark() const { return bookmark_; }
    // Commits with that bookmark and with the partner. `finish` runs once the events may count as finished.
    Task<Result<void>> commit(TransactionCores transactions, std::vector<Position> positions,
                              std::function<void()> finish);
    void end_stay();
    // The reader's bookmarks cannot work, for a reason that will not pass.
    const std::optional<Error>& failure() const { return failure_; }

    // Deletes the bookmarks that have lost their markers. A later call makes up for a failure.
    Task<void> tidy();
    Task<void> stop() { return gate_.close(); }

private:
    struct Recovery {
        std::vector<std::string> keys;
        std::vector<Position> positions{};
    };

    CommitPartner::Stays stays() const;
    Task<Result<std::vector<Position>>> ask_for(std::vector<std::int64_t> ended);
    Task<Result<void>> recover();
    Task<Result<void>> open();
    Task<void> call_controller();

    ClientCore& client_;
    Replica& replica_;
    const Lease& lease_;
    const std::shared_ptr<CommitPartner> partner_;
    const std::function<void()> changed_;
    std::optional<std::int64_t> number_;  // of this stay
    std::optional<std::int64_t> ended_number_;
    std::shared_ptr<BookmarkCore> bookmark_;
    std::optional<std::int64_t> unapplied_;  // the stay whose last commit the partner may not have completed
    bool has_ended_markers_ = false;
    std::optional<Recovery> recovery_;
    bool must_tidy_ = false;
    bool is_calling_ = false;
    std::optional<Error> failure_;
    Gate gate_;
};

}  // namespace millrace::client::group
