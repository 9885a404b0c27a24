// SPDX-License-Identifier: Apache-2.0
//
// Tells a node that has lost its bookies from one whose bookies are slow. While no log commits, the probe reads a
// ledger that does not exist, which a bookie answers without its disk. Thread rule: one executor. Lifetime: close()
// must have completed before destruction; the bookies outlive it.
#pragma once

#include <chrono>
#include <list>
#include <map>
#include <memory>
#include <set>

#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/ledger/ledger_logs.h"

namespace millrace::segmentstore {

class BookieProbe {
public:
    static constexpr std::chrono::milliseconds kProbeAfter{500};
    static constexpr std::chrono::seconds kAnswerTime{1};
    // Counting rounds instead of time means that a pause of this process costs only one of them.
    static constexpr int kMissesMax = 2;

    BookieProbe(Runtime runtime, ledger::Bookies& bookies, std::size_t quorum)
        : runtime_{runtime}, bookies_{bookies}, quorum_{quorum} {}

    // Call this several times a second. `changed` runs when is_cut_off() has become true.
    void follow(const ledger::LedgerLogs::Activity& logs, const std::function<void()>& changed);
    // Call this instead while no node could reach a quorum. The rounds so far then prove nothing about this one.
    void excuse() { excused_at_ = runtime_.clock.now(); }
    // True from kMissesMax rounds without a quorum until the next round with one, a commit or an excuse.
    bool is_cut_off() const { return is_cut_off_ && excused_at_ < began_at_; }
    // Makes one round. Returns whether a quorum has answered within kAnswerTime.
    Task<bool> reaches_quorum();

    Task<void> close();

private:
    Task<void> investigate(std::function<void()> changed);
    Task<void> ask(ledger::BookieId bookie);
    Task<bool> is_answering(std::shared_ptr<ledger::BookieConnection> connection);

    const Runtime runtime_;
    ledger::Bookies& bookies_;
    const std::size_t quorum_;
    // Each bookie has at most one open question. The connection is null while it is being made.
    std::map<ledger::BookieId, std::shared_ptr<ledger::BookieConnection>> asked_;
    std::list<std::set<ledger::BookieId>> rounds_;     // the bookies that have answered during each running round
    MonotonicTime excused_at_ = MonotonicTime::min();  // a commit counts too
    MonotonicTime began_at_ = MonotonicTime::min();
    MonotonicTime reached_at_ = MonotonicTime::min();
    bool investigates_ = false;
    bool is_cut_off_ = false;
    Signal answered_;
    Gate gate_;
};

}  // namespace millrace::segmentstore
