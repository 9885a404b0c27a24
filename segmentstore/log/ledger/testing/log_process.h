// SPDX-License-Identifier: Apache-2.0
//
// A test process that keeps logs on fake bookies and their records in a simulated ensemble. Entries in flight keep
// moving while the process is paused, as on a real network.
// Thread rule: the world's thread. Lifetime: call close() before destruction.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/metadata/sessions.h"
#include "common/metadata/testing/simulated_ensemble.h"
#include "common/sim/world.h"
#include "segmentstore/log/ledger/bookies.h"
#include "segmentstore/log/ledger/ledger_logs.h"
#include "segmentstore/log/ledger/log_records.h"
#include "segmentstore/log/ledger/testing/fake_bookies.h"
#include "tests/sim/sim_loops.h"

namespace millrace::ledger::testing {

// How a process reaches its bookies.
enum class Wire : std::uint8_t {
    kCalls,   // quick to simulate
    kFrames,  // BookKeeper's protocol on the simulated network; a bookie's id is its address
    kLanes,   // the same, and the log writes on another loop
};

class LogProcess {
public:
    LogProcess(sim::World& world, sim::Node& machine, metadata::SimulatedEnsemble& ensemble,
               std::vector<std::shared_ptr<FakeBookie>> all_bookies, LedgerLogsOptions options,
               Wire wire = Wire::kCalls)
        : node{machine},
          runtime{node.runtime()},
          sessions{runtime, "ZooKeeper",
                   [this, &ensemble](
                       std::shared_ptr<metadata::Opening>) -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                       if (dead) co_return Error{ErrorCode::kClosed, "the process is dead"};
                       MR_CO_TRY(store, co_await ensemble.open(runtime));
                       if (dead) store->die();
                       co_return store;
                   }},
          records{
              make_log_records(runtime, sessions, {.cluster = "c1", .owner = machine.name(), .password = "secret"})},
          bookies{Runtime{world.executor(), world.clock(), runtime.disk, runtime.network, runtime.random,
                          runtime.blocking, runtime.remote_disk},
                  std::move(all_bookies), "secret"},
          framed{wire != Wire::kCalls ? make_bookies(runtime, sessions, "secret") : nullptr},
          loops{wire == Wire::kLanes ? std::make_unique<sim::SimLoops>(world, runtime, 1, world.fork_seed())
                                     : nullptr} {
        if (loops) options.loops = &loops->loops();
        logs = make_ledger_logs(runtime, *records, framed ? *framed : bookies, std::move(options));
    }

    Task<Result<void>> start() {
        MR_CO_TRY_VOID(co_await sessions.start());
        // The first process creates /cluster.
        while (!dead) {
            const auto made = co_await sessions.current()->create("/cluster", "");
            if (made || made.error().is(ErrorCode::kAlreadyExists)) break;
            co_await sleep_for(runtime.clock, std::chrono::milliseconds{10});
        }
        co_return ok();
    }

    // Simulates a crash: the process sends nothing more.
    void die() {
        dead = true;
        if (store) store->die();
        for (const BookieId& bookie : bookies.writable()) bookies.cut(bookie);
    }

    sim::Node& node;
    const Runtime runtime;
    std::shared_ptr<metadata::SimulatedMetadataStore> store;  // the newest session's store
    bool dead = false;
    metadata::KeptSessions sessions;
    std::unique_ptr<LogRecords> records;
    FakeBookies bookies;
    const std::unique_ptr<Bookies> framed;  // instead of `bookies`
    const std::unique_ptr<sim::SimLoops> loops;
    std::unique_ptr<log::Logs> logs;
    std::unique_ptr<log::DurableLog> log;
};

}  // namespace millrace::ledger::testing
