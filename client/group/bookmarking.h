// SPDX-License-Identifier: Apache-2.0
//
// The part of a group's reader that commits with a bookmark (docs/formats/bookmarks.md, "In a reader group"). Each stay
// in the group has its own bookmark, and a marker in the state. The marker outlives a removal, and no such reader
// acquires a segment until the offsets of that bookmark are in the state. Controller calls run in the background, so
// they never delay a heartbeat.
// Thread rule: executor-confined. Lifetime: stop() must have completed before destruction.
#pragma once

#include "client/bookmark/bookmark_calls.h"
#include "client/group/leases.h"
#include "client/group/replica.h"

namespace millrace::client::group {

// Whether the group admits only readers with a bookmark.
bool is_marked(const State& state);
// Call this after an update that restarts the group, which would drop its mark.
void keep_mark(const State& before, Updates& updates);
// Completes what the workers of version 0.7 have committed with the fenced bookmarks of these stays.
using SettleStays = std::function<Task<Result<void>>(std::vector<std::int64_t> ended, std::vector<Position> committed)>;
// Stores the offsets of all ended stays, as the next reader would. kFailedPrecondition: a stay has not ended.
Task<Result<void>> recover_ended_stays(ClientCore& client, Replica& replica, bool unmarks, SettleStays settle = {});
// Deletes the bookmarks that have lost their markers.
Task<Result<void>> remove_old_bookmarks(ClientCore& client, const Replica& replica);

class Bookmarking {
public:
    // `changed` runs after each background call.
    Bookmarking(ClientCore& client, Replica& replica, const Lease& lease, std::function<void()> changed)
        : client_{client}, replica_{replica}, lease_{lease}, changed_{std::move(changed)} {}

    // Adds the marker and the mark to the record that joins the group.
    void add_join(Updates& updates);
    // Looks at the state, and starts the calls that it needs. Returns false if the reader must leave, because its stay
    // has ended. REQUIRES: the lease holds.
    bool follow_state();
    bool may_acquire() const;
    // Stores the offsets of ended stays, and removes their markers. The record must acquire no segment.
    void add_recovery(Updates& updates);
    // Removes the marker, if the record that leaves the group stores all that the bookmark has.
    void add_departure(Updates& updates) const;

    // Null until the bookmark of this stay is open.
    const std::shared_ptr<BookmarkCore>& bookmark() const { return bookmark_; }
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

    Task<Result<void>> recover();
    Task<Result<void>> open();
    Task<void> call_controller();

    ClientCore& client_;
    Replica& replica_;
    const Lease& lease_;
    const std::function<void()> changed_;
    std::optional<std::int64_t> number_;  // of this stay
    std::optional<std::int64_t> ended_number_;
    std::shared_ptr<BookmarkCore> bookmark_;
    bool has_ended_markers_ = false;
    std::optional<Recovery> recovery_;
    bool must_tidy_ = false;
    bool is_calling_ = false;
    std::optional<Error> failure_;
    Gate gate_;
};

}  // namespace millrace::client::group
