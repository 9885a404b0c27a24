// SPDX-License-Identifier: Apache-2.0
//
// Both sides of a planned move (docs/internals/decisions/failover.md). The owner shortens the container's log, holds
// new requests, and releases the container. The successor waits for that before it fences the owner. All of this only
// shortens the pause for clients: a successor may fence at any moment.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; store and view outlive it.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>

#include "common/cluster/view.h"
#include "common/runtime/signal.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::segmentstore {

class HandOvers {
public:
    // The owner moves data to long-term storage until the successor has less than this to replay, or for this long.
    static constexpr std::uint64_t kReplayBytes = 4 * 1024 * 1024;
    static constexpr std::chrono::seconds kTieringMax{20};
    // The owner serves again if its successor has not taken over within this time.
    static constexpr std::chrono::seconds kPauseMax{2};
    // Takeovers slow each other down, so the owner releases only a few containers at a time.
    static constexpr std::size_t kPausedMax = 8;
    // Each move that is under way wakes with every change of the cluster, so further moves wait in a queue.
    static constexpr std::size_t kMovesMax = 32;
    // The successor fences an owner that has not released the container within this time.
    static constexpr std::chrono::seconds kReleaseTimeout{30};

    HandOvers(Runtime runtime, SegmentStore& store, cluster::View& view, cluster::NodeId node)
        : runtime_{runtime}, store_{store}, view_{view}, node_{node} {}

    // Begins to hand over each container that serves here although the map assigns it elsewhere. Call this after every
    // change of the view. `is_urgent`: the node ends soon, so it skips the tiering.
    void follow(bool is_urgent);
    // For the successor: waits until it should fence the owner, or until the container is no longer assigned here.
    // Returns false if there was no owner to wait for.
    Task<bool> await_release(ContainerId container);

    const std::set<ContainerId>& released() const { return released_; }
    const std::set<ContainerId>& awaited() const { return awaited_; }

    Task<void> close();

private:
    struct Move {
        ContainerId container;
        cluster::NodeId successor = cluster::kNoNode;
    };

    Task<void> hand_over(Move move);
    Task<void> tier_ahead(Move move, Deadline deadline);
    // Moves the operations up to `end` to long-term storage. Returns false if it gave up.
    Task<bool> tier_once(Move move, std::uint64_t end, Deadline deadline);
    // Returns true if it has redirected the clients.
    Task<bool> pause_and_release(Move move);
    // Closes the container here if another node serves it now, and sends its clients there.
    Task<bool> redirect_if_moved(ContainerId container);
    bool is_in_progress(const Move& move) const;
    bool successor_is_ready(const Move& move) const;
    bool has_owner_to_wait_for(ContainerId container) const;
    bool must_await(ContainerId container) const;

    const Runtime runtime_;
    SegmentStore& store_;
    cluster::View& view_;
    const cluster::NodeId node_;
    bool urgent_hand_over_ = false;
    std::map<ContainerId, Move> queued_;
    std::set<ContainerId> leaving_;  // each has a hand_over() running
    std::set<ContainerId> released_;
    std::set<ContainerId> awaited_;
    std::map<ContainerId, Signal> waits_;  // follow() ends the wait for an awaited container
    std::size_t paused_ = 0;
    Gate gate_;
};

}  // namespace millrace::segmentstore
