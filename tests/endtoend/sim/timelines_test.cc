// SPDX-License-Identifier: Apache-2.0
//
// Goal: a copy of a whole cluster changes nothing in the storage that it shares with its original, and the original
// loses nothing. Faults of the storage, of ZooKeeper and of the nodes never make the original give up its storage.
// Method: copy all disks and the ensemble at a random moment. Start the copy beside the original, or after the
// original has stored more and died. Then restart the original, and read everything.
#include <gtest/gtest.h>

#include <cstdlib>
#include <thread>

#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/streams/stream_admin.h"
#include "client/writer/writer_core.h"
#include "common/telemetry/log.h"
#include "tests/endtoend/sim/sim_documents.h"
#include "tests/endtoend/sim/sim_nodes.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

const bool kTimelinesLogLittle = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

class TwoTimelines {
public:
    explicit TwoTimelines(std::uint64_t seed) : world_{seed} {}
    ~TwoTimelines() {
        if (writer_) world_.run([this] { return writer_->stop(); });
        if (client_) world_.run([this] { return client_->close(); });
        if (copy_) copy_->stop();
        original_.stop();
    }

    // Returns the first violation, or an empty string.
    std::string run() {
        original_.start();
        if (!await_original()) return failure("the first start");
        open_writer();
        set_faults(random_.one_in(2));
        for (auto rounds = random_.between(1, 8); rounds > 0; --rounds) write(10s);
        const bool is_rollback = random_.one_in(2);
        // The copy of a resting cluster has the same chain as its original.
        const bool rests = random_.one_in(2);
        if (rests) {
            set_faults(false);
            if (!await_original()) return failure("the end of the faults");
            world_.run_for(30s);
        }
        const SimNodes::Image image = original_.image();
        set_faults(false);
        if (!await_original()) return failure("the end of the faults");
        if (is_rollback && !store_more_and_die()) return failure("more objects");

        SimNodes::Options options = cluster_options();
        options.original = &original_;
        options.image = &image;
        copy_.emplace(world_, options);
        copy_->start();
        if (!is_rollback && !rests) write(10s);
        const auto has_ended = [this] { return copy_->refusals().size() == 3 || copy_->storage_changes() > 0; };
        if (!world_.run_until(has_ended, 2min)) return "the copy runs: " + copy_->describe();
        if (copy_->storage_changes() > 0) return "the copy has changed the storage";

        kill_original();
        original_.start();
        write(1s);
        if (!await_original()) return failure("the last start");
        const std::uint64_t read = world_.run([this] { return count_events(); });
        return read == written_ ? "" : "read " + std::to_string(read) + " of " + std::to_string(written_) + " events";
    }

private:
    static SimNodes::Options cluster_options() {
        return {.containers = 3,
                .tiering_window_bytes = 64 * 1024,
                .log = cluster::LogKind::kBuiltIn,
                .guards_storage = true,
                .may_refuse = true};
    }

    void set_faults(bool on) {
        original_.set_own_faults(on);
        original_.documents().fails_one_in = on ? random_.between(3, 30) : 0;
    }

    void open_writer() {
        client_.emplace(runtime_, client::Home{runtime_.executor, std::this_thread::get_id()}, rpc_,
                        original_.controllers(), client::Timeouts{.connect = 10min, .retry = 0s});
        client::StreamAdmin admin{*client_};
        MR_CHECK(world_.run([&] { return admin.create_scope(stream_.scope); }).ok());
        MR_CHECK(world_.run([&] { return admin.create_stream(stream_, {.min_segments = 6}); }).ok());
        writer_ = world_.run([this] { return client::WriterCore::open(*client_, stream_, {}); }).value();
    }

    // Writes more than a window, and waits up to `pause_max`.
    void write(std::chrono::milliseconds pause_max) {
        world_.run([this]() -> Task<void> {
            for (int i = 0; i < 12; ++i, ++written_) {
                const auto count = [this](const Result<void>& outcome) { acknowledged_ += outcome.ok(); };
                MR_CHECK(writer_->write((i + 0.5) / 12, std::string(20'000, 'e'), count).ok());
            }
            co_return;
        });
        world_.run_for(std::chrono::milliseconds{random_.between(0, pause_max.count())});
    }

    bool await_original() {
        const auto is_done = [this] {
            return !original_.refusals().empty() || (original_.serving() && acknowledged_ == written_);
        };
        return world_.run_until(is_done, 3min) && original_.refusals().empty();
    }

    bool store_more_and_die() {
        const std::uint64_t before = original_.storage_changes();
        write(1s);
        if (!await_original() || !world_.run_until([&] { return original_.storage_changes() > before; }, 10min))
            return false;
        world_.run_for(10s);
        kill_original();
        return true;
    }

    void kill_original() {
        for (const std::uint32_t node : {1, 2, 3}) original_.kill(node, sim::Death::kPowerCut);
    }

    Task<std::uint64_t> count_events() {
        const auto core = (co_await client::ReaderCore::open(*client_, stream_, {})).value();
        client::Consumer consumer{core->handover(), core->start_position(), [core] { core->resume(); }};
        std::uint64_t events = 0;
        for (const MonotonicTime until = world_.now() + 1min; events < written_ && world_.now() < until;) {
            const auto next = consumer.poll();
            if (next && !*next) break;
            if (next) ++events;
            if (!next) co_await core->wait_arrived(until);
        }
        co_await core->stop();
        co_return events;
    }

    std::string failure(const std::string& step) const {
        if (!original_.refusals().empty()) return "the original has stopped: " + original_.refusals().front();
        return "waited in vain for " + step + ": " + original_.describe();
    }

    sim::World world_;
    SeededRandom random_{world_.fork_seed()};
    sim::Node& client_host_ = world_.add_node("client");
    const Runtime runtime_ = client_host_.runtime();
    sim::SimRpc rpc_{world_, client_host_};
    const StreamName stream_{"s", "t"};
    SimNodes original_{world_, cluster_options()};
    std::optional<SimNodes> copy_;
    std::optional<client::ClientCore> client_;
    std::shared_ptr<client::WriterCore> writer_;
    std::uint64_t written_ = 0;
    std::uint64_t acknowledged_ = 0;
};

class SimTimelines : public sim::SeededTest {};

TEST_P(SimTimelines, TheCopyChangesNothingAndTheOriginalLosesNothing) {
    EXPECT_EQ(TwoTimelines{seed()}.run(), "");
    expect_error_lines("process is dead");
    expect_error_lines("the storage is away");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimTimelines, sim::seeds(12), sim::seed_name);

TEST(SimTimelinesMutants, AreCaught) {
    for (const char* mistake : {"history.starts_without_asking", "history.never_answers", "history.link_before_record",
                                "history.judges_by_old_record"}) {
        const sim::ScopedMutant mutant{mistake};
        std::uint64_t seed = 1;
        while (seed <= 50 && TwoTimelines{seed}.run().empty()) ++seed;
        EXPECT_LE(seed, 50u) << mistake;
    }
}

}  // namespace
}  // namespace millrace::testing
