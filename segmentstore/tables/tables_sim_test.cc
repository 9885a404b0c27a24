// SPDX-License-Identifier: Apache-2.0
//
// Goal: every key of a table is linearizable through crashes, takeovers and the loss of local state.
// Method: concurrent clients make random requests to one container's owners, including replaced ones. Hot rows and
// checkpoint intervals are tiny, so that most requests reach the local store and most crashes interrupt a checkpoint.
#include <gtest/gtest.h>

#include "common/base/binary.h"
#include "common/keyvalue/testing/fake_engine.h"
#include "common/sim/world.h"
#include "common/telemetry/log.h"
#include "common/wire/messages.h"
#include "segmentstore/log/testing/shared_log.h"
#include "segmentstore/storage/testing/shared_storage.h"
#include "segmentstore/tables/changelog_names.h"
#include "segmentstore/tables/shared.h"
#include "segmentstore/tables/state.h"
#include "segmentstore/tables/tables.h"
#include "segmentstore/tables/testing/key_history.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::tables {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kKeys = 10;
const std::array<std::string, 2> kTables{"hashed", "sorted"};

Bytes key_of(std::uint64_t number) { return Bytes::copy_of(std::to_string(number)); }
std::uint64_t number_in(const Bytes& text) { return text.empty() ? 0 : std::stoull(std::string{as_text(text)}); }

struct Owner {
    sim::Node& node;
    std::unique_ptr<storage::SharedStorage::Client> storage;
    std::shared_ptr<keyvalue::Engine> engine = keyvalue::make_fake_engine();
    container::AdmissionCredits credits{256 * 1024};
    container::DataCache cache{512 * 1024};
    Shared shared{node.runtime(), *engine, credits, "/tables"};
    std::unique_ptr<log::SharedLogOwner> log{};
    std::unique_ptr<container::Container> container{};
    std::unique_ptr<Tables> tables{};
    int clients = 0;
    bool ending = false;
};

class TablesWorkload {
public:
    explicit TablesWorkload(std::uint64_t seed) : world_{seed} {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        world_.enable_rare();
    }

    // Returns whether all keys are linearizable.
    bool run() {
        std::unique_ptr<Owner> owner = open(*nodes_[0]);
        for (std::uint64_t round = random_.between(3, 7); round > 0; --round) {
            for (int i = 0; i < 4; ++i) world_.spawn_on(owner->node, [this, &on = *owner] { return client(on); });
            owner->clients = 4;
            const std::uint64_t enough = ticks_ + random_.between(0, 400);
            world_.run_until([&] { return ticks_ >= enough; }, random_.one_in(5) ? 5ms : 2s);
            owner = replace(std::move(owner));
        }
        log_.heal();
        storage_.heal();
        owner = replace(std::move(owner));
        world_.run([&] { return check_at_rest(*owner); });
        close(*owner);
        return std::ranges::all_of(keys_, [](const auto& key) { return is_linearizable(key.second.history); });
    }

private:
    struct Key {
        std::vector<KeyOperation> history;
        // The key's state as a client last saw it.
        std::uint64_t value = 0;
        std::int64_t version = wire::kTableKeyNotExists;
    };
    struct Reply {
        std::optional<wire::Message> message{};
        bool in_doubt = false;  // there was no reply, but the request may have taken effect

        template <class M>
        const M* as() const {
            return message ? std::get_if<M>(&*message) : nullptr;
        }
    };

    std::uint64_t now_and_then(std::uint64_t one_in) { return random_.one_in(3) ? one_in : 0; }

    std::unique_ptr<Owner> open(sim::Node& node) {
        for (int attempt = 0;; ++attempt) {
            MR_CHECK(attempt < 50);
            std::unique_ptr<Owner> owner{new Owner{node, storage_.open(node.runtime().clock)}};
            owner->shared.checkpoint_bytes = random_.between(200, 30'000);
            owner->shared.checkpoint_age = std::chrono::milliseconds{random_.between(20, 2000)};
            owner->shared.purge_every = std::chrono::milliseconds{random_.one_in(2) ? random_.between(50, 2000) : 0};
            owner->shared.hot_bytes_limit = random_.between(0, 6000);
            if (world_.run([&] { return recover(*owner); })) return owner;
            close(*owner);
        }
    }

    Task<Result<void>> recover(Owner& owner) {
        const Runtime runtime = owner.shared.runtime;
        if (random_.one_in(5)) MR_CO_TRY_VOID(co_await owner.engine->destroy(runtime, "/tables/0"));
        MR_CO_TRY(owner.log, co_await log_.take_over(runtime.clock));
        const container::ContainerOptions options{
            .id = ContainerId{0},
            .storage = owner.storage.get(),
            .tiering = {.window_bytes = 16 * 1024, .max_age = 50ms, .retry = 5ms}};
        owner.container = std::make_unique<container::Container>(runtime.executor, runtime.clock, *owner.log,
                                                                 owner.credits, owner.cache, options, nullptr);
        MR_CO_TRY_VOID(co_await owner.container->recover());
        owner.tables = std::make_unique<Tables>(owner.shared, *owner.container);
        co_await ask(owner, wire::CreateTableSegment{1, kTables[0], "", false, 0});
        co_await ask(owner, wire::CreateTableSegment{1, kTables[1], "", false, 1});
        co_return ok();
    }

    void close(Owner& owner) {
        owner.ending = true;
        if (owner.container) world_.run([&] { return owner.container->close(); });
        if (owner.tables) world_.run([&] { return owner.tables->close(); });
        MR_CHECK(world_.run_until([&] { return owner.clients == 0; }, 1min));
        if (owner.log) world_.run([&] { return owner.log->close(); });
        EXPECT_EQ(owner.shared.hot_bytes, 0u);
    }

    std::unique_ptr<Owner> replace(std::unique_ptr<Owner> old) {
        if (random_.one_in(2)) {
            if (!random_.one_in(4)) {
                old->log->die();
                old->storage->die();
                random_.one_in(2) ? old->node.kill() : old->node.crash();
            }
            close(*old);
            return open(*nodes_[random_.between(0, 2)]);
        }
        // The old owner stays alive, and gets requests for keys that its successor has changed.
        if (random_.one_in(2)) {
            old->ending = true;
            world_.run_for(100ms);
        }
        if (random_.one_in(2)) old->node.pause();
        std::unique_ptr<Owner> next = open(*nodes_[&old->node == nodes_[0] ? 1 : 0]);
        for (int i = 0; i < 4; ++i) world_.run([&] { return change(*next, kTables[0]); });
        old->node.resume();
        world_.run([&] { return read_all(*old, kTables[0]); });
        close(*old);
        return next;
    }

    static Task<Reply> ask(Owner& owner, Request request) {
        std::optional<Answer> answer = owner.tables->answer_now(request);
        if (!answer) {
            OneShot<Answer> late;
            owner.tables->enqueue(std::move(request),
                                  [&late](const Request&, Answer given) { late.set(std::move(given)); });
            answer = co_await late.wait();
        }
        if (answer->status != container::Status::kOk) co_return Reply{};
        if (!co_await owner.container->wait_settled(answer->depends_on)) co_return Reply{.in_doubt = true};
        const Bytes frame{std::move(answer->frame)};
        const auto type = static_cast<wire::FrameType>(BigEndianReader{frame}.i32());
        Reply reply{wire::decode(type, frame.view().subspan(8), frame).value()};
        if (const auto* error = reply.as<wire::ErrorMessage>()) ADD_FAILURE() << error->message;
        co_return reply;
    }

    Task<void> client(Owner& owner) {
        while (!owner.ending && !owner.container->stopped()) {
            const std::string table = kTables[random_.between(0, 2)];
            const std::uint64_t drawn = random_.between(0, 20);
            co_await (drawn == 0   ? use_scratch_table(owner)
                      : drawn == 1 ? read_all(owner, table)
                      : drawn < 8  ? read(owner, table)
                                   : change(owner, table));
            co_await sleep_for(owner.shared.runtime.clock, std::chrono::microseconds{random_.between(1, 3000)});
        }
        --owner.clients;
    }

    // Dropping one table must not touch the others.
    static Task<void> use_scratch_table(Owner& owner) {
        co_await ask(owner, wire::CreateTableSegment{1, "scratch", ""});
        co_await ask(owner, wire::UpdateTableEntries{1, "scratch", "", {{{key_of(1)}, key_of(1)}}});
        co_await ask(owner, wire::DeleteTableSegment{1, "scratch", false, ""});
    }

    Task<void> change(Owner& owner, std::string table) {
        const std::uint64_t number = random_.between(0, kKeys);
        Key& key = keys_[{table, number}];
        KeyOperation operation{++ticks_};
        const std::uint64_t value = random_.one_in(5) ? 0 : ticks_;
        operation.writes = value;
        if (!random_.one_in(3)) operation.expects = key.value;
        const wire::TableKey sent{key_of(number), operation.expects ? key.version : wire::kNoTableKeyVersion};
        const Bytes text = Bytes::copy_of(std::to_string(value) + std::string(random_.one_in(10) ? 5000 : 20, ' '));
        Request request = wire::RemoveTableKeys{1, table, "", {sent}};
        if (value != 0) request = wire::UpdateTableEntries{1, table, "", {{sent, text}}};
        const Reply reply = co_await ask(owner, std::move(request));
        if (reply.message) operation.ended = ++ticks_;
        operation.conflicted = reply.as<wire::TableKeyBadVersion>() || reply.as<wire::TableKeyDoesNotExist>();
        if (const auto* updated = reply.as<wire::TableEntriesUpdated>()) saw(key, value, updated->versions.at(0));
        if (reply.message || reply.in_doubt) key.history.push_back(operation);
    }

    void saw(Key& key, std::uint64_t value, std::int64_t version) {
        key.value = value;
        key.version = version;
        EXPECT_EQ(versions_.try_emplace(value, version).first->second, version) << "value " << value;
    }

    void note_read(const std::string& table, std::uint64_t began, const wire::TableEntry& entry) {
        Key& key = keys_[{table, number_in(entry.key.key)}];
        saw(key, number_in(entry.value), entry.key.version);
        key.history.push_back({began, ticks_, key.value});
    }

    Task<void> read(Owner& owner, std::string table) {
        const std::uint64_t began = ++ticks_;
        const Reply reply = co_await ask(owner, wire::ReadTable{1, table, "", {{key_of(random_.between(0, kKeys))}}});
        if (const auto* found = reply.as<wire::TableRead>()) note_read(table, began, found->entries.at(0));
    }

    // A page or a delta that covers the table is a read of every key.
    Task<void> read_all(Owner& owner, std::string table) {
        const std::uint64_t began = ++ticks_;
        Request request = wire::ReadTableEntries{1, table, "", 100, {}};
        if (table == kTables[0] && random_.one_in(2)) request = wire::ReadTableEntriesDelta{1, table, "", 0, 100};
        const Reply reply = co_await ask(owner, std::move(request));
        const auto* page = reply.as<wire::TableEntriesRead>();
        const auto* delta = reply.as<wire::TableEntriesDeltaRead>();
        if (page == nullptr && delta == nullptr) co_return;
        std::vector<wire::TableEntry> all(kKeys);
        for (std::uint64_t i = 0; i < kKeys; ++i) all[i].key = {key_of(i), wire::kTableKeyNotExists};
        for (const wire::TableEntry& entry : page != nullptr ? page->entries : delta->entries) {
            EXPECT_TRUE(std::exchange(all.at(number_in(entry.key.key)), entry).value.empty()) << "a key came twice";
        }
        for (const wire::TableEntry& entry : all) note_read(table, began, entry);
    }

    Task<void> check_at_rest(Owner& owner) {
        owner.tables->erase();
        co_await sleep_for(owner.shared.runtime.clock, 10s);
        EXPECT_EQ(owner.tables->erasure_obstacle(), "");
        for (const std::string& table : kTables) {
            co_await read_all(owner, table);
            std::int64_t present = 0;
            for (std::uint64_t i = 0; i < kKeys; ++i) present += keys_[{table, i}].value != 0 ? 1 : 0;
            const Reply reply = co_await ask(owner, wire::GetTableSegmentInfo{1, table, ""});
            const auto* info = reply.as<wire::TableSegmentInfo>();
            EXPECT_EQ(info != nullptr ? info->entry_count : -1, present) << owner.tables->trouble();
        }
        const container::InfoOutcome changelog = owner.container->info("#internal table-changes");
        EXPECT_EQ(changelog.start_offset, changelog.length);
        EXPECT_LT(owner.container->segments().size(), 16u) << "old checkpoints have left files behind";
    }

    sim::World world_;
    Random& random_ = world_.random();
    const std::array<sim::Node*, 2> nodes_{&world_.add_node("a"), &world_.add_node("b")};
    log::SharedLog log_{world_.fork_seed(),
                        {.delay_max = std::chrono::microseconds{random_.between(10, 8000)},
                         .append_unknown_in = now_and_then(200),
                         .unproven_in = now_and_then(4),
                         .unavailable_in = now_and_then(8),
                         .no_space_in = now_and_then(100)}};
    storage::SharedStorage storage_{world_.fork_seed(), {.delay_max = 1ms, .unavailable_in = now_and_then(40)}};
    std::map<std::pair<std::string, std::uint64_t>, Key> keys_;
    std::map<std::uint64_t, std::int64_t> versions_;  // keyed by value
    std::uint64_t ticks_ = 0;
};

class TablesSim : public sim::SeededTest {};

TEST_P(TablesSim, KeysAreLinearizable) { EXPECT_TRUE(TablesWorkload{seed()}.run()); }

INSTANTIATE_TEST_SUITE_P(Seeds, TablesSim, sim::seeds(10), sim::seed_name);

TEST(TablesWorkloadTest, CatchesAnswersAheadOfTheLogOrOfTheProofOfOwnership) {
    for (const char* mistake : {"container.reply_without_waiting", "container.answer_without_proof"}) {
        const sim::ScopedMutant mutant{mistake};
        std::uint64_t seed = 1;
        while (seed < 30 && TablesWorkload{seed}.run()) ++seed;
        EXPECT_LT(seed, 30u);
    }
}

TEST(TablesWorkloadTest, ReachesEveryKindOfRecovery) {
    const TableMetrics metrics;
    for (const auto* counter : {&metrics.checkpoints, &metrics.restored_bytes, &metrics.replayed_bytes}) {
        const auto before = counter->value();
        for (std::uint64_t seed = 1; seed < 10 && counter->value() == before; ++seed) TablesWorkload{seed}.run();
        EXPECT_GT(counter->value(), before);
    }
}

enum class Lost { kChanges, kCheckpoint, kCheckpointBeforeAChange };

// A node has restarted with an intact local store, and long-term storage has lost the bytes that could confirm it.
class LastCopy : public testing::TestWithParam<Lost> {
protected:
    void SetUp() override {
        start();
        if (GetParam() != Lost::kChanges) owner_->shared.checkpoint_age = 1s;
        owner_->tables = std::make_unique<Tables>(owner_->shared, *owner_->container);
        apply(wire::CreateTableSegment{1, "t", ""});
        put(1);
        const auto lost = storage_.objects();
        owner_->shared.checkpoint_age = 1h;
        world_.run_for(10s);
        if (GetParam() == Lost::kCheckpointBeforeAChange) put(2);
        table_ = owner_->container->find("t")->key.number();
        bytes_ = owner_->tables->bytes_of(*owner_->container->find("t")).value();
        ASSERT_GT(bytes_, 0);
        if (GetParam() != Lost::kChanges) {
            // An older version leaves this attribute stale.
            world_.run([this]() -> Task<void> {
                const std::int64_t progress = owner_->container->attribute(kChangelog, progress_attribute()).value;
                (void)owner_->container->set_attribute(kChangelog, progress_attribute(), progress ^ 1, progress);
                co_return;
            });
            world_.run_for(10s);
        }
        stop();
        start();
        for (const auto& object : lost) (void)world_.run([&] { return owner_->storage->remove(object.first); });
    }
    void TearDown() override { stop(); }

    Result<void> open_state() {
        if (state_) world_.run([this] { return state_->close(); });
        state_ = std::make_unique<State>(owner_->shared, *owner_->container, [] {});
        return world_.run([this] { return state_->open(false); });
    }

    sim::World world_{1};
    sim::Node& node_ = world_.add_node("a");
    log::SharedLog log_{1, {}};
    storage::SharedStorage storage_{1, {}};
    std::unique_ptr<Owner> owner_;
    std::unique_ptr<State> state_;
    TableId table_ = 0;
    std::int64_t bytes_ = 0;

private:
    void start() {
        const Runtime runtime = node_.runtime();
        owner_.reset(new Owner{node_, storage_.open(runtime.clock)});
        owner_->shared.checkpoint_bytes = 1'000'000;
        owner_->shared.checkpoint_age = 1h;
        owner_->log = world_.run([&] { return log_.take_over(runtime.clock); }).value();
        const container::ContainerOptions options{
            .id = ContainerId{0}, .storage = owner_->storage.get(), .tiering = {.max_age = 50ms}};
        owner_->container = std::make_unique<container::Container>(runtime.executor, runtime.clock, *owner_->log,
                                                                   owner_->credits, owner_->cache, options, nullptr);
        ASSERT_TRUE(world_.run([this] { return owner_->container->recover(); }).ok());
    }
    void stop() {
        world_.run([this] { return owner_->container->close(); });
        if (owner_->tables) world_.run([this] { return owner_->tables->close(); });
        if (state_) world_.run([this] { return state_->close(); });
        world_.run([this] { return owner_->log->close(); });
    }

protected:
    // Returns the reply.
    Bytes apply(Request request) {
        const auto frame = std::make_shared<Bytes>();
        world_.run([&]() -> Task<void> {
            owner_->tables->enqueue(std::move(request), [frame](const Request&, Answer answer) {
                EXPECT_EQ(answer.status, container::Status::kOk);
                *frame = Bytes{std::move(answer.frame)};
            });
            co_return;
        });
        world_.run_for(10s);
        return *frame;
    }
    void put(std::uint64_t key) {
        apply(wire::UpdateTableEntries{1, "t", "", {{{key_of(key)}, key_of(key)}}});
        // A scan makes the change reach the local store.
        apply(wire::ReadTableEntries{1, "t", "", 100, {}});
    }
};

TEST_P(LastCopy, SurvivesEveryAttemptToOpen) {
    for (int attempt = 0; attempt < 2; ++attempt) {
        const Result<void> opened = open_state();
        ASSERT_FALSE(opened.ok());
        EXPECT_NE(opened.error().detail().find("'/tables/0' may be their last copy"), std::string::npos);
    }
    // An only owner needs no proof, so it shows the rows that the store still has.
    owner_->shared.is_only_owner = true;
    ASSERT_TRUE(open_state().ok());
    EXPECT_EQ(state_->loss(), "");
    EXPECT_EQ(state_->table(table_).bytes, bytes_);
}

TEST_P(LastCopy, BlocksNothingOnceItIsGone) {
    ASSERT_TRUE(world_.run([this] { return owner_->engine->destroy(node_.runtime(), "/tables/0"); }).ok());
    // The second attempt meets the partial store that the first one made.
    for (int attempt = 0; attempt < 2; ++attempt) {
        ASSERT_TRUE(open_state().ok());
        EXPECT_TRUE(state_->is_lost(table_));
    }
    world_.run([this] { return state_->close(); });
    state_.reset();
    owner_->tables = std::make_unique<Tables>(owner_->shared, *owner_->container);
    apply(wire::CreateTableSegment{1, "other", ""});
    apply(wire::UpdateTableEntries{1, "other", "", {{{key_of(5)}, key_of(6)}}});
    const Bytes frame = apply(wire::ReadTableEntries{1, "other", "", 100, {}});
    ASSERT_FALSE(frame.empty());
    const auto type = static_cast<wire::FrameType>(BigEndianReader{frame}.i32());
    const wire::Message reply = wire::decode(type, frame.view().subspan(8), frame).value();
    const auto* page = std::get_if<wire::TableEntriesRead>(&reply);
    ASSERT_TRUE(page != nullptr && page->entries.size() == 1);
    EXPECT_EQ(number_in(page->entries[0].value), 6u);
}

INSTANTIATE_TEST_SUITE_P(Losses, LastCopy,
                         testing::Values(Lost::kChanges, Lost::kCheckpoint, Lost::kCheckpointBeforeAChange));

TEST(KeyHistory, RefusesStaleReadsLostWritesAndDoubleWins) {
    const KeyOperation put{1, 2, {}, 7};
    const KeyOperation unanswered{.began = 1, .writes = 7};
    EXPECT_TRUE(is_linearizable({put, {3, 4, 7}}));
    EXPECT_TRUE(is_linearizable({unanswered, {3, 4, 0}, {5, 6, 7}}));
    EXPECT_FALSE(is_linearizable({put, {3, 4, 0}}));
    EXPECT_FALSE(is_linearizable({unanswered, {3, 4, 7}, {5, 6, 0}}));
    EXPECT_FALSE(is_linearizable({put, {3, 6, 7, 8}, {4, 5, 7, 9}}));
    EXPECT_FALSE(is_linearizable({put, {3, 4, 7, 8, true}}));
}

}  // namespace
}  // namespace millrace::tables
