// SPDX-License-Identifier: Apache-2.0
//
// The executor's side of a group reader. One loop follows the group's log, compares the state with the application's
// progress, and appends the difference. It derives every record from the current state, so a lost race and a lost reply
// need no special handling.
// Thread rule: executor-confined, except inbox(), stats() and name(). Lifetime: leave() or stop() must have completed
// before destruction.
#pragma once

#include "client/group/balance.h"
#include "client/group/bookmarking.h"
#include "client/group/duties.h"
#include "client/group/feed.h"
#include "client/group/time_windows.h"

namespace millrace::client::group {

class Member {
public:
    static Task<Result<std::shared_ptr<Member>>> join(ClientCore& client, GroupName group, GroupReaderOptions options,
                                                      bool with_bookmark = false);

    Member(ClientCore& client, GroupName group, const GroupReaderOptions& options, bool with_bookmark);

    Inbox& inbox() { return inbox_; }
    ReaderStats stats() {
        ReaderStats all = inbox_.stats();
        all.retries = feed_.retries();
        return all;
    }
    const std::string& name() const { return lease_.reader; }

    // commit() and leave() store the position of the finished events, and wait up to the client's connect timeout.
    Task<Result<void>> commit();
    Task<Result<void>> leave();
    // Commits the transactions together with the position after the returned events, and settles those. After an error
    // the reader joins again. REQUIRES: it has joined with a bookmark.
    Task<Result<void>> commit_with(TransactionCores transactions);
    // Stops without notifying the group.
    Task<void> stop();

    Task<Result<TimeWindow>> time_window(StreamName stream);

private:
    Millis uptime() const { return client_.runtime.clock.uptime(); }
    void wake();
    void report_loss();
    Task<void> run();
    Task<Result<void>> round();
    Task<void> idle();
    Result<Updates> plan_outside();
    Result<Updates> plan_inside();
    // Whether the existing reader with the same name is dead. kAlreadyExists: that reader is alive.
    Result<bool> namesake_is_dead();
    void add_evictions(Updates& updates) const;
    void end(Error reason);

    ClientCore& client_;
    const Lease lease_;
    const Millis store_interval_;
    // The inbox may post a wake-up that runs after stop(), which clears this pointer.
    const std::shared_ptr<Member*> self_ = std::make_shared<Member*>(this);
    Replica replica_;
    Inbox inbox_;
    Feed feed_;
    Duties duties_;
    std::optional<Bookmarking> bookmarking_;
    TimeWindows windows_;
    FailureDetector detector_;
    Balancer balancer_;

    bool stale_ = true;  // the log may have records that the replica lacks
    bool inside_ = false;
    bool leaving_ = false;
    bool farewell_sent_ = false;
    std::uint64_t commits_requested_ = 0;
    std::uint64_t commits_done_ = 0;
    std::ptrdiff_t conflicts_ = 0;  // the number of consecutive conflicts
    std::optional<Millis> heartbeat_at_;
    Millis settle_at_{};
    Millis idle_for_{};  // the delay until the next round, if the last plan was empty
    std::set<std::int64_t> namesake_heartbeats_;
    std::optional<Error> ended_;
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::client::group
