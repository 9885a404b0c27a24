// SPDX-License-Identifier: Apache-2.0
//
// Goal: `admin recover` loses nothing that it promises to keep, whenever the operator runs it and however often it
// dies. Method: write to a cluster under faults. At a random moment, recover it beside its living nodes, with or
// without force, or cut all power and recover it from its disks. Then read from the cluster that owns the storage.
#include <gtest/gtest.h>

#include <thread>

#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/streams/stream_admin.h"
#include "client/writer/writer_core.h"
#include "common/sim/sim_disk_image.h"
#include "segmentstore/storage/history/history_folder.h"
#include "server/node/unfinished_cluster.h"
#include "server/recovery/metadata_copies.h"
#include "server/recovery/recover.h"
#include "tests/endtoend/sim/sim_documents.h"
#include "tests/endtoend/sim/sim_nodes.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

class Recoveries {
public:
    explicit Recoveries(std::uint64_t seed) : world_{seed} {}
    ~Recoveries() {
        disconnect();
        if (new_) new_->stop();
        old_.stop();
    }

    void run() {
        old_.start();
        ASSERT_TRUE(world_.run_until([this] { return old_.serving(); }, 1min));
        // The only copy of the metadata may be older than the stream.
        save_metadata();
        create_stream();
        if (random_.one_in(2)) save_metadata();
        const bool has_faults = random_.one_in(2);
        old_.set_own_faults(has_faults);
        old_.documents().fails_one_in = has_faults ? random_.between(20, 200) : 0;
        for (auto rounds = random_.between(1, 8); rounds > 0; --rounds) write(random_.one_in(2) ? 10s : 10ms);
        random_.one_in(2) ? recover_from_disks() : recover_beside_nodes(has_faults);
    }

private:
    static constexpr std::size_t kKeys = 6;
    // For each key, the number of its first events.
    using Counts = std::vector<std::uint64_t>;

    static SimNodes::Options cluster_options() {
        return {.containers = 3,
                .tiering_window_bytes = 64 * 1024,
                .log = cluster::LogKind::kBuiltIn,
                .guards_storage = true,
                .may_refuse = true};
    }

    void recover_from_disks() {
        old_.set_own_faults(false);
        for (const std::uint32_t node : {1, 2, 3}) old_.kill(node, sim::Death::kPowerCut);
        world_.run_for(1s);  // for the acknowledgements that are under way
        mount_old_disks();
        ASSERT_TRUE(recover().ok());
        start_new_cluster();
        expect_events(acknowledged_);
    }

    void recover_beside_nodes(bool has_faults) {
        request_.force = random_.one_in(3);
        const Result<void> recovered = recover();
        old_.set_own_faults(false);
        // Only faults can keep the nodes from answering.
        if (!has_faults) ASSERT_EQ(recovered.ok(), request_.force) << recovered.error().to_string();
        if (!recovered && changes_ == 0) {
            MR_PROBE("endtoend.recovery_refused");
            write(1s);
            ASSERT_TRUE(world_.run_until([this] { return acknowledged_ == written_; }, 3min)) << old_.describe();
            EXPECT_EQ(old_.refusals(), std::vector<std::string>{});
            return expect_events(written_);
        }
        ASSERT_TRUE(recovered.ok()) << recovered.error().to_string();
        MR_PROBE("endtoend.recovery_ends_cluster");
        old_.documents().fails_one_in = 0;
        // A node reads the new id through its own mount, which the simulated documents do not use.
        for (const std::uint32_t node : {1, 2, 3}) {
            const Runtime runtime = old_.machine(node).runtime();
            (void)world_.run([&] { return storage::open_storage(runtime, "/storage", storage::IfMissing::kFormat); });
        }
        world_.run_for(1min);
        // A node that was just starting waits for its storage instead, and serves nothing.
        for (const std::uint32_t node : {1, 2, 3})
            ASSERT_TRUE(!old_.runs(node) || old_.health(node).find("starting") != std::string::npos) << old_.describe();
        start_new_cluster();
        expect_events(Counts(kKeys));
    }

    // Repeats the command after each death and each failure of the storage.
    Result<void> recover() {
        for (int deaths = static_cast<int>(random_.between(0, 3));; --deaths) {
            const auto is_dead = std::make_shared<bool>();
            const std::shared_ptr session = world_.run([this] { return ensemble_.open(tool_.runtime()); }).value();
            // The command first waits for the answers of living nodes.
            const auto lives = std::chrono::milliseconds{random_.between(0, 150)} +
                               (request_.force ? 0s : std::chrono::seconds{storage::kHistoryPatience});
            const auto die = [is_dead, session] {
                *is_dead = true;
                session->die();
            };
            const MonotonicTime death = deaths > 0 ? world_.now() + lives : MonotonicTime::max();
            std::optional<Result<void>> result;
            world_.spawn_on(tool_, [&]() -> Task<void> {
                const Runtime runtime = tool_.runtime();
                result = co_await recovery::recover_cluster(runtime, session.get(), request_,
                                                            old_.open_storage(runtime.clock, *is_dead, changes_));
            });
            if (!world_.run_until([&] { return result.has_value(); },
                                  std::min<std::chrono::nanoseconds>(death - world_.now(), 1h))) {
                MR_PROBE("endtoend.recovery_killed");
                die();
            }
            MR_CHECK(world_.run_until([&] { return result.has_value(); }, 1h));
            world_.run([&] { return session->close(); });
            const metadata::Node* const note = ensemble_.peek(std::string{cluster::kSettingsPath});
            if (note != nullptr && !note->value.starts_with(server::kUnfinishedMark)) return ok();
            if (!*is_dead && !result->error().is(ErrorCode::kUnavailable)) return *result;
        }
    }

    void save_metadata() {
        const bool is_dead = false;
        std::uint64_t changes = 0;
        const auto storage = old_.open_storage(runtime_.clock, is_dead, changes);
        MR_CHECK(world_.run([&] { return recovery::save_metadata(runtime_, old_.zookeeper(), *storage); }).ok());
    }

    void mount_old_disks() {
        sim::SimDisk::Image all;
        for (const std::uint32_t node : {1, 2, 3}) {
            const std::string mount = "/node" + std::to_string(node);
            const auto image = old_.machine(node).disk().image();
            for (const auto& [path, bytes] : image->files) all.files.emplace(mount + path, bytes);
            for (const std::string& path : image->directories) all.directories.insert(mount + path);
            all.directories.insert(mount);
            request_.node_directories.push_back(mount + "/data");
        }
        tool_.crash();
        tool_.disk().load(all);
        server::NodeIdentity identity;
        identity.cluster.fill(std::byte{'c'});
        for (const std::string& directory : request_.node_directories) {
            ++identity.node;
            MR_CHECK(
                world_.run([&] { return server::write_identity(tool_.runtime().disk, directory, identity); }).ok());
        }
    }

    void start_new_cluster() {
        disconnect();
        old_.documents().fails_one_in = 0;
        for (const std::string& path : ensemble_.paths()) image_.tree[path] = *ensemble_.peek(path);
        SimNodes::Options options = cluster_options();
        options.original = &old_;
        options.image = &image_;
        new_.emplace(world_, options);
        new_->start();
        ASSERT_TRUE(world_.run_until([this] { return new_->serving(); }, 2min)) << new_->describe();
        EXPECT_EQ(new_->refusals(), std::vector<std::string>{});
        connect(*new_);
    }

    void connect(const SimNodes& nodes) {
        client_.emplace(runtime_, client::Home{runtime_.executor, std::this_thread::get_id()}, rpc_,
                        nodes.controllers(), client::Timeouts{.connect = 10min, .retry = 0s});
    }

    void disconnect() {
        if (writer_) world_.run([this] { return writer_->stop(); });
        writer_.reset();
        if (client_) world_.run([this] { return client_->close(); });
        client_.reset();
    }

    void create_stream() {
        connect(old_);
        client::StreamAdmin admin{*client_};
        MR_CHECK(world_.run([&] { return admin.create_scope(stream_.scope); }).ok());
        MR_CHECK(world_.run([&] { return admin.create_stream(stream_, {.min_segments = 4}); }).ok());
        writer_ = world_.run([this] { return client::WriterCore::open(*client_, stream_, {}); }).value();
    }

    void write(std::chrono::milliseconds pause_max) {
        world_.run([this]() -> Task<void> {
            for (auto events = random_.between(1, 30); events > 0; --events) {
                const std::size_t key = random_.between(0, kKeys);
                const auto count = [this, key](const Result<void>& outcome) { acknowledged_[key] += outcome.ok(); };
                const std::string event = name_of(key, written_[key]++) + std::string(random_.between(0, 20'000), 'e');
                MR_CHECK(writer_->write((static_cast<double>(key) + 0.5) / kKeys, event, count).ok());
            }
            co_return;
        });
        world_.run_for(std::chrono::milliseconds{random_.between(0, pause_max.count())});
    }

    static std::string name_of(std::size_t key, std::uint64_t number) {
        return std::to_string(key) + " " + std::to_string(number) + " ";
    }

    // Each key has its first events, in order and without a gap.
    void expect_events(const Counts& at_least) {
        if (::testing::Test::HasFatalFailure()) return;
        Counts read(kKeys);
        world_.run([&] { return read_events(read); });
        for (std::size_t key = 0; key < kKeys; ++key) EXPECT_GE(read[key], at_least[key]) << "key " << key;
    }

    Task<void> read_events(Counts& read) {
        client::StreamAdmin admin{*client_};
        const Result<void> sealed = co_await admin.seal(stream_);
        // The storage may not have heard of the stream.
        if (!sealed) {
            EXPECT_TRUE(sealed.error().is(ErrorCode::kNotFound)) << sealed.error().to_string();
            co_return;
        }
        const auto core = (co_await client::ReaderCore::open(*client_, stream_, {})).value();
        client::Consumer consumer{core->handover(), core->start_position(), [core] { core->resume(); }};
        const MonotonicTime until = world_.now() + 1min;
        for (auto next = consumer.poll(); world_.now() < until; next = consumer.poll()) {
            if (!next) {
                co_await core->wait_arrived(until);
                continue;
            }
            EXPECT_TRUE(next->ok()) << next->error().to_string();
            if (!next->ok() || (*next)->outcome != EventReader::Outcome::kEvent) break;
            const std::string_view event = as_text((*next)->event.payload.view());
            const auto key = static_cast<std::size_t>(event.front() - '0');
            EXPECT_TRUE(event.starts_with(name_of(key, read.at(key)++))) << event.substr(0, 20);
        }
        EXPECT_LT(world_.now(), until);
        co_await core->stop();
    }

    sim::World world_;
    SeededRandom random_{world_.fork_seed()};
    sim::Node& client_host_ = world_.add_node("client");
    sim::Node& tool_ = world_.add_node("tool");
    const Runtime runtime_ = client_host_.runtime();
    sim::SimRpc rpc_{world_, client_host_};
    const StreamName stream_{"s", "t"};
    SimNodes old_{world_, cluster_options()};
    metadata::SimulatedEnsemble ensemble_{world_.executor(), world_.clock(), world_.fork_seed()};  // of the new cluster
    recovery::RecoverRequest request_{
        .cluster = {}, .report = [](const recovery::RecoveryReport&) { return std::string{"a report"}; }};
    std::uint64_t changes_ = 0;  // by the command
    SimNodes::Image image_;
    std::optional<SimNodes> new_;
    std::optional<client::ClientCore> client_;
    std::shared_ptr<client::WriterCore> writer_;
    Counts written_ = Counts(kKeys);
    Counts acknowledged_ = Counts(kKeys);
};

class SimRecoveries : public sim::SeededTest {};

TEST_P(SimRecoveries, KeepWhatTheyPromiseAtAnyMoment) {
    Recoveries{seed()}.run();
    expect_error_lines("process is dead");
    expect_error_lines("the storage is away");
    expect_error_lines("another storage is in its place");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimRecoveries, sim::seeds(12), sim::seed_name);

}  // namespace
}  // namespace millrace::testing
