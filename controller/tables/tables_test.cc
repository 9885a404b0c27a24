// SPDX-License-Identifier: Apache-2.0
//
// Two controllers share the metadata and the segments. Each test freezes the first controller at every step of a change
// in turn, and the second must finish the change, as after a crash. The name is then reused, and the first controller
// resumes and must do no harm.
#include <gtest/gtest.h>

#include "common/wire/table_guard.h"
#include "controller/service/table_service.h"
#include "controller/service/uuid.h"
#include "controller/testing/cluster.h"

namespace millrace::controller::tables {
namespace {

using Created = pb::CreateKeyValueTableStatus;
using service::Service;
using Guards = std::map<std::string, std::int64_t>;  // the attribute of each segment

// One controller's connection to the segment store. Calls wait while `frozen` is set.
class Link final : public segments::Segments {
public:
    Link(std::set<std::string>& stored, Guards& guards) : stored_{stored}, guards_{guards} {}

    bool frozen = false;
    bool dead = false;
    Signal thawed;

    Task<Result<void>> create(std::string name, segments::CreateOptions, Deadline) override { return set(name, true); }
    Task<Result<void>> remove(std::string name, Deadline, wire::CreationTicket) override { return set(name, false); }
    Task<Result<void>> seal(std::string, Deadline, wire::CreationTicket) override { co_return ok(); }
    Task<Result<void>> truncate(std::string, std::int64_t, Deadline, wire::CreationTicket) override { co_return ok(); }
    Task<Result<std::int64_t>> length(std::string, Deadline) override { co_return std::int64_t{0}; }
    Task<Result<wire::Message>> ask(std::string name, wire::Message request, Deadline) override {
        if (std::holds_alternative<wire::GetSegmentAttribute>(request)) {
            MR_CO_TRY_VOID(co_await travel());
            co_return wire::Message{wire::SegmentAttribute{0, guards_[name]}};
        }
        if (const auto* update = std::get_if<wire::UpdateSegmentAttribute>(&request)) {
            MR_CO_TRY_VOID(co_await travel());
            if (guards_[name] == update->expected_value) guards_[name] = update->new_value;
            co_return wire::Message{wire::SegmentAttributeUpdated{}};
        }
        const bool creates = std::holds_alternative<wire::CreateTableSegment>(request);
        const bool existed = stored_.contains(name);
        MR_CO_TRY_VOID(co_await set(name, creates));
        if (creates) co_return existed ? wire::Message{wire::SegmentAlreadyExists{}} : wire::SegmentCreated{};
        co_return existed ? wire::Message{wire::SegmentDeleted{}} : wire::NoSuchSegment{};
    }

private:
    Task<Result<void>> travel() {
        co_await yield();
        while (frozen) co_await thawed.wait();
        if (dead) co_return Error{ErrorCode::kUnavailable, "the link is dead"};
        co_return ok();
    }
    Task<Result<void>> set(std::string name, bool exists) {
        MR_CO_TRY_VOID(co_await travel());
        stored_.erase(name);
        if (exists) stored_.insert(name);
        co_return ok();
    }

    std::set<std::string>& stored_;
    Guards& guards_;
};

pb::ScopeInfo the_scope() {
    pb::ScopeInfo info;
    info.set_scope("s");
    return info;
}

template <class Request = pb::KeyValueTableInfo>
Request named(const std::string& table = "t") {
    Request request;
    request.set_scope("s");
    request.set_kvtname(table);
    return request;
}

pb::KeyValueTableConfig shaped(int partitions = 2, int primary = 8, int secondary = 0, const std::string& name = "t") {
    auto config = named<pb::KeyValueTableConfig>(name);
    config.set_partitioncount(partitions);
    config.set_primarykeylength(primary);
    config.set_secondarykeylength(secondary);
    return config;
}

struct Rig {
    struct Process {
        Rig& rig;
        metadata::MemoryMetadataStore nodes{rig.runtime.clock, rig.ensemble};
        Link link{rig.stored, rig.guards};
        store::StreamStore store{nodes, rig.runtime.clock};
        workflow::Engine engine{rig.runtime, store, link};
        Service streams{rig.runtime, store, link, engine, rig.topology};
        TableService tables{rig.runtime, nodes, store, link, engine};
    };

    Rig() {
        run(b.store.open()).value();
        run(b.streams.create_scope(the_scope())).value();
    }
    ~Rig() {
        for (Process* const process : {&a, &b}) {
            process->engine.stop();
            run(process->tables.close());
            run(process->engine.close());
        }
        settle();
    }

    template <class T>
    T run(Task<T> task) {
        return world.run([&] { return std::move(task); });
    }
    template <class T>
    void begin(Task<T> task) {
        ++running;
        world.spawn([this, task = std::move(task)]() mutable -> Task<void> {
            (void)co_await std::move(task);
            --running;
        });
    }
    void settle() { world.run_for(std::chrono::seconds{3}); }
    void thaw() {
        a.link.frozen = false;
        a.link.thawed.notify_all();
    }

    void fill_scope() {
        EXPECT_EQ(run(b.tables.create(shaped()))->status(), Created::SUCCESS);
        EXPECT_EQ(run(b.streams.create_stream(Cluster::config({"s", "t"}, 1)))->status(),
                  pb::CreateStreamStatus::SUCCESS);
        run(b.streams.get_current_segments(Cluster::info({"s", "_MARKt"}))).value();
        EXPECT_EQ(run(b.streams.create_reader_group(group("g")))->status(), pb::CreateReaderGroupResponse::SUCCESS);
    }
    static pb::ReaderGroupConfiguration group(const std::string& name) {
        pb::ReaderGroupConfiguration config;
        config.set_scope("s");
        config.set_readergroupname(name);
        config.set_maxoutstandingcheckpointrequest(1);
        *config.add_startingstreamcuts() = Cluster::cut({"s", "t"}, {});
        return config;
    }
    records::TableOwner owner(const std::string& name) {
        run(b.streams.create_reader_group(group(name))).value();
        records::TableOwner owner;
        owner.set_scope("s");
        owner.set_group(name);
        owner.set_id(run(b.store.reader_group({"s", name}))->record.id());
        return owner;
    }
    Task<Result<StoredTable>> claim(Process& by, const records::TableOwner& owner, bool adopts = false) {
        return by.tables.lifecycle().claim({"s", "t"}, owner, 32, adopts, soon());
    }
    Task<Result<void>> release(Process& by, const records::TableOwner& owner) {
        return by.tables.lifecycle().release({"s", "t"}, owner.id(), soon());
    }
    Deadline soon() { return Deadline::after(runtime.clock, std::chrono::minutes{1}); }
    std::ptrdiff_t guarded() const {
        return std::ranges::count_if(guards, wire::is_guarded, &Guards::value_type::second);
    }

    // Returns the segments, and the named nodes with their values.
    std::set<std::string> state() const {
        std::set<std::string> all = stored;
        for (const auto& [segment, value] : guards) {
            if (wire::is_guarded(value)) all.insert("the guard of " + segment);
        }
        for (const std::string& path : a.nodes.paths()) {
            if (path.find('+', path.rfind('/')) == std::string::npos || path.starts_with(store::kRetired)) continue;
            all.insert(path + "=" + a.nodes.peek(path)->value);
        }
        return all;
    }

    sim::World world{1};
    Runtime runtime = world.add_node("controllers").runtime();
    std::shared_ptr<metadata::MemoryEnsemble> ensemble = std::make_shared<metadata::MemoryEnsemble>();
    std::set<std::string> stored;
    Guards guards;
    service::SingleServer topology{{"controller", 9090}, {"store", 12345}, 16};
    Process a{*this};
    Process b{*this};
    int running = 0;
};

// `start` begins a change on controller a. `reuse` runs after b has finished the change.
void walk(const std::function<void(Rig&)>& start, const std::function<void(Rig&)>& reuse) {
    for (int step = 0;; ++step) {
        SCOPED_TRACE("step " + std::to_string(step));
        Rig rig;
        start(rig);
        const auto before = rig.state();
        ASSERT_TRUE(rig.world.run_until([&] { return rig.state() != before; }, std::chrono::minutes{1}));
        int taken = 0;
        rig.world.run_until([&] { return rig.running == 0 || taken++ >= step; }, std::chrono::minutes{1});
        if (rig.running == 0) {
            EXPECT_GT(step, 5);
            return;
        }
        rig.a.link.frozen = true;
        rig.a.nodes.cut_off(true);
        rig.run(rig.b.tables.resume()).value();
        rig.settle();
        reuse(rig);

        const auto reused = rig.state();
        rig.a.nodes.cut_off(false);
        rig.thaw();
        rig.settle();
        EXPECT_EQ(rig.running, 0);
        ASSERT_EQ(rig.state(), reused);
    }
}

TEST(TableWalk, Creation) {
    walk([](Rig& rig) { rig.begin(rig.a.tables.create(shaped())); },
         [](Rig& rig) {
             EXPECT_EQ(rig.stored, (std::set<std::string>{"s/t_kvtable/1.#epoch.0", "s/t_kvtable/2.#epoch.0"}));
             EXPECT_EQ(rig.state().size(), 4u) << "a scope, a table and two segments";
             EXPECT_EQ(rig.run(rig.b.tables.remove(named()))->status(), pb::DeleteKVTableStatus::SUCCESS);
             EXPECT_EQ(rig.run(rig.b.tables.create(shaped(1)))->status(), Created::SUCCESS);
             EXPECT_EQ(rig.stored, std::set<std::string>{"s/t_kvtable/3.#epoch.0"});
         });
}

TEST(TableWalk, Deletion) {
    walk(
        [](Rig& rig) {
            rig.run(rig.b.tables.create(shaped())).value();
            rig.begin(rig.a.tables.remove(named()));
        },
        [](Rig& rig) {
            EXPECT_EQ(rig.state().size(), 1u) << "only the scope";
            EXPECT_EQ(rig.run(rig.b.tables.create(shaped()))->status(), Created::SUCCESS);
        });
}

TEST(TableWalk, TheGuardFollowsTheLastChange) {
    records::TableOwner owner;
    walk(
        [&](Rig& rig) {
            rig.run(rig.b.tables.create(shaped(2, 32))).value();
            owner = rig.owner("g");
            rig.begin(rig.claim(rig.a, owner));
        },
        [&](Rig& rig) {
            EXPECT_EQ(rig.guarded(), 2);
            rig.run(rig.release(rig.b, owner)).value();
            EXPECT_EQ(rig.guarded(), 0);
        });
}

TEST(TableWalk, RecursiveDeletionOfAScope) {
    walk(
        [](Rig& rig) {
            rig.fill_scope();
            rig.begin(rig.a.tables.delete_scope_recursive(the_scope()));
        },
        [](Rig& rig) {
            EXPECT_EQ(rig.state(), std::set<std::string>{});
            EXPECT_EQ(rig.run(rig.b.streams.create_scope(the_scope()))->status(), pb::CreateScopeStatus::SUCCESS);
            rig.fill_scope();
        });
}

class TableCalls : public ::testing::Test, public Rig {};

TEST_F(TableCalls, AScopeThatIsBeingDeletedTakesNothingNew) {
    fill_scope();
    a.link.frozen = true;
    begin(a.tables.delete_scope_recursive(the_scope()));
    settle();
    EXPECT_EQ(run(b.tables.create(shaped(1, 1, 0, "new")))->status(), Created::SCOPE_NOT_FOUND);
    EXPECT_EQ(run(b.streams.create_stream(Cluster::config({"s", "new"}, 1)))->status(),
              pb::CreateStreamStatus::SCOPE_NOT_FOUND);
    EXPECT_EQ(run(b.streams.create_reader_group(group("new")))->status(),
              pb::CreateReaderGroupResponse::SCOPE_NOT_FOUND);
    EXPECT_EQ(run(b.streams.create_scope(the_scope()))->status(), pb::CreateScopeStatus::SCOPE_EXISTS);
    for (int again = 0; again < 2; ++again) {
        EXPECT_EQ(run(b.tables.delete_scope_recursive(the_scope()))->status(), pb::DeleteScopeStatus::SUCCESS);
        EXPECT_TRUE(state().empty());
    }
    thaw();
}

TEST_F(TableCalls, AScopeWithATableIsNotEmpty) {
    run(a.tables.create(shaped())).value();
    EXPECT_EQ(run(b.tables.create(shaped(5)))->status(), Created::TABLE_EXISTS);
    EXPECT_EQ(run(b.tables.configuration(named()))->config().SerializeAsString(), shaped().SerializeAsString());
    EXPECT_EQ(run(b.streams.delete_scope(the_scope()))->status(), pb::DeleteScopeStatus::SCOPE_NOT_EMPTY);
    run(a.tables.remove(named())).value();
    EXPECT_EQ(run(b.streams.delete_scope(the_scope()))->status(), pb::DeleteScopeStatus::SUCCESS);
    EXPECT_EQ(run(a.tables.create(shaped()))->status(), Created::SCOPE_NOT_FOUND);
}

TEST_F(TableCalls, StatesBelongToTheirGroupUntilItIsDeleted) {
    const records::TableOwner first = owner("g");
    const records::TableOwner second = owner("h");
    const auto group_of_table = [&] {
        const auto reply = run(b.tables.configuration(named())).value();
        return reply.has_group() ? std::optional{reply.group()} : std::nullopt;
    };
    run(claim(a, first)).value();
    EXPECT_EQ(guarded(), 4);
    EXPECT_EQ(group_of_table(), "s/g");
    EXPECT_EQ(run(b.tables.remove(named())).error().code(), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(run(claim(b, second, true)).error().code(), ErrorCode::kFailedPrecondition);
    run(release(b, first)).value();
    EXPECT_EQ(run(claim(b, first)).error().code(), ErrorCode::kFailedPrecondition) << "it may have been reset since";
    run(claim(b, first, true)).value();
    run(release(b, second)).value();
    EXPECT_EQ(guarded(), 4);

    pb::ReaderGroupInfo info;
    info.set_scope("s");
    info.set_readergroup("g");
    info.set_readergroupid(service::uuid_text(first.id()));
    ASSERT_EQ(run(a.streams.delete_reader_group(info))->status(), pb::DeleteReaderGroupStatus::SUCCESS);
    EXPECT_EQ(group_of_table(), "");
    EXPECT_EQ(guarded(), 0);
    EXPECT_EQ(run(claim(b, owner("g"))).error().code(), ErrorCode::kFailedPrecondition) << "it would count twice";
    run(claim(b, second, true)).value();
    EXPECT_EQ(group_of_table(), "s/h");
}

TEST_F(TableCalls, RefuseBadRequests) {
    for (const auto& bad : {shaped(0), shaped(4097), shaped(1, 0), shaped(1, 1, -1), shaped(1, 200, 57),
                            shaped(1, INT32_MAX, INT32_MAX)}) {
        EXPECT_EQ(run(a.tables.create(bad)).error().code(), ErrorCode::kInvalidArgument);
    }
    for (const char* name : {"", "a/b", "_t", "a+b"}) {
        EXPECT_EQ(run(a.tables.create(shaped(1, 1, 0, name)))->status(), Created::INVALID_TABLE_NAME);
        EXPECT_EQ(run(a.tables.remove(named(name)))->status(), pb::DeleteKVTableStatus::TABLE_NOT_FOUND);
    }
    EXPECT_EQ(run(a.tables.configuration(named()))->status(), pb::KeyValueTableConfigResponse::TABLE_NOT_FOUND);
    EXPECT_EQ(run(a.tables.current_segments(named())).error().code(), ErrorCode::kNotFound);
}

TEST_F(TableCalls, AStuckCreationNamesItsObstacleAndCanBeDeleted) {
    a.link.dead = true;
    EXPECT_TRUE(run(a.tables.create(shaped())).error().detail().ends_with("the link is dead"));
    EXPECT_EQ(run(b.tables.remove(named()))->status(), pb::DeleteKVTableStatus::SUCCESS);
    a.link.dead = false;
    settle();
    EXPECT_EQ(state().size(), 1u);
}

TEST_F(TableCalls, TwoControllersCreateMoreTablesThanAPageHolds) {
    for (int i = 0; i < 1010; ++i) begin((i % 2 == 0 ? a : b).tables.create(shaped(1, 1, 0, std::to_string(i))));
    ASSERT_TRUE(world.run_until([this] { return running == 0; }, std::chrono::minutes{1}));
    std::set<std::string> numbers;
    for (const std::string& segment : stored) numbers.insert(segment.substr(segment.rfind('/')));
    EXPECT_EQ(numbers.size(), 1010u);
    pb::KVTablesInScopeRequest request;
    *request.mutable_scope() = the_scope();
    for (const int expected : {1000, 10, 0}) {
        const auto page = run(a.tables.list(request));
        EXPECT_EQ(page->kvtables_size(), expected);
        *request.mutable_continuationtoken() = page->continuationtoken();
    }
    run(a.tables.delete_scope_recursive(the_scope())).value();
    EXPECT_TRUE(state().empty());
}

}  // namespace
}  // namespace millrace::controller::tables
