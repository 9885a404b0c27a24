// SPDX-License-Identifier: Apache-2.0
//
// A controller and a segment store on one or two simulated machines. Their processes get killed, lose power or stop on
// disk failures, and a simulated init system restarts them.
// Thread rule: the world's thread. Lifetime: the world outlives it; stop() before destruction.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/metadata/testing/memory_metadata_store.h"
#include "common/runtime/network.h"
#include "common/sim/world.h"
#include "tests/endtoend/sim/sim_servers.h"
#include "tests/history/history.h"

namespace millrace::testing {

class SimCluster final : public SimServers {
public:
    struct Options {
        bool one_machine = true;
        std::uint32_t containers = 4;
        std::uint64_t seed = 0;
        // Whether disks may fail, which stops their processes. If not, no process may exit by itself.
        bool disks_fail = false;
        std::string site{};  // begins the names of the machines
        std::optional<std::uint64_t> epochs_before_head{};
        bool serves_tables = false;
    };

    // Records faults and process exits in `history`.
    SimCluster(sim::World& world, Options options, history::History& history);
    ~SimCluster() override;

    void start() override;
    bool serving() const override;
    std::string replay_logs() override;
    void stop() override;
    std::vector<sim::FaultTarget> targets() override;
    // These faults close and reopen the store's containers while its connections stay open.
    void set_own_faults(bool on) override { moving_containers_ = on; }
    std::vector<Endpoint> controllers() const override;
    Endpoint store_of(const std::string&) const override { return store(); }
    std::vector<std::string> metadata_paths() const override { return metadata_->tree.paths(); }
    std::string describe() const override;

private:
    struct Process;
    struct Machine;

    Endpoint store() const;
    void begin(std::size_t index);
    void end(std::size_t index, sim::Death death);
    // Ends a process that cannot continue, and restarts it a little later.
    void give_up(std::size_t index, const std::shared_ptr<Process>& process, std::string reason);
    void bury(std::shared_ptr<Process> process);
    Task<void> run(std::size_t index, std::shared_ptr<Process> process);
    Task<void> move_containers(std::weak_ptr<Process> process);
    Task<Result<void>> start_programs(std::size_t index, std::shared_ptr<Process> process);

    sim::World& world_;
    const Options options_;
    history::History& history_;
    SeededRandom random_;
    std::shared_ptr<metadata::MemoryEnsemble> metadata_ = std::make_shared<metadata::MemoryEnsemble>();
    std::vector<std::unique_ptr<Machine>> machines_;
    std::size_t burials_ = 0;
    bool stopping_ = false;
    bool moving_containers_ = false;
};

}  // namespace millrace::testing
