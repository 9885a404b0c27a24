// SPDX-License-Identifier: Apache-2.0
//
// Waits for segments to grow. A store keeps a waiting read until its connection ends, so all followers of a segment
// share one read, and a follower that leaves needs no connection closed.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <tuple>

#include "client/client_core.h"

namespace millrace::server::events {

class Tails {
public:
    class Watcher {
    public:
        // The segment no longer ends at the watched offset, or is sealed, or cannot be reached. This ends the watch.
        virtual void on_change(SegmentId segment, const Result<wire::StreamSegmentInfo>& info) = 0;

    protected:
        ~Watcher() = default;
    };
    using Watchers = std::set<Watcher*>;

    explicit Tails(client::ClientCore& client) : client_{client} {}

    // The watcher must remove itself from the returned set before it is destroyed.
    std::shared_ptr<Watchers> watch(const StreamName& stream, SegmentId segment, std::int64_t end, Watcher& watcher);

    // REQUIRES: the client's pool is closed, and nobody calls watch() any more.
    Task<void> close() { return gate_.close(); }

private:
    using Place = std::tuple<StreamName, SegmentId, std::int64_t>;

    Task<Result<wire::StreamSegmentInfo>> next_change(Place place, const Watchers& watchers);

    client::ClientCore& client_;
    std::map<Place, std::shared_ptr<Watchers>> watched_;
    Gate gate_;
};

}  // namespace millrace::server::events
