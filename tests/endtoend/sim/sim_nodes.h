// SPDX-License-Identifier: Apache-2.0
//
// A whole cluster in a simulated world: real nodes with their built-in bookies on simulated disks, three fake Apache
// bookies behind real frames, a simulated ZooKeeper ensemble and a shared storage. Nodes and bookies count from 1, and
// their hosts are "node1" and "bookie1". Thread rule: the world's thread. Lifetime: the world outlives it; stop()
// before destruction.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/cluster/status.h"
#include "common/metadata/testing/simulated_ensemble.h"
#include "segmentstore/log/ledger/testing/fake_bookie_server.h"
#include "segmentstore/storage/long_term_storage.h"
#include "segmentstore/storage/testing/shared_storage.h"
#include "server/node/cluster_node.h"
#include "server/node/disk_records.h"
#include "tests/endtoend/sim/sim_servers.h"

namespace millrace::auth {
class Directory;
class Users;
}  // namespace millrace::auth
namespace millrace::controller::users {
class Follower;
}

namespace millrace::testing {

struct SimDocuments;

class SimNodes final : public SimServers {
public:
    static constexpr std::chrono::seconds kSessionTimeout{4};
    static constexpr std::uint32_t kBookies = 3;
    static constexpr std::uint16_t kKafkaPort = 9092;

    struct Roles {
        bool controller = true;
        bool store = true;
        cluster::NodeId id = cluster::kNoNode;  // by default the machine's number
    };
    enum class Mount : std::uint8_t { kWorks, kMissing, kHangs };
    // A copy of the files gives the journal's directory a new creation time, and a snapshot of the blocks does not.
    enum class Copy : std::uint8_t { kOfFiles, kOfBlocks };
    // All disks and the ensemble at one moment. Without disks, the nodes are new.
    struct Image {
        std::vector<std::shared_ptr<const sim::SimDisk::Image>> disks;
        std::map<std::string, metadata::Node> tree;
    };
    struct Options {
        std::vector<Roles> machines = std::vector<Roles>(3);
        std::uint32_t containers = 6;
        std::chrono::seconds rebalance_after{60};
        std::uint64_t tiering_window_bytes = 64 * 1024 * 1024;
        cluster::LogKind log = cluster::LogKind::kBookKeeper;
        bool changes_log = false;      // an operator changes `log` now and then, until the faults end
        bool checks_promises = false;  // audit() reports fences and entries that a built-in bookie has lost
        std::uint64_t ledger_bytes_max = 64 * 1024 * 1024;
        server::NodeBookieOptions bookie = small_bookie();  // without `listen` and `log`
        std::uint32_t zones = 0;                            // machine i lies in the zone "z" + (i % zones)
        bool guards_storage = false;                        // the nodes keep a history in the storage's documents
        bool may_refuse = false;    // a node that refuses its storage stays down; otherwise that fails the test
        bool serves_kafka = false;  // every node has a Kafka port, and needs both roles
        bool serves_tables = false;
        bool stores_users = false;  // the nodes follow the stored users, but no port asks for a login
        bool fills_disks = false;   // the own faults fill all disks and the storage at once
        // These two make a second timeline: a copy of `original`, with the same storage, on hosts named "copy-...".
        SimNodes* original = nullptr;
        const Image* image = nullptr;
    };
    static server::NodeBookieOptions small_bookie();

    SimNodes(sim::World& world, Options options);
    ~SimNodes() override;

    void start() override;
    // Every running node is ready, and running nodes serve all containers.
    bool serving() const override;
    bool at_rest() const override;
    std::string audit() const override;
    std::string replay_logs() override;
    void stop() override;
    std::vector<sim::FaultTarget> targets() override;
    // ZooKeeper lags, drops connections and ends sessions, nodes restart cleanly, and all machines lose power.
    void set_own_faults(bool on) override;
    void faults_have_ended() override { faults_ended_ = true; }
    std::vector<Endpoint> controllers() const override;
    Endpoint store_of(const std::string& segment) const override;
    std::vector<std::string> metadata_paths() const override { return ensemble_.paths(); }
    std::string describe() const override;

    void start(std::uint32_t node);
    void kill(std::uint32_t node, sim::Death death = sim::Death::kKill);
    // As SIGTERM.
    void terminate(std::uint32_t node);
    // Cuts the machine's power, and gives it a disk with this content. The node starts again unless it is down.
    void replace_disk(std::uint32_t node, const sim::SimDisk::Image& image, Copy copy);
    std::uint32_t size() const { return static_cast<std::uint32_t>(machines_.size()); }
    bool runs(std::uint32_t node) const;
    void cut_from_zookeeper(std::uint32_t node, std::chrono::nanoseconds duration);
    // From now on, a silent node does not lose its session.
    void keep_sessions() { ensemble_.options().session_timeout = std::chrono::hours{1}; }
    void expire_session(std::uint32_t node);
    void set_mount(std::uint32_t node, Mount mount);
    // See SharedStorage::Client::set_garbled(). REQUIRES: the node runs.
    void garble_storage(std::uint32_t node, bool garbled);
    // See Options::zones. Each node takes its zone at its next start.
    void set_zones(std::uint32_t zones) { zones_ = zones; }
    std::string zone_of(std::uint32_t node) const { return zones_ == 0 ? "" : "z" + std::to_string(node % zones_); }
    // As `millrace cluster set log`.
    void set_log(cluster::LogKind log);
    sim::Node& machine(std::uint32_t node);
    // Null while it does not run.
    const server::ClusterNode* node(std::uint32_t node) const;
    // The users in force there. Null while the node does not run. REQUIRES: `stores_users`.
    const auth::Users* users(std::uint32_t node) const;
    // REQUIRES: the node runs.
    auth::Directory& directory(std::uint32_t node);
    const controller::users::Follower& follower(std::uint32_t node) const;
    // The node's built-in bookie; null while its journal is not open.
    bookie::Bookie* built_in(std::uint32_t node) const;
    // A fake Apache bookie.
    ledger::testing::FakeBookie& bookie(std::uint32_t number) { return *bookies_.at(number - 1).bookie; }
    storage::SharedStorage& storage() { return options_.original ? options_.original->storage() : storage_; }
    SimDocuments& documents() { return *documents_; }
    // A command's view of the storage. See with_documents(). REQUIRES: `guards_storage`.
    std::unique_ptr<storage::LongTermStorage> open_storage(Clock& clock, const bool& is_dead, std::uint64_t& changes);
    // With `guards_storage`: the writes and removals that these nodes have begun, and why nodes have refused.
    std::uint64_t storage_changes() const { return storage_changes_; }
    const std::vector<std::string>& refusals() const { return refusals_; }
    Image image() const;
    // Replaces the cluster with the one that a restore has made: new disks, this tree and these objects.
    void start_over(const Image& image, storage::SharedStorage::Objects objects);
    // A session for the test itself.
    metadata::MetadataStore& zookeeper();
    metadata::SimulatedEnsemble& ensemble() { return ensemble_; }

    // The truth in ZooKeeper.
    const cluster::ClusterState& state() const;
    cluster::Status status() const { return cluster::status_of(state()); }
    std::optional<ledger::LogRecord> log_record(ContainerId log) const;
    // The ledgers of all logs.
    std::vector<ledger::LedgerRun> ledgers() const;
    records::DiskRecord disk_record(std::uint32_t node) const;
    // The node's /health page. REQUIRES: it runs.
    std::string health(std::uint32_t node) const;

private:
    struct Sessions;
    struct Process;
    struct Machine {
        sim::Node* host = nullptr;
        Roles roles;
        bool down = false;  // until start()
        Mount mount = Mount::kWorks;
        std::shared_ptr<Process> process{};
        std::set<ledger::LedgerId> fenced{};     // its bookie has confirmed these fences
        std::vector<bookie::HeldLedger> held{};  // at the last check
        std::uint64_t birth = 1;                 // of its journal's directory
        bool was_replaced = false;               // its disk, at any time
        bool awaits_verdict = false;             // no start has judged the replaced disk yet
    };
    struct Bookie {
        sim::Node* host = nullptr;
        std::shared_ptr<ledger::testing::FakeBookie> bookie;
        std::unique_ptr<ledger::testing::FakeBookieServer> server;
    };

    Task<void> live(std::uint32_t node, std::shared_ptr<Process> process);
    Task<Result<void>> serve(std::uint32_t node, Process& process);
    Task<Result<void>> guard_storage(std::uint32_t node, Process& process,
                                     std::unique_ptr<storage::ObjectStorage>& storage);
    segmentstore::Port open_kafka(Process& process, const std::string& host, const std::string& cluster);
    Task<void> load_tree(const Image& image);
    std::string host_name(const std::string& name) const { return options_.original ? "copy-" + name : name; }
    Task<void> register_bookies();
    Task<void> keep_house();
    void strike();
    Task<void> cut_all_power();
    Task<void> fill_all_disks();
    void die(std::uint32_t node, sim::Death death);
    void restart_soon(std::uint32_t node);
    Task<void> write_log(cluster::LogKind log);
    Task<void> watch_promises(std::uint32_t node, std::shared_ptr<Process> process);
    void check_promises(std::uint32_t node, const bookie::Bookie& store, bool is_verdict = false);

    sim::World& world_;
    const Options options_;
    std::uint32_t zones_ = options_.zones;
    SeededRandom random_;
    metadata::SimulatedEnsemble ensemble_;
    storage::SharedStorage storage_;
    std::shared_ptr<SimDocuments> documents_;  // null without `guards_storage`
    std::uint64_t storage_changes_ = 0;
    std::vector<std::string> refusals_;
    std::vector<Machine> machines_;
    std::vector<Bookie> bookies_;
    std::unique_ptr<Sessions> own_sessions_;
    mutable cluster::ClusterState state_;
    mutable metadata::ChangeId state_at_;
    std::string broken_promises_;
    std::size_t tasks_ = 0;  // stop() waits for them
    bool own_faults_ = false;
    bool faults_ended_ = false;
    bool stopping_ = false;
};

}  // namespace millrace::testing
