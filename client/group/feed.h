// SPDX-License-Identifier: Apache-2.0
//
// Fetches the segments that a group reader holds into its inbox, and looks up their successors when they end.
// Thread rule: executor-confined. Lifetime: stop() must have completed before destruction.
#pragma once

#include "client/group/inbox.h"
#include "client/reader/segment_fetcher.h"
#include "common/runtime/permits.h"

namespace millrace::client::group {

class Feed {
public:
    // `state` always shows the group's current state. It and `inbox` outlive the feed.
    Feed(ClientCore& client, const State& state, Inbox& inbox, std::size_t memory_bytes)
        : client_{client},
          state_{state},
          inbox_{inbox},
          memory_bytes_{memory_bytes},
          context_{client, /*connected_before=*/true} {}

    // Starts and stops fetching so that it matches `held`.
    void assign(const Offsets& held);
    Task<void> stop();
    // Any thread.
    std::uint64_t retries() const { return context_.retries(); }

private:
    // Lives in the coroutine frame of run().
    struct Job {
        std::shared_ptr<Lane> lane;
        SegmentFetcher fetcher;
    };

    std::int64_t end_of(const Segment& segment) const;
    Task<void> run(std::shared_ptr<Lane> lane, std::int64_t offset);
    Task<Result<void>> fetch_all(Job& job);
    Task<Result<Complete>> find_successors(Segment segment);

    ClientCore& client_;
    const State& state_;
    Inbox& inbox_;
    const std::size_t memory_bytes_;
    std::size_t share_bytes_ = 0;
    FetchContext context_;                    // the reader reached a segment store when it joined the group
    std::multimap<Segment, Job*> in_flight_;  // the jobs that wait for a reply
    Permits lookups_{16};
    Gate gate_;
};

}  // namespace millrace::client::group
