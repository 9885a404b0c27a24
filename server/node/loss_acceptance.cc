// SPDX-License-Identifier: Apache-2.0
#include "server/node/loss_acceptance.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "server/node/cluster_bookies.h"

namespace millrace::server {

void LossAcceptance::follow() {
    const cluster::ClusterState& state = view_.state();
    if (state.settings.level == 0) return;
    const MonotonicTime now = runtime_.clock.now();
    const std::uint64_t call = state.settings.trust_calls;
    if (std::exchange(calls_, call).value_or(call) != call) {
        logs_.clear();
        // The nodes end their doubts at this call, so a fresher view may no longer show them.
        for (const auto& [node, member] : state.members) {
            const bool sheds_ledgers = member.report.bookie && !member.report.bookie->pinning.empty();
            if (sheds_ledgers && std::ranges::count(member.report.troubles, "disk", &cluster::Trouble::part) > 0)
                in_doubt_.insert(built_in_bookie(node));
        }
        if (now - current_at_ <= kDelayMax) {
            gate_.spawn(runtime_.executor, [this, call] { return accept(call); });
        } else {
            // No takeover could fence this node's bookie, so its logs may have gone on beside their successors.
            MR_LOG_WARN(
                "'millrace cluster trust-disks' ran while this node was cut off; events that it acknowledged "
                "meanwhile may be lost",
                {"seconds", std::chrono::floor<std::chrono::seconds>(now - current_at_).count()});
        }
    }
    if (view_.is_current()) current_at_ = now;
    if (now >= report_until_) losses_.clear();
    if (logs_.empty()) return;
    note_nodes();
    std::erase_if(logs_, [&state](ContainerId log) { return state.server(log) != nullptr; });
    if (logs_.empty()) in_doubt_.clear();
}

// A running container may have entries in its memory that no disk has. A cut at their gap would drop all later ones.
Task<void> LossAcceptance::accept(std::uint64_t call) {
    // The view may show the call before the removals that preceded it.
    const Result<void> fresh = co_await view_.refresh(Deadline::after(runtime_.clock, kDelayMax));
    if (!fresh || calls_ != call) co_return;
    const cluster::ClusterState& state = view_.state();
    for (std::uint32_t number = 0; number < state.containers(); ++number)
        if (state.server(ContainerId{number}) == nullptr) logs_.insert(ContainerId{number});
    kept_.clear();
    connections_.clear();
    if (logs_.empty()) co_return in_doubt_.clear();
    note_nodes();
    const std::vector<ledger::BookieId> writable = bookies_.writable();
    std::set<ledger::BookieId> running{writable.begin(), writable.end()};
    for (const auto& [node, member] : state.members)
        if (member.report.bookie) running.insert(built_in_bookie(node));
    for (const ledger::BookieId& bookie : running)
        gate_.spawn(runtime_.executor, [this, bookie, call] { return connect(bookie, call); });
}

Task<void> LossAcceptance::connect(ledger::BookieId bookie, std::uint64_t call) {
    const auto connection = co_await bookies_.connect(bookie, Deadline::after(runtime_.clock, kDelayMax));
    if (connection && calls_ == call) connections_[bookie] = *connection;
}

void LossAcceptance::note_nodes() {
    for (const auto& [node, address] : view_.state().map.known) kept_.insert(built_in_bookie(node));
    for (const auto& [node, member] : view_.state().members) kept_.insert(built_in_bookie(node));
}

bool LossAcceptance::is_removed(const ledger::BookieId& bookie) const {
    return is_built_in(bookie) && (!kept_.contains(bookie) || MR_MUTANT("loss.silent_is_removed"));
}

bool LossAcceptance::has_same_disk(const ledger::BookieConnection& connection) const {
    if (MR_MUTANT("loss.covers_later_disks")) return true;
    const auto known = connections_.find(connection.bookie());
    return known != connections_.end() && known->second.lock().get() == &connection;
}

void LossAcceptance::note_loss(ContainerId log, std::uint64_t dropped) {
    losses_[log] += dropped;
    report_until_ = runtime_.clock.now() + kReportFor;
    view_.wake();
}

std::string LossAcceptance::trouble() const {
    std::vector<std::string> sentences, shortened;
    for (const auto& [log, dropped] : losses_) {
        if (dropped == 0) {
            shortened.push_back(to_string(log));
        } else {
            sentences.push_back("container " + to_string(log) + " has lost its newest " +
                                counted(dropped, "log entry", "log entries") + " or more");
        }
    }
    if (!shortened.empty()) {
        sentences.push_back("events that only the lost disks had, if any, are missing from " +
                            std::string{shortened.size() == 1 ? "container " : "containers "} + join(shortened, ", "));
    }
    return join(sentences, "; ");
}

}  // namespace millrace::server
