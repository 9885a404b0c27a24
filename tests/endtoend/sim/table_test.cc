// SPDX-License-Identifier: Apache-2.0
//
// Goal: an update of a table takes effect at most once, and only on the table that its caller opened.
// Method: clients lose replies, and the network holds their requests back and delivers them later, while nodes restart.
// Each put has a value of its own, so an update that takes effect twice makes its key's history not linearizable.
#include <gtest/gtest.h>

#include <thread>

#include "client/streams/stream_admin.h"
#include "client/table/batcher.h"
#include "client/table/calls.h"
#include "client/table/iterator.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "segmentstore/tables/receipts.h"
#include "segmentstore/tables/testing/key_history.h"
#include "tests/endtoend/sim/reply_faults.h"
#include "tests/endtoend/sim/sim_nodes.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using client::table::Batcher;
using Kind = Batcher::Kind;
using Outcomes = std::vector<Result<Batcher::Outcome>>;
using tables::KeyOperation;

// Shows each request to a function, which may swallow it. The connection then breaks.
class RequestTap final : public Network {
public:
    using Swallows = std::function<bool(const wire::Message&)>;

    RequestTap(Network& inner, Swallows swallows) : inner_{inner}, swallows_{std::move(swallows)} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        return inner_.resolve(std::move(host), deadline);
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        MR_CO_TRY(auto stream, co_await inner_.connect(std::move(endpoint), deadline));
        co_return std::make_unique<Stream>(std::move(stream), swallows_);
    }
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        return inner_.listen(std::move(endpoint));
    }

private:
    class Stream final : public ByteStream {
    public:
        Stream(std::unique_ptr<ByteStream> inner, const Swallows& swallows)
            : inner_{std::move(inner)}, swallows_{swallows} {}

        Task<Result<std::size_t>> read_some(MutableByteView into) override {
            Result<std::size_t> count = co_await inner_->read_some(into);
            co_return is_broken_ ? broken() : count;
        }
        Task<Result<void>> write(std::span<const ByteView> pieces) override {
            for (const ByteView piece : pieces) unsent_.append(piece);
            while (unsent_.size() >= wire::kFrameHeaderBytes) {
                const wire::FrameHeader header = wire::read_frame_header(unsent_.view());
                const std::size_t size = wire::kFrameHeaderBytes + static_cast<std::size_t>(header.length);
                if (unsent_.size() < size) break;
                const Bytes frame = Bytes::copy_of(unsent_.view().first(size));
                unsent_.erase(unsent_.begin(), unsent_.begin() + static_cast<std::ptrdiff_t>(size));
                if (swallows_(wire::decode({header.type, frame.slice(wire::kFrameHeaderBytes)}).value())) {
                    is_broken_ = true;
                    inner_->close();
                    co_return broken();
                }
                const ByteView whole = frame.view();
                MR_CO_TRY_VOID(co_await inner_->write({&whole, 1}));
            }
            co_return ok();
        }
        void close() override { inner_->close(); }
        std::string peer() const override { return inner_->peer(); }

    private:
        static Error broken() { return {ErrorCode::kUnavailable, "the connection broke", Fate::kUnknown}; }

        const std::unique_ptr<ByteStream> inner_;
        const Swallows& swallows_;
        ByteBuffer unsent_;
        bool is_broken_ = false;
    };

    Network& inner_;
    const Swallows swallows_;
};

// A cluster with a table, a client behind the faults, and a healthy one that delivers the late requests.
class TableWorld {
public:
    TableWorld(std::uint64_t seed, int partitions) : world{seed} {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        for (const std::uint32_t node : {1, 2, 3}) nodes.start(node);
        MR_CHECK(world.run_until([this] { return nodes.at_rest(); }, 1min));
        const client::Home home{runtime.executor, std::this_thread::get_id()};
        faulty.emplace(with_network(runtime, tap_), home, rpc_, nodes.controllers(), client::Timeouts{1min, 0s});
        healthy_.emplace(runtime, home, rpc_, nodes.controllers(), client::Timeouts{1min, 0s});
        client::StreamAdmin admin{*healthy_};
        world.run([&] { return admin.create_scope("s"); }).value();
        create(partitions);
    }
    ~TableWorld() {
        world.run([this] { return faulty->close(); });
        world.run([this] { return healthy_->close(); });
        nodes.stop();
    }

    void restart_all() {
        for (const std::uint32_t node : {1, 2, 3}) nodes.kill(node);
        for (const std::uint32_t node : {1, 2, 3}) nodes.start(node);
        MR_CHECK(world.run_until([this] { return nodes.serving(); }, 2min));
    }
    void create(int partitions) {
        world.run([&] { return client::table::create_table(healthy_->controller, name_, {partitions, 4, 0}); }).value();
        auto layout = world.run([this] { return client::table::fetch_layout(healthy_->controller, name_); }).value();
        table = std::make_shared<client::table::TableCore>(*faulty, window_, std::move(layout), TableOptions{10min});
        batcher = std::make_shared<Batcher>(table);
    }
    void remove_table() {
        world.run([this] { return client::table::delete_table(healthy_->controller, name_); }).value();
    }

    client::table::Batch batch(int key, std::string_view value = {}, TableVersion expected = {}) const {
        return table->layout().batch({std::to_string(key)}, value, expected).value();
    }
    Outcomes all_at_once(Kind kind, std::vector<client::table::Batch> batches) {
        Outcomes outcomes(batches.size());
        const auto run = [&](std::size_t index) -> Task<Result<void>> {
            outcomes[index] = co_await batcher->run(kind, std::move(batches[index]));
            co_return ok();
        };
        world.run([&] { return for_each_at_once(runtime.executor, batches.size(), run, batches.size()); }).value();
        return outcomes;
    }
    Result<Batcher::Outcome> one(Kind kind, client::table::Batch batch) {
        return all_at_once(kind, {std::move(batch)}).at(0);
    }
    std::string value_of(int key) {
        const std::optional<TableEntry> entry = one(Kind::kGet, batch(key)).value().entry;
        return entry ? entry->value : "missing";
    }

    // Makes one attempt at the segment's present store.
    Task<Result<wire::Message>> deliver(wire::Message request) {
        const auto segment_of = [](const auto& message) -> std::string {
            if constexpr (requires { message.segment; }) return message.segment;
            return {};
        };
        const std::string segment = std::visit(segment_of, request);
        const SegmentId partition{std::stoll(segment.substr(segment.rfind('/') + 1))};
        const auto make = [&request](wire::RequestId id) {
            *wire::request_id_in(request) = id;
            return request;
        };
        client::Retry retry{runtime.clock, 1min, 1min};
        co_return co_await healthy_->pool.call(table->layout().stream(), partition, make, retry, 5s,
                                               Permission::kReadUpdate);
    }
    // Returns the reply of the segment's store.
    wire::Message deliver_now(const wire::Message& request) {
        Result<wire::Message> reply;
        for (int attempt = 0; attempt < 100 && !reply; ++attempt) {
            world.run_for(200ms);
            reply = world.run([&] { return deliver(request); });
        }
        return reply.value();
    }

    sim::World world;
    sim::Node& host = world.add_node("client");
    const Runtime runtime = host.runtime();
    SimNodes nodes{world, {.containers = 2, .serves_tables = true}};
    const std::shared_ptr<ReplyFaults> reply_faults = std::make_shared<ReplyFaults>();
    std::function<bool()> holds_update = [] { return false; };
    std::vector<wire::Message> held;
    std::map<wire::FrameType, int> requests;
    std::int64_t entries_asked = 0;  // by scans
    std::optional<client::ClientCore> faulty;
    std::shared_ptr<client::table::TableCore> table;
    std::shared_ptr<Batcher> batcher;

private:
    bool swallows(const wire::Message& request) {
        using enum wire::FrameType;
        const wire::FrameType type = wire::type_of(request);
        ++requests[type];
        if (const auto* const scan = std::get_if<wire::ReadTableKeys>(&request))
            entries_asked += scan->suggested_key_count;
        if ((type != kChangeTable && type != kUpdateTableEntries && type != kRemoveTableKeys) || !holds_update())
            return false;
        held.push_back(request);
        return true;
    }

    const TableName name_{"s", "t"};
    sim::SimRpc rpc_{world, host};
    NetworkWithReplyFaults network_{runtime.network, runtime.clock, world.fork_seed(), reply_faults};
    RequestTap tap_{network_, [this](const wire::Message& request) { return swallows(request); }};
    std::optional<client::ClientCore> healthy_;
    client::table::SendWindow window_;
};

class TableChaos : public TableWorld {
public:
    explicit TableChaos(std::uint64_t seed) : TableWorld{seed, 2} {}

    // Returns whether all keys are linearizable.
    bool run() {
        reply_faults->lose_one_in = 25;
        reply_faults->late_max = 100ms;
        holds_update = [this] { return random_.one_in(12); };
        for (int i = 0; i < users_; ++i) world.spawn_on(host, [this] { return use(); });
        world.spawn_on(host, [this] { return deliver_late(); });
        for (int restarts = 0; restarts < 2; ++restarts) {
            const std::uint64_t enough = ticks_ + random_.between(20, 150);
            world.run_until([&] { return ticks_ >= enough || users_ == 0; }, 10min);
            const auto node = static_cast<std::uint32_t>(random_.between(1, 4));
            nodes.kill(node, random_.one_in(2) ? sim::Death::kKill : sim::Death::kPowerCut);
            world.run_for(std::chrono::seconds{random_.between(0, 12)});
            nodes.start(node);
        }
        MR_CHECK(world.run_until([this] { return is_delivered_; }, 1h));
        for (int key = 0; key < kKeys; ++key) world.run([&] { return get(key); });
        return std::ranges::all_of(keys_, [](const Key& key) { return tables::is_linearizable(key.history); });
    }

    int unknown_fates = 0;

private:
    static constexpr int kKeys = 5;
    struct Key {
        std::vector<KeyOperation> history;
        // As a user last saw them.
        std::uint64_t value = 0;
        TableVersion version = TableVersion::absent();
    };

    Task<void> use() {
        for (int left = 50; left > 0; --left) {
            const auto key = static_cast<int>(random_.between(0, kKeys));
            co_await (random_.one_in(2) ? get(key) : update(key));
            co_await sleep_for(runtime.clock, std::chrono::microseconds{random_.between(1, 5000)});
        }
        --users_;
    }

    Task<void> deliver_late() {
        while (users_ > 0 || !held.empty()) {
            co_await sleep_for(runtime.clock, std::chrono::milliseconds{random_.between(1, 200)});
            if (held.empty()) continue;
            std::swap(held.back(), held[random_.between(0, held.size())]);
            wire::Message request = std::move(held.back());
            held.pop_back();
            (void)co_await deliver(std::move(request));
        }
        is_delivered_ = true;
    }

    Task<void> get(int number) {
        const std::uint64_t began = ++ticks_;
        const std::optional<TableEntry> entry = (co_await batcher->run(Kind::kGet, batch(number))).value().entry;
        Key& key = keys_.at(static_cast<std::size_t>(number));
        saw(key, entry ? std::stoull(entry->value) : 0, entry ? entry->version : TableVersion::absent());
        key.history.push_back({began, ++ticks_, key.value});
    }

    Task<void> update(int number) {
        Key& key = keys_.at(static_cast<std::size_t>(number));
        KeyOperation operation{++ticks_};
        const std::uint64_t value = random_.one_in(4) ? 0 : ticks_;
        operation.writes = value;
        if (random_.one_in(2)) operation.expects = key.value;
        const auto outcome = co_await batcher->run(value == 0 ? Kind::kRemove : Kind::kPut,
                                                   batch(number, value == 0 ? "" : std::to_string(value),
                                                         operation.expects ? key.version : TableVersion::any()));
        if (outcome && value != 0) saw(key, value, outcome->versions.at(0));
        operation.conflicted = !outcome && outcome.error().is(ErrorCode::kVersionMismatch);
        if (outcome || operation.conflicted) {
            operation.ended = ++ticks_;
        } else {
            EXPECT_EQ(outcome.error().fate(), Fate::kUnknown) << outcome.error().to_string();
            ++unknown_fates;
        }
        key.history.push_back(operation);
    }

    static void saw(Key& key, std::uint64_t value, TableVersion version) {
        key.value = value;
        key.version = version;
    }

    Random& random_ = world.random();
    std::array<Key, kKeys> keys_;
    std::uint64_t ticks_ = 0;
    int users_ = 5;
    bool is_delivered_ = false;
};

class TableUpdates : public sim::SeededTest {
protected:
    TableUpdates() { expect_error_lines("process is dead"); }
};

TEST_P(TableUpdates, TakeEffectOnceAndHaveAKnownFate) {
    TableChaos chaos{seed()};
    EXPECT_TRUE(chaos.run());
    EXPECT_EQ(chaos.unknown_fates, 0);
}

TEST_P(TableUpdates, TakeEffectAtMostOnceWithoutTickets) {
    const sim::ScopedMutant like_pravega{"tables.no_tickets"};
    TableChaos chaos{seed()};
    EXPECT_TRUE(chaos.run());
    EXPECT_EQ(chaos.requests[wire::FrameType::kChangeTable], 0);
}

INSTANTIATE_TEST_SUITE_P(Seeds, TableUpdates, sim::seeds(3), sim::seed_name);

TEST(TableMutants, EachBlindRepeatIsCaught) {
    for (const char* const mistake : {"tables.ignore_receipts", "tables.repeat_blindly"}) {
        const sim::ScopedMutant mutant{mistake};
        std::uint64_t seed = 1;
        while (seed < 20 && TableChaos{seed}.run()) ++seed;
        EXPECT_LT(seed, 20u) << mistake;
    }
}

TEST(TableRequests, ALateCopyChangesNothingAfterARestartAnEvictionOrANewTable) {
    TableWorld test{1, 1};
    test.one(Kind::kPut, test.batch(1, "old")).value();
    test.holds_update = [&test] { return test.held.empty(); };
    EXPECT_EQ(test.one(Kind::kPut, test.batch(1, "late", TableVersion::absent())).error().code(),
              ErrorCode::kVersionMismatch);
    test.one(Kind::kRemove, test.batch(1)).value();
    const wire::Message late = test.held.at(0);
    test.restart_all();
    EXPECT_EQ(std::get<wire::TableChanged>(test.deliver_now(late)).verdicts, Bytes::copy_of("\1"));

    const client::table::Batch other = test.batch(2, "other");
    const auto put_as_new_writer = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(const auto ticket, co_await test.table->ticket(other.partition));
        const wire::ChangeTable request{
            0, "", "", static_cast<std::int64_t>(index), 1, ticket.value(), false, other.entries, {1}};
        MR_CO_TRY_VOID(co_await test.table->change(other.partition, request, 1));
        co_return ok();
    };
    test.world
        .run([&] { return for_each_at_once(test.runtime.executor, tables::Receipts::kMax, put_as_new_writer, 512); })
        .value();
    // A scan makes the receipts reach the local store.
    test.world.run([&] { return client::table::first_keys(test.table, test.table->layout().spans({}).value(), 1); })
        .value();
    test.restart_all();
    EXPECT_TRUE(std::get<wire::TableChanged>(test.deliver_now(late)).is_outdated);
    EXPECT_EQ(test.value_of(1), "missing");
    EXPECT_TRUE(test.one(Kind::kPut, test.batch(1, "new", TableVersion::absent())).ok())
        << "the evicted writer goes on";

    test.remove_table();
    test.create(1);
    EXPECT_EQ(wire::type_of(test.deliver_now(late)), wire::FrameType::kNoSuchSegment);
    EXPECT_EQ(test.value_of(1), "missing");
}

TEST(TableRequests, WaitingCallsShareRequestsAndKeepTheirOwnResults) {
    constexpr int kRows = 1000;
    TableWorld test{1, 2};
    std::vector<client::table::Batch> puts;
    std::vector<client::table::Batch> keys;
    for (int key = 0; key < kRows; ++key) {
        // Every tenth key comes twice, and only the first of the two finds it absent.
        for (int copy = key % 10 == 0 ? 2 : 1; copy > 0; --copy)
            puts.push_back(test.batch(key, "v", TableVersion::absent()));
        keys.push_back(test.batch(key));
    }
    std::vector<TableVersion> versions;
    for (const auto& outcome : test.all_at_once(Kind::kPut, puts)) {
        if (outcome) versions.push_back(outcome->versions.at(0));
        EXPECT_TRUE(outcome || outcome.error().is(ErrorCode::kVersionMismatch));
    }
    std::vector<TableVersion> stored;
    for (const auto& outcome : test.all_at_once(Kind::kGet, keys)) stored.push_back(outcome->entry.value().version);
    EXPECT_TRUE(stored == versions);
    EXPECT_LE(test.requests[wire::FrameType::kChangeTable], 6);
    EXPECT_LE(test.requests[wire::FrameType::kReadTable], 6);

    const auto scan = [&test](std::size_t count) {
        return test.world
            .run([&] { return client::table::first_keys(test.table, test.table->layout().spans({}).value(), count); })
            .value()
            .size();
    };
    EXPECT_EQ(scan(3), 3u);
    EXPECT_EQ(test.entries_asked, 2 * 16);
    EXPECT_EQ(scan(2 * kRows), std::size_t{kRows});
    EXPECT_LE(test.requests[wire::FrameType::kReadTableKeys], 2 + 2 * 7);
}

TEST(TableRequests, AStoreRefusesAMalformedOne) {
    TableWorld test{1, 1};
    test.holds_update = [&test] { return test.held.empty(); };
    EXPECT_TRUE(test.one(Kind::kPut, test.batch(1, "b")).ok());
    for (const std::vector<std::int32_t>& sizes : {std::vector<std::int32_t>{}, {2}, {1, 0}, {2, -1}}) {
        auto request = std::get<wire::ChangeTable>(test.held.at(0));
        request.update_sizes = sizes;
        EXPECT_EQ(wire::type_of(test.deliver_now(request)), wire::FrameType::kErrorMessage);
    }
}

}  // namespace
}  // namespace millrace::testing
