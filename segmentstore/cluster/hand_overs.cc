// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/hand_overs.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::segmentstore {
namespace {

// A container has no signal for the progress of its tiering, and its signal for commits has no time limit.
constexpr std::chrono::milliseconds kTieringPoll{20};
constexpr std::chrono::milliseconds kCommitsPoll{2};

}  // namespace

void HandOvers::follow(bool is_urgent) {
    urgent_hand_over_ = is_urgent;
    for (auto& [container, wait] : waits_) {
        if (!must_await(container)) wait.notify_all();
    }
    if (!view_.is_current()) return;
    for (std::uint32_t number = 0; number < view_.state().containers(); ++number) {
        const Move move{ContainerId{number}, view_.state().map.assigned[number]};
        if (move.successor == node_ || move.successor == cluster::kNoNode) continue;
        const ContainerStatus status = store_.status(move.container);
        if (status.serving && status.wanted && !leaving_.contains(move.container)) queued_[move.container] = move;
    }
    std::erase_if(queued_, [this](const auto& one) {
        const Move move = one.second;
        // A move that has ended in the queue only sends the clients on, which needs no place.
        if (is_in_progress(move) && (leaving_.size() >= kMovesMax || !successor_is_ready(move))) return false;
        leaving_.insert(move.container);
        gate_.spawn(runtime_.executor, [this, move] { return hand_over(move); });
        return true;
    });
}

bool HandOvers::is_in_progress(const Move& move) const {
    return !gate_.closed() && view_.state().map.assigned[move.container.number()] == move.successor &&
           !view_.state().is_in_place(move.container);
}

// A successor awaits a container only when it has reached the storage and enough bookies.
bool HandOvers::successor_is_ready(const Move& move) const {
    const cluster::Member* const successor = view_.state().member(move.successor);
    return view_.is_registered_here(node_) && successor != nullptr &&
           successor->containers.awaited.contains(move.container);
}

Task<void> HandOvers::hand_over(Move move) {
    Clock& clock = runtime_.clock;
    bool must_release = true;
    std::optional<Deadline> tier_until;
    MonotonicTime tier_again = clock.now();
    bool redirected = false;
    while (must_release && is_in_progress(move)) {
        if (successor_is_ready(move) && clock.now() >= tier_again) {
            if (!tier_until) tier_until = Deadline::after(clock, kTieringMax);
            co_await tier_ahead(move, *tier_until);
            // The log grows again if the container must wait for its turn.
            tier_again = clock.now() + kPauseMax;
        } else if (successor_is_ready(move) && paused_ < kPausedMax) {
            must_release = false;
            redirected = co_await pause_and_release(move);
        } else {
            co_await view_.wait();
        }
    }
    while (!redirected && is_in_progress(move)) co_await view_.wait();
    if (!redirected) (void)co_await redirect_if_moved(move.container);
    released_.erase(move.container);
    leaving_.erase(move.container);
    view_.wake();
}

// Writers keep writing, so each round moves the data that they added during the previous round.
Task<void> HandOvers::tier_ahead(Move move, Deadline deadline) {
    std::uint64_t left = std::numeric_limits<std::uint64_t>::max();
    while (left >= kReplayBytes) {
        const std::optional<ContainerProgress> before = co_await store_.progress(move.container);
        if (!before) co_return;
        if (!co_await tier_once(move, before->committed, deadline)) co_return;
        const std::optional<ContainerProgress> after = co_await store_.progress(move.container);
        if (!after) co_return;
        const std::uint64_t added = after->appended_bytes - before->appended_bytes;
        // Writers are faster than the storage, so another round would leave more.
        if (added >= std::exchange(left, added)) co_return;
    }
}

Task<bool> HandOvers::tier_once(Move move, std::uint64_t end, Deadline deadline) {
    std::optional<std::uint64_t> snapshots;  // the snapshot count when the data had moved
    while (is_in_progress(move) && !urgent_hand_over_ && !deadline.passed(runtime_.clock)) {
        const std::optional<ContainerProgress> now = co_await store_.progress(move.container);
        if (!now || now->is_stopped || now->tiering_fails) break;
        if (now->tiered < end) {
            store_.shorten_log(move.container);
        } else {
            // The log becomes shorter only with the next snapshot.
            if (!snapshots) snapshots = now->snapshots;
            if (now->tiering_is_idle || now->snapshots > *snapshots) co_return true;
        }
        co_await sleep_for(runtime_.clock, kTieringPoll);
    }
    co_return false;
}

Task<bool> HandOvers::pause_and_release(Move move) {
    Clock& clock = runtime_.clock;
    ++paused_;
    store_.set_paused(move.container, true);
    const Deadline deadline = Deadline::after(clock, kPauseMax);
    bool has_writers = true;
    // Answer what was admitted, so that no client has to guess whether its request took effect.
    while (is_in_progress(move) && !deadline.passed(clock)) {
        const std::optional<ContainerProgress> now = co_await store_.progress(move.container);
        if (now) has_writers = now->appended_bytes > 0;
        if (!now || now->is_stopped || !now->has_uncommitted) break;
        co_await sleep_for(clock, kCommitsPoll);
    }
    MR_PROBE("cluster.container_released");
    released_.insert(move.container);
    view_.wake();
    while (is_in_progress(move) && !deadline.passed(clock)) co_await view_.wait();
    // The nodes of a new cluster are still busy with their start, and its empty containers delay nobody.
    if (is_in_progress(move) && has_writers) {
        MR_LOG_WARN("the next owner of a container is late: it has not opened the log in time; see that node's log",
                    {"container", move.container.number()}, {"to_node", move.successor});
    }
    const bool redirected = co_await redirect_if_moved(move.container);
    store_.set_paused(move.container, false);
    --paused_;
    view_.wake();
    co_return redirected;
}

Task<bool> HandOvers::redirect_if_moved(ContainerId container) {
    const cluster::ClusterState& state = view_.state();
    if (gate_.closed() || !state.is_in_place(container) || state.assignee(container)->id == node_) co_return false;
    store_.redirect(container);
    // Held requests must not reach the container in the moment before it closes.
    while (!gate_.closed() && store_.status(container).serving && !store_.status(container).wanted)
        co_await view_.wait();
    co_return true;
}

bool HandOvers::has_owner_to_wait_for(ContainerId container) const {
    return std::ranges::any_of(view_.state().members, [&](const auto& one) {
        const cluster::ContainerReport& has = one.second.containers;
        // A node that declines the container cannot commit.
        return one.first != node_ && has.serving.contains(container) && !has.released.contains(container) &&
               !has.unservable.contains(container);
    });
}

bool HandOvers::must_await(ContainerId container) const {
    return !gate_.closed() && view_.is_registered_here(node_) &&
           view_.state().map.assigned[container.number()] == node_ && has_owner_to_wait_for(container);
}

Task<bool> HandOvers::await_release(ContainerId container) {
    if (!has_owner_to_wait_for(container)) co_return false;
    awaited_.insert(container);
    view_.wake();
    const Deadline deadline = Deadline::after(runtime_.clock, kReleaseTimeout);
    Signal& wait = waits_[container];
    while (must_await(container) && !deadline.passed(runtime_.clock))
        co_await wait.wait_until(runtime_.clock, deadline.when());
    waits_.erase(container);
    awaited_.erase(container);
    co_return true;
}

Task<void> HandOvers::close() {
    gate_.shut();
    for (auto& [container, wait] : waits_) wait.notify_all();
    view_.wake();
    co_await gate_.close();
}

}  // namespace millrace::segmentstore
