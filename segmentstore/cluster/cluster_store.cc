// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/cluster_store.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"

namespace millrace::segmentstore {

Task<Result<void>> ClusterStore::start(ClusterStoreOptions options) {
    check_storage_ = std::move(options.check_storage);
    ack_quorum_ = options.logs.ack_quorum;
    probe_.emplace(runtime_, bookies_, ack_quorum_);
    const std::string own_name = options.records.owner;
    records_ = ledger::make_log_records(runtime_, sessions_, std::move(options.records));
    // A lower bound would cut every large window short.
    options.logs.all_bytes_max = std::max(options.logs.all_bytes_max, 8 * options.store.tiering_window_bytes);
    options.logs.loops = options.store.loops;
    options.logs.lacks_room = [this] { return lacks_room_.load(); };
    options.logs.may_claim = [this](ContainerId log) { return may_claim(log); };
    options.logs.await_release = [this](ContainerId log) { return await_release(log); };
    options.logs.wants_truncation = [this](ContainerId log) { store_->shorten_log(log); };
    std::unique_ptr<ledger::LedgerLogs> logs =
        ledger::make_ledger_logs(runtime_, *records_, bookies_, std::move(options.logs));
    logs_ = logs.get();
    options.store.knows_its_containers = false;
    ask_level_ = std::exchange(options.store.level, [this] { return level_.load(); });
    ask_lack_of_room_ = std::exchange(options.store.logs_lack_room, [this] { return lacks_room_.load(); });
    options.store.container_changed = [this] { view_.wake(); };
    MR_CO_TRY(store_, co_await SegmentStore::start(runtime_, std::move(options.store), std::move(logs),
                                                   std::move(options.storage)));
    assignments_.emplace(runtime_.clock, *store_, *logs_, view_, node_);
    hand_overs_.emplace(runtime_, *store_, view_, node_);
    gate_.spawn(runtime_.executor, [this] { return watch_storage(); });
    gate_.spawn(runtime_.executor, [this] { return watch_isolation(); });
    gate_.spawn(runtime_.executor, [this, own_name] { return watch_owners(own_name); });
    co_return ok();
}

cluster::ContainerReport ClusterStore::follow_map(bool leaving, bool is_urgent) {
    hand_overs_->follow(is_urgent);
    follow_bookies();
    level_ = ask_level_();
    lacks_room_ = ask_lack_of_room_ && ask_lack_of_room_();
    const MonotonicTime now = runtime_.clock.now();
    const auto storage_missing_for = now - storage_missing_since_.value_or(now);
    cluster::ContainerReport report =
        assignments_->follow({.leaving = leaving,
                              .cluster_has_bookies = bookies_.writable().size() >= ack_quorum_,
                              .lost_bookies = has_lost_bookies(),
                              .lacks_storage = storage_missing_for >= kCheckEvery,
                              .lost_storage = storage_missing_for >= kStorageOutageMax,
                              .awaited = hand_overs_->awaited(),
                              .fenced = logs_->fenced()});
    if (view_.is_registered_here(node_) && !std::exchange(knows_its_containers_, true)) store_->learn_containers();
    report.released = hand_overs_->released();
    report.awaited = hand_overs_->awaited();
    report.under_replicated = logs_->under_replicated();
    return report;
}

bool ClusterStore::has_lost_bookies() const { return probe_->is_cut_off(); }

void ClusterStore::follow_bookies() {
    // The bookies of nodes that do not answer at all are lost to everybody.
    const bool has_enough = view_.is_registered_here(node_) &&
                            bookies_.writable().size() >= ack_quorum_ + view_.state().member(node_)->suspects.size();
    if (!has_enough || MR_MUTANT("cluster.bookies_not_probed")) return probe_->excuse();
    probe_->follow(logs_->activity(), [this] { view_.wake(); });
}

bool ClusterStore::is_served_reluctantly(ContainerId container) const {
    return std::ranges::any_of(view_.state().members, [&](const auto& one) {
        const cluster::ContainerReport& has = one.second.containers;
        return one.first != node_ && has.serving.contains(container) && has.unservable.contains(container);
    });
}

// A claim fences the present owner. It must not rest on an old map, or come from a node that cannot replace that owner.
Task<Result<void>> ClusterStore::may_claim(ContainerId container) {
    if (const Result<void> mounted = co_await check_storage(); !mounted) {
        co_return Error{ErrorCode::kFailedPrecondition, mounted.error().detail()};
    }
    // If the bookies are silent for all nodes, the owner will be the first to commit again.
    bool is_no_better = false;
    if (is_served_reluctantly(container)) is_no_better = !co_await probe_->reaches_quorum();
    MR_CO_TRY_VOID(co_await confirm_assignment(container));
    if (is_no_better && !MR_MUTANT("cluster.claims_without_bookies"))
        co_return Error{ErrorCode::kUnavailable, "this node reaches too few bookies, like the container's owner"};
    co_return ok();
}

Task<Result<void>> ClusterStore::await_release(ContainerId container) {
    const bool waited = co_await hand_overs_->await_release(container);
    if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the node stops"};
    if (!waited) co_return ok();
    co_return co_await confirm_assignment(container);
}

Task<Result<void>> ClusterStore::confirm_assignment(ContainerId container) {
    // A retry starts from nothing, so it would never succeed while clients keep ZooKeeper slower than this limit.
    const std::chrono::seconds limit{view_.is_current() ? 5 : 1};
    MR_CO_TRY_VOID(co_await view_.refresh(Deadline::after(runtime_.clock, limit)));
    if (assignments_->is_assigned_here(container)) co_return ok();
    store_->serve(container, false);
    co_return Error{ErrorCode::kCancelled, "the map no longer assigns the container to this node"};
}

Task<Result<void>> ClusterStore::check_storage() {
    // Start the timer first, because a call to a lost file server may never return.
    if (!storage_missing_since_) storage_missing_since_ = runtime_.clock.now();
    Result<void> mounted = co_await check_storage_();
    if (mounted) storage_missing_since_.reset();
    storage_error_ = mounted ? "" : mounted.error().detail();
    co_return mounted;
}

Task<bool> ClusterStore::wait_for_next_check() {
    if (!gate_.closed()) co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kCheckEvery);
    co_return !gate_.closed();
}

Task<void> ClusterStore::watch_storage() {
    while (co_await wait_for_next_check()) (void)co_await check_storage();
}

// A node that reaches neither ZooKeeper nor bookies never learns of its successors, and its clients would wait for
// ever. Without their connections they ask a controller again. The containers stay open, in case there is no successor.
Task<void> ClusterStore::watch_isolation() {
    while (co_await wait_for_next_check()) {
        if (!co_await is_isolated()) continue;
        MR_LOG_WARN("this node reaches neither ZooKeeper nor its bookies; disconnecting its clients");
        MR_PROBE("cluster.node_is_isolated");
        store_->disconnect_clients();
    }
}

Task<bool> ClusterStore::is_isolated() {
    // One log can stall for reasons of its own.
    constexpr int kLogsToAsk = 2;
    int unproven = 0;
    for (std::uint32_t number = 0; number < view_.state().containers() && unproven < kLogsToAsk; ++number) {
        if (view_.is_current() || gate_.closed()) co_return false;
        if (!store_->status(ContainerId{number}).serving) continue;
        if (co_await logs_->confirm_ownership(ContainerId{number})) co_return false;
        ++unproven;
    }
    co_return unproven > 0 && !view_.is_current() && !gate_.closed();
}

// Another node may claim a log and leave it again while this one misses both changes of the map. An idle container
// never notices that. So the store closes it, and follow_map() opens it again. After a stale read, that costs a pause.
Task<void> ClusterStore::watch_owners(std::string own_name) {
    constexpr auto kTurns = static_cast<std::uint32_t>(kOwnerCheckEvery / kCheckEvery);
    const auto stays_here = [this](ContainerId container) {
        return !gate_.closed() && view_.is_current() && assignments_->is_assigned_here(container) &&
               store_->status(container).serving;
    };
    for (std::uint32_t turn = 0; co_await wait_for_next_check(); turn = (turn + 1) % kTurns) {
        for (std::uint32_t number = turn; number < view_.state().containers(); number += kTurns) {
            const ContainerId container{number};
            if (!stays_here(container)) continue;
            const auto record = co_await ledger::read_log_record(sessions_.current(), container);
            if (record && record->owner != own_name && stays_here(container)) store_->serve(container, false);
        }
    }
}

Task<void> ClusterStore::close() {
    gate_.shut();
    closing_.notify_all();
    if (hand_overs_) co_await hand_overs_->close();
    if (store_) co_await store_->close();
    if (probe_) co_await probe_->close();
    co_await gate_.close();
}

}  // namespace millrace::segmentstore
