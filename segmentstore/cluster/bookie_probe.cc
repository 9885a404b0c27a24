// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/bookie_probe.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/bookie_connection.h"

namespace millrace::segmentstore {
namespace {

// A round asks this many times a quorum at most, which still finds one while a zone is lost.
constexpr std::size_t kQuorumsAsked = 5;
// A connection can stay silent after its network has returned, so a node that is cut off replaces it.
constexpr std::chrono::seconds kReconnectSilentAfter{5};

}  // namespace

void BookieProbe::follow(const ledger::LedgerLogs::Activity& logs, const std::function<void()>& changed) {
    excused_at_ = std::max(excused_at_, logs.committed_at);
    if (investigates_ || gate_.closed() || !logs.waiting_since) return;
    if (std::max({*logs.waiting_since, excused_at_, reached_at_}) > runtime_.clock.now() - kProbeAfter) return;
    investigates_ = true;
    gate_.spawn(runtime_.executor, [this, changed] { return investigate(changed); });
}

Task<void> BookieProbe::investigate(std::function<void()> changed) {
    began_at_ = runtime_.clock.now();
    for (int misses = 0; !co_await reaches_quorum() && excused_at_ < began_at_ && !gate_.closed();) {
        if (is_cut_off_ || ++misses < kMissesMax) continue;
        MR_PROBE("cluster.bookies_lost");
        MR_LOG_WARN("this node reaches too few bookies", {"needed", quorum_});
        is_cut_off_ = true;
        changed();
    }
    is_cut_off_ = false;
    reached_at_ = runtime_.clock.now();
    investigates_ = false;
}

Task<bool> BookieProbe::reaches_quorum() {
    const auto pass = gate_.enter();
    if (!pass) co_return false;
    const MonotonicTime end = runtime_.clock.now() + kAnswerTime;
    const auto round = rounds_.emplace(rounds_.end());
    std::vector<ledger::BookieId> left = bookies_.writable();
    for (std::size_t count = 0; count < kQuorumsAsked * quorum_ && !left.empty(); ++count) {
        std::swap(left[runtime_.random.between(0, left.size())], left.back());
        if (asked_.try_emplace(left.back()).second)
            gate_.spawn(runtime_.executor, [this, bookie = left.back()] { return ask(bookie); });
        left.pop_back();
    }
    while (round->size() < quorum_ && runtime_.clock.now() < end && !gate_.closed())
        co_await answered_.wait_until(runtime_.clock, end);
    const bool has_quorum = round->size() >= quorum_;
    rounds_.erase(round);
    co_return has_quorum;
}

Task<void> BookieProbe::ask(ledger::BookieId bookie) {
    const auto connection = co_await bookies_.connect(bookie, Deadline::after(runtime_.clock, kAnswerTime));
    if (connection && !gate_.closed()) {
        asked_[bookie] = *connection;
        if (co_await is_answering(*connection)) {
            for (std::set<ledger::BookieId>& round : rounds_) round.insert(bookie);
            answered_.notify_all();
        }
    }
    asked_.erase(bookie);
}

Task<bool> BookieProbe::is_answering(std::shared_ptr<ledger::BookieConnection> connection) {
    const auto answer = std::make_shared<OneShot<bool>>();
    gate_.spawn(runtime_.executor, [connection, answer]() -> Task<void> {
        const auto read = co_await connection->read(ledger::kProbedLedger, ledger::EntryId{0}, ledger::Fence::kNo);
        answer->set(read || !ledger::ends_connection(read.error()));
    });
    while (!co_await answer->wait_until(runtime_.clock, runtime_.clock.now() + kReconnectSilentAfter)) {
        if (is_cut_off_) connection->close();
    }
    co_return co_await answer->wait();
}

Task<void> BookieProbe::close() {
    gate_.shut();
    answered_.notify_all();
    for (const auto& [bookie, connection] : std::map{asked_}) {
        if (connection) connection->close();
    }
    co_await gate_.close();
}

}  // namespace millrace::segmentstore
