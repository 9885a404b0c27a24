// SPDX-License-Identifier: Apache-2.0
//
// The bookies, for the writers of a loop other than the main one. Each connection stands for one of the main loop, the
// trunk, and they end together, so all loops agree on when a bookie was away. A loop that writes on its own thread
// sends its entries through a lane, which is its own connection to the same process. All other calls cross to the trunk
// (docs/internals/decisions/ledger-loops.md).
// Thread rule: the loop, except where noted. Lifetime: construct and destroy it on the main loop, after close().
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "common/runtime/courier.h"
#include "common/runtime/other_loops.h"
#include "segmentstore/log/ledger/bookie_watch.h"

namespace millrace::ledger {

class LoopBookies final : public Bookies {
public:
    // A lane closes after this many ticks without an entry. After a failed attempt, the next one waits as long.
    static constexpr int kLaneTicks = 10;

    // The references belong to `main`, and outlive this object.
    LoopBookies(Runtime loop, const loops::OtherLoops& loops, Executor main, Bookies& bookies, BookieWatch& watch,
                std::chrono::nanoseconds max_wait);

    // Any thread.
    const Runtime& runtime() const { return runtime_; }
    BookieWatch& watch() { return watch_; }

    // Only the main loop chooses members.
    std::vector<BookieId> writable() const override { return {}; }
    Task<Result<ConnectionPtr>> connect(BookieId bookie, Deadline deadline) override;
    // Call this on the main loop, after its watch has closed.
    Task<void> close() override;

private:
    class Link;

    void tick_on_main();

    const Runtime runtime_;
    const loops::OtherLoops& loops_;
    BookieWatch watch_;
    std::map<BookieId, std::shared_ptr<Link>> links_;
    Gate gate_;

    const Executor main_;
    loops::Courier to_main_{runtime_.executor, main_};
    // Only the main loop uses these.
    loops::Courier from_main_{main_, runtime_.executor};
    Bookies& main_bookies_;
    BookieWatch& main_watch_;
    std::map<BookieId, ConnectionPtr> trunks_;
    const std::shared_ptr<void> ticker_ = main_watch_.every_tick([this] { tick_on_main(); });
};

}  // namespace millrace::ledger
