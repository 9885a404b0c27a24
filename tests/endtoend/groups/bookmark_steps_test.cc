// SPDX-License-Identifier: Apache-2.0
//
// Goal: a commit takes effect wholly or not at all, whatever happens between any two of its steps, and the program is
// never told otherwise. Method: freeze the controller that serves the commit after each request to ZooKeeper in turn.
// Let a rival act through the other controllers, thaw the first, and compare both outputs with the bookmark.
#include "client/table/calls.h"
#include "common/load/load_report.h"
#include "common/telemetry/log.h"
#include "controller/store/bookmark_store.h"
#include "controller/store/transaction_store.h"
#include "tests/endtoend/groups/bookmark_world.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using client::BookmarkCore;

enum class Rival : std::uint8_t {
    kNobody,  // the controller dies, and the program never returns
    kRepeat,  // the client sends the commit to another controller
    kOpen,
    kAbort,
    kDirectCommit,
    kLease,
    kSeal,
    kScale,
    kDeleteStream,
    kDelete,
    kNamesake,
    kDeleteScope,
};

class BookmarkSteps : public ::testing::Test {
protected:
    // This node has only a controller, so its freeze stops no segment.
    static constexpr std::uint32_t kVictim = 4;

    BookmarkSteps() {
        log_line::set_level(log_line::Level::kError);
        nodes_.keep_sessions();
        for (std::uint32_t node = 1; node <= kVictim; ++node) {
            nodes_.start(node);
            world_.run_for(2s);
        }
        MR_CHECK(world_.run_until([this] { return nodes_.at_rest(); }, 1min));
        client_.emplace(runtime_, home(), rpc_.channel(nodes_.controllers().at(0)), nodes_.controllers().at(0),
                        kPatient);
        admin_.emplace(*client_);
        must(admin_->create_scope("out"));
    }
    ~BookmarkSteps() override {
        world_.run([this] { return client_->close(); });
        nodes_.stop();
    }

    template <class T>
    Result<T> run(Task<Result<T>> task) {
        return world_.run([&] { return std::move(task); });
    }
    template <class T>
    T must(Task<Result<T>> task) {
        Result<T> result = run(std::move(task));
        EXPECT_TRUE(result.ok()) << result.error().to_string();
        return std::move(result).value();
    }
    client::Home home() const { return {runtime_.executor, std::this_thread::get_id()}; }
    static std::vector<Position> at(std::int64_t offset) { return {{{"in", "put"}, {{SegmentId{0}, offset}}}}; }

    // The victim holds none of these streams, so the rivals need not wait for it.
    StreamName new_stream() {
        for (;;) {
            StreamName name{"out", "o" + std::to_string(++names_)};
            if (holder_of(nodes_.state(), cluster::name_group_of(name))->id == kVictim) continue;
            must(admin_->create_stream(name, {}));
            return name;
        }
    }
    BookmarkName new_bookmark() {
        BookmarkName name{"b" + std::to_string(++names_), "mark"};
        must(admin_->create_scope(name.scope));
        return name;
    }
    std::shared_ptr<client::TransactionCore> filled(client::ClientCore& client, const StreamName& stream,
                                                    std::chrono::milliseconds lease = 10min) {
        auto transaction = must(begin_on(client, stream, lease));
        world_.run([&]() -> Task<void> {
            EXPECT_TRUE(transaction->events()->write(0.5, "event", {}).ok());
            EXPECT_TRUE((co_await transaction->complete()).ok());
            // No ping renews the lease.
            co_await transaction->close();
        });
        return transaction;
    }
    bool is_bound(const StreamName& stream) {
        controller::store::StreamStore streams{nodes_.zookeeper(), world_.clock()};
        controller::store::TransactionStore store{streams};
        return std::ranges::any_of(must(store.peek(stream))->open(), [](const auto& one) { return one.has_binding(); });
    }
    bool has_committed(const client::TransactionCore& transaction) {
        client::TransactionCalls calls{client_->controller, transaction.stream()};
        const TransactionStatus status = must(calls.status(transaction.id()));
        return status == TransactionStatus::kCommitting || status == TransactionStatus::kCommitted;
    }

    struct Round {
        BookmarkName name;
        client::TransactionCores transactions{};
        std::optional<Result<void>> outcome{};
        std::optional<bool> moved{};             // according to the rival
        std::shared_ptr<BookmarkCore> rival{};   // it must stay able to commit
        std::optional<std::size_t> first_had{};  // the events of a stream that the rival has deleted
        std::string fault{};
    };

    void open_as_rival(Round& round) {
        round.rival = must(BookmarkCore::open(*client_, round.name));
        round.moved = !round.rival->positions().empty();
        // Its own commits would overtake these.
        if (*round.moved && !has_committed(*round.transactions[1])) round.fault = "the open left a commit unfinished";
    }

    void act(Rival rival, Round& round) {
        const StreamName first = round.transactions[0]->stream();
        client::TransactionCalls calls{client_->controller, first};
        switch (rival) {
            case Rival::kNobody:
                return;
            case Rival::kRepeat:
                return (void)world_.run_until([&] { return round.outcome.has_value(); }, 30s);
            case Rival::kDirectCommit:
                // The binding may be in flight. A check that overtakes it misses the state before the decision.
                world_.run_for(10ms);
                // An unbound transaction is the caller's to commit.
                if (is_bound(first)) (void)run(calls.commit(round.transactions[0]->id(), "", {}));
                return open_as_rival(round);
            case Rival::kOpen:
                return open_as_rival(round);
            case Rival::kAbort:
                return (void)run(calls.abort(round.transactions[0]->id()));
            case Rival::kLease:
                return world_.run_for(12s);
            case Rival::kScale:
                return must(admin_->scale(first, {SegmentId{0}}, {{0, 0.5}, {0.5, 1}}));
            case Rival::kSeal:
                return must(admin_->seal(first));
            case Rival::kDeleteStream:
                must(admin_->seal(first));
                round.first_had = must(payloads_of(*client_, first)).size();
                return must(admin_->remove(first));
            case Rival::kDelete:
                must(client::delete_bookmark(*client_, round.name));
                return world_.run_for(3s);
            case Rival::kNamesake:
                must(client::delete_bookmark(*client_, round.name));
                round.rival = must(BookmarkCore::open(*client_, round.name));
                return;
            case Rival::kDeleteScope:
                must(client::table::delete_scope_recursive(client_->controller, round.name.scope));
                return world_.run_for(3s);
        }
    }

    std::string judge(Rival rival, Round& round) {
        const auto events_of = [&](std::size_t i) {
            return must(payloads_of(*client_, round.transactions[i]->stream())).size();
        };
        const std::size_t events = events_of(1);
        if (events > 1 || events != (round.first_had ? *round.first_had : events_of(0))) return "the commit is torn";
        if (*round.outcome && events == 0) return "a commit is lost";
        if (!*round.outcome && round.outcome->error().fate() == Fate::kNotApplied && events != 0)
            return "a refused commit is visible";
        if (rival == Rival::kRepeat && !*round.outcome) return "the repeat has failed";
        if (!round.moved && rival < Rival::kDelete)
            round.moved = !must(client::describe_bookmark(*client_, round.name)).streams.empty();
        if (round.moved && *round.moved != (events == 1)) return "the position disagrees with the output";
        if (round.rival && !run(round.rival->commit({}, at(2)))) return "the earlier instance has fenced the later one";
        seen_.insert(events);
        return round.fault;
    }

    // Returns nothing if the commit has ended before this step.
    std::optional<std::string> strike_at(std::uint64_t step, Rival rival) {
        const Endpoint victim = nodes_.controllers().at(kVictim - 1);
        std::optional<client::ClientCore> program;
        if (rival == Rival::kRepeat) {
            program.emplace(runtime_, home(), rpc_, std::vector{victim, nodes_.controllers().at(0)}, kPatient);
        } else {
            program.emplace(runtime_, home(), rpc_.channel(victim), victim, kPatient);
        }
        Round round{new_bookmark()};
        round.transactions = {filled(*client_, new_stream(), rival == Rival::kLease ? 10s : 10min),
                              filled(*client_, new_stream())};
        const auto bookmark = must(BookmarkCore::open(*program, round.name));
        const std::uint64_t last = nodes_.ensemble().requests() + step;
        world_.spawn_on(host_,
                        [&]() -> Task<void> { round.outcome = co_await bookmark->commit(round.transactions, at(1)); });
        world_.run_until([&] { return round.outcome || nodes_.ensemble().requests() >= last; }, 1min);
        const bool has_ended = round.outcome.has_value();
        nodes_.machine(kVictim).pause();
        if (rival == Rival::kNobody) {
            // Its last request arrives.
            world_.run_for(10ms);
            nodes_.kill(kVictim);
            nodes_.machine(kVictim).resume();
            world_.run([&] { return program->close(); });
            nodes_.start(kVictim);
        } else {
            act(rival, round);
            nodes_.machine(kVictim).resume();
        }
        MR_CHECK(world_.run_until([&] { return round.outcome.has_value(); }, 2min));
        world_.run_for(rival == Rival::kNobody ? 3s : 200ms);
        if (rival != Rival::kNobody) world_.run([&] { return program->close(); });
        const std::string fault = judge(rival, round);
        if (rival == Rival::kNobody) {
            nodes_.expire_session(kVictim);
            MR_CHECK(world_.run_until([this] { return nodes_.at_rest(); }, 2min));
        }
        return has_ended && fault.empty() ? std::nullopt : std::optional{fault};
    }

    std::string walk(Rival rival) {
        seen_.clear();
        // The requests of background work count too, and make a strike come early. So each step gets two strikes.
        for (std::uint64_t strike = 0;; ++strike) {
            const std::uint64_t step = strike / 2;
            const std::optional<std::string> fault = strike_at(step, rival);
            if (!fault) return step < 6 ? "the commit has too few steps" : "";
            if (!fault->empty()) return *fault;
        }
    }

    static constexpr client::Timeouts kPatient{.connect = 60s};
    sim::World world_{7};
    SimNodes nodes_{world_, {.machines = {{}, {}, {}, {.store = false}}, .log = cluster::LogKind::kBuiltIn}};
    sim::Node& host_ = world_.add_node("client");
    const Runtime runtime_ = host_.runtime();
    sim::SimRpc rpc_{world_, host_};
    std::optional<client::ClientCore> client_;
    std::optional<client::StreamAdmin> admin_;
    std::set<std::size_t> seen_;  // the numbers of events that the rounds of a walk have left
    int names_ = 0;
};

TEST_F(BookmarkSteps, ACommitIsWholeWhateverComesBetweenItsSteps) {
    for (int rival = 0; rival <= static_cast<int>(Rival::kDeleteScope); ++rival) {
        EXPECT_EQ(walk(static_cast<Rival>(rival)), "") << "rival " << rival;
        const bool cannot_stop_it =
            rival == static_cast<int>(Rival::kRepeat) || rival == static_cast<int>(Rival::kScale);
        EXPECT_EQ(seen_.size(), cannot_stop_it ? 1U : 2U) << "rival " << rival;
    }
}

using BookmarkStepsMutants = BookmarkSteps;

TEST_F(BookmarkStepsMutants, EachBrokenRuleIsCaught) {
    const std::tuple<const char*, Rival, const char*> cases[] = {
        {"bookmarks.wait_for_the_program", Rival::kNobody, "disagrees"},
        {"bookmarks.repeat_is_refused", Rival::kRepeat, "refused commit is visible"},
        {"bookmarks.open_without_fence", Rival::kOpen, "disagrees"},
        {"bookmarks.open_without_finish", Rival::kOpen, "unfinished"},
        {"bookmarks.write_any_version", Rival::kOpen, "disagrees"},
        {"bookmarks.decide_without_binding", Rival::kAbort, "torn"},
        {"bookmarks.abort_blindly", Rival::kAbort, "torn"},
        {"bookmarks.abort_blindly", Rival::kLease, "torn"},
        {"bookmarks.abort_without_fence", Rival::kAbort, "torn"},
        {"bookmarks.commit_blindly", Rival::kDirectCommit, "torn"},
        {"bookmarks.seal_blindly", Rival::kSeal, "torn"},
        {"bookmarks.delete_without_finish", Rival::kDelete, "lost"},
        {"bookmarks.delete_without_finish", Rival::kDeleteScope, "lost"},
        {"bookmarks.version_without_nonce", Rival::kNamesake, "fenced the later"},
        {"bookmarks.write_to_a_namesake", Rival::kNamesake, "fenced the later"},
    };
    for (const auto& [mistake, rival, symptom] : cases) {
        const sim::ScopedMutant mutant{mistake};
        const std::string found = walk(rival);
        EXPECT_NE(found.find(symptom), std::string::npos) << mistake << ": " << found;
    }
}

// ---- Single rules ----

using Bookmarks = BookmarkSteps;

TEST_F(Bookmarks, ACommitAfterAFailedOneIsRefused) {
    const BookmarkName name = new_bookmark();
    const auto bookmark = must(BookmarkCore::open(*client_, name));
    const StreamName stream = new_stream();
    const auto kept = filled(*client_, stream);
    const auto aborted = filled(*client_, new_stream());
    must(aborted->abort());
    const Error refusal = run(bookmark->commit({kept, aborted}, at(1))).error();
    EXPECT_EQ(refusal.code(), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(refusal.fate(), Fate::kNotApplied);
    EXPECT_NE(must(kept->status()), TransactionStatus::kOpen);
    EXPECT_FALSE(has_committed(*kept));
    EXPECT_FALSE(run(bookmark->commit({}, at(2))).ok());
    EXPECT_TRUE(must(BookmarkCore::open(*client_, name))->positions().empty());
}

// The copy of the bookmark stands for a proxy or a controller that runs the call twice, unknown to the client.
TEST_F(Bookmarks, ARefusalIsUncertainIfTheCallMayHaveRunBefore) {
    const BookmarkName name = new_bookmark();
    const auto bookmark = must(BookmarkCore::open(*client_, name));
    const auto transaction = filled(*client_, new_stream());
    BookmarkCore first_run = *bookmark;
    must(first_run.commit({transaction}, at(1)));
    must(must(BookmarkCore::open(*client_, name))->commit({}, at(2)));
    const Error refusal = run(bookmark->commit({transaction}, at(1))).error();
    EXPECT_EQ(refusal.code(), ErrorCode::kFenced);
    EXPECT_EQ(refusal.fate(), Fate::kUnknown);
}

TEST_F(Bookmarks, TransactionsOfOneStreamCommitInTheOrderOfTheList) {
    const StreamName stream = new_stream();
    client::TransactionCores transactions;
    std::vector<std::string> expected;
    for (int i = 0; i < 64; ++i) {
        transactions.insert(transactions.begin(), must(begin_on(*client_, stream, 10min)));
        expected.insert(expected.begin(), std::to_string(i));
        ASSERT_TRUE(transactions[0]->events()->write(0.5, expected[0], {}).ok());
    }
    must(must(BookmarkCore::open(*client_, new_bookmark()))->commit(transactions, at(1)));
    must(admin_->seal(stream));
    EXPECT_EQ(must(payloads_of(*client_, stream)), expected);
}

TEST_F(Bookmarks, BadCommitsChangeNothing) {
    const BookmarkName name = new_bookmark();
    const auto transaction = filled(*client_, new_stream());
    std::vector<Position> huge = at(1);
    for (std::int64_t i = 0; i < 20'000; ++i) huge[0].offsets[SegmentId{(i << 40) + i}] = i << 40;
    const std::pair<client::TransactionCores, std::vector<Position>> cases[] = {
        {client::TransactionCores(65, transaction), at(1)},
        {{}, huge},
        {{}, at(-1)},
        {{}, {at(1)[0], at(2)[0]}},
        {{}, {{{"in", "put"}, {}}}},
        {{}, {{{"in", "a/b"}, at(1)[0].offsets}}}};
    for (const auto& [transactions, positions] : cases) {
        const auto bookmark = must(BookmarkCore::open(*client_, name));
        EXPECT_EQ(run(bookmark->commit(transactions, positions)).error().code(), ErrorCode::kInvalidArgument);
    }
    EXPECT_TRUE(must(client::describe_bookmark(*client_, name)).streams.empty());
    EXPECT_EQ(run(BookmarkCore::open(*client_, {"none", "mark"})).error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(run(client::list_bookmarks(*client_, "none")).error().code(), ErrorCode::kNotFound);
}

TEST_F(Bookmarks, AScopeHasAThousandAndIsEmptyOnlyWithoutThem) {
    const std::string scope = new_bookmark().scope;
    std::vector<Position> large = at(1);
    for (std::int64_t i = 0; i < 15'000; ++i) large[0].offsets[SegmentId{(i << 40) + i}] = i << 40;
    for (int i = 0; i < 1000; ++i) {
        const auto bookmark = must(BookmarkCore::open(*client_, {scope, std::to_string(i)}));
        // These take several pages.
        if (i % 100 == 0) must(bookmark->commit({}, large));
    }
    EXPECT_EQ(run(BookmarkCore::open(*client_, {scope, "more"})).error().code(), ErrorCode::kFailedPrecondition);
    EXPECT_EQ(must(client::list_bookmarks(*client_, scope)).size(), 1000U);
    EXPECT_EQ(run(admin_->delete_scope(scope)).error().code(), ErrorCode::kFailedPrecondition);
    must(client::table::delete_scope_recursive(client_->controller, scope));
    for (const std::string& path : nodes_.metadata_paths()) EXPECT_EQ(path.find("bookmarks"), std::string::npos);
}

TEST_F(Bookmarks, OfReadersGoWithTheirMarkersAndWithTheirGroup) {
    const GroupName group{"out", "g"};
    const GroupConfig config{.streams = {{new_stream()}}};
    client::group::GroupAdmin groups{*client_};
    must(groups.create(group, config));
    const auto stay = [](std::int64_t generation, std::int64_t number) {
        return client::Membership{std::string(16, 'i'), generation, number, "r"};
    };
    const auto count = [&] { return must(client::list_bookmarks(*client_, "out")).size(); };
    const auto left_by_recovery = [&] {
        for (const int number : {10, 20, 30}) must(BookmarkCore::open(*client_, {"out", "g"}, stay(0, number)));
        must(client::recover_bookmarks(*client_, {"out", "g"}, stay(0, 30), {20}, {}));
        return count();
    };
    {
        const sim::ScopedMutant mutant{"bookmarks.sweep_later_readers"};
        EXPECT_EQ(left_by_recovery(), 1U);
    }
    EXPECT_EQ(left_by_recovery(), 2U) << "a caller cannot know the readers that joined after its state";
    must(groups.reset(group, config));
    EXPECT_EQ(count(), 0U);
    EXPECT_EQ(run(BookmarkCore::open(*client_, {"out", "g"}, stay(0, 40))).error().code(), ErrorCode::kFenced);
    EXPECT_EQ(run(client::recover_bookmarks(*client_, {"out", "g"}, stay(0, 40), {20}, {20})).error().code(),
              ErrorCode::kFenced);
    const auto bookmark = must(BookmarkCore::open(*client_, {"out", "g"}, stay(1, 50)));
    must(groups.remove(group));
    EXPECT_EQ(count(), 0U);
    EXPECT_EQ(run(bookmark->commit({}, at(1))).error().code(), ErrorCode::kFenced);
}

}  // namespace
}  // namespace millrace::testing
