// SPDX-License-Identifier: Apache-2.0
//
// Transactions in a simulated cluster, with one fault or one kind of bad input at a time.
#include "common/load/load_report.h"
#include "controller/segments/wire_segments.h"
#include "controller/store/paths.h"
#include "controller/store/transaction_store.h"
#include "controller/transactions/id.h"
#include "controller/transactions/router.h"
#include "proto/records/cluster.pb.h"
#include "proto/records/transaction_calls.pb.h"
#include "segmentstore/store/server_metrics.h"
#include "tests/endtoend/sim/nodes_fixture.h"
#include "tests/endtoend/sim/transaction_load.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using enum TransactionStatus;

class Transacting : public NodesFixture {
protected:
    static constexpr std::int64_t kBytes = 8 * 108;  // the size of a filled transaction

    void start(std::int32_t segments = 2) {
        start_with({.min_segments = segments});
        calls_.emplace(client_->controller, stream_);
    }
    Task<Result<TransactionId>> create(std::chrono::milliseconds lease) {
        MR_CO_TRY(const auto created, co_await calls_->create(lease, client_->controller.normally()));
        co_return created.id;
    }
    Result<TransactionId> begin(std::chrono::milliseconds lease = 10min) {
        return world_.run([&] { return create(lease); });
    }
    // Returns an open transaction with events for all keys, written after a resume. Its lease is not renewed.
    TransactionId filled() {
        const TransactionId id = begin().value();
        world_.run([&]() -> Task<void> {
            const auto writer = std::make_shared<client::TransactionalWriterCore>(*client_, stream_,
                                                                                  TransactionOptions{.lease = 10min});
            const auto transaction = (co_await writer->resume(id)).value();
            for (int i = 0; i < 8; ++i)
                EXPECT_TRUE(transaction->events()->write((i + 0.5) / 8, std::string(100, 'x'), {}).ok());
            EXPECT_TRUE((co_await transaction->flush()).ok());
            co_await transaction->close();
        });
        return id;
    }
    bool commit(TransactionId id, std::optional<std::int64_t> time = {}, std::string writer = "w") {
        return world_.run([&] { return calls_->commit(id, writer, time); }).ok();
    }
    bool abort(TransactionId id) {
        return world_.run([&] { return calls_->abort(id); }).ok();
    }
    Result<TransactionStatus> ping(TransactionId id, std::chrono::milliseconds lease) {
        return world_.run([&] { return calls_->ping(id, lease); });
    }
    Result<TransactionStatus> status(TransactionId id) {
        return world_.run([&] { return calls_->status(id); });
    }
    TransactionStatus after(std::chrono::nanoseconds time, TransactionId id) {
        world_.run_for(time);
        return status(id).value();
    }
    void split_first() {
        for (;;) {
            const StreamDescription before = description();
            const auto one = before.segments.at(0);
            const double middle = one.range.high / 2;
            const Result<void> split =
                world_.run([&] { return admin_->scale(stream_, {one.id}, {{0, middle}, {middle, one.range.high}}); });
            if (split) return;
            // A roll may have replaced the segment meanwhile.
            ASSERT_TRUE(split.error().is(ErrorCode::kFailedPrecondition) && description().epoch != before.epoch)
                << split.error().to_string();
        }
    }
    Result<std::int64_t> length_of(const std::string& segment) {
        controller::segments::WireSegments store{runtime_, nodes_->store_of(segment)};
        auto length = world_.run([&] { return store.length(segment, Deadline::after(runtime_.clock, 5s)); });
        world_.run([&] { return store.close(); });
        return length;
    }
    std::int64_t bytes_from(const Position& from) {
        const auto segments =
            world_.run([&] { return client_->controller.segments_between(stream_, from.offsets, {}); });
        std::int64_t bytes = 0;
        for (const SegmentId id : segments.value()) bytes += length_of(segment_name(stream_, id)).value();
        for (const auto& [id, offset] : from.offsets) bytes -= std::max<std::int64_t>(offset, 0);
        return bytes;
    }
    std::int64_t bytes() {
        return bytes_from(world_.run([&] { return admin_->head(stream_); }).value());
    }
    std::ptrdiff_t segments_of(TransactionId id) {
        const auto names = world_.run([&] { return transaction_segments(*client_, stream_, id); }).value();
        return std::ranges::count_if(names, [this](const std::string& name) { return length_of(name).ok(); });
    }
    std::string segment_of(TransactionId id, std::size_t parent) {
        return world_.run([&] { return transaction_segments(*client_, stream_, id); }).value().at(parent);
    }
    // Sets a writer up on the segment. Returns false if the store answers that it does not exist.
    bool set_up(const std::string& segment) {
        controller::segments::WireSegments store{runtime_, nodes_->store_of(segment)};
        const wire::SetupAppend request{0, WriterId{}, segment, ""};
        const auto reply = world_.run([&] { return store.ask(segment, request, Deadline::after(runtime_.clock, 9s)); });
        world_.run([&] { return store.close(); });
        EXPECT_TRUE(std::holds_alternative<wire::AppendSetup>(reply.value()) ||
                    std::holds_alternative<wire::NoSuchSegment>(reply.value()));
        return std::holds_alternative<wire::AppendSetup>(reply.value());
    }
    // Returns an open transaction whose two segments exist.
    TransactionId used(std::chrono::milliseconds lease) {
        const TransactionId id = begin(lease).value();
        EXPECT_TRUE(set_up(segment_of(id, 0)) && set_up(segment_of(id, 1)));
        return id;
    }
    // The next begin with this lease gets a spare transaction.
    void make_busy(std::chrono::milliseconds lease = 10min) {
        for (int i = 0; i < 2; ++i) EXPECT_TRUE(commit(begin(lease).value()));
    }
    // Commits transactions of one event, one after the other.
    void commit_one_by_one(int count) {
        world_.run([&]() -> Task<void> {
            const auto writer =
                std::make_shared<client::TransactionalWriterCore>(*client_, stream_, TransactionOptions{});
            for (int i = 0; i < count; ++i) {
                const auto transaction = (co_await writer->begin()).value();
                EXPECT_TRUE(transaction->events()->write((i + 0.5) / count, std::string(100, 'x'), {}).ok());
                EXPECT_TRUE((co_await transaction->commit()).ok());
                co_await transaction->close();
            }
        });
        world_.run_for(100ms);
    }
    Result<std::string> call(std::uint32_t node, const std::string& method, const google::protobuf::Message& request) {
        const auto channel = rpc_.channel(nodes_->controllers().at(node - 1));
        auto reply = world_.run([&] {
            return channel->call("/millrace.Cluster/" + method, request.SerializeAsString(),
                                 Deadline::after(runtime_.clock, 5s),
                                 {{controller::transactions::kForwardedHeader, "1"}});
        });
        world_.run([&] { return channel->close(); });
        return reply;
    }
    template <class Request>
    Request about_stream() const {
        Request request;
        request.set_scope(stream_.scope);
        request.set_stream(stream_.stream);
        return request;
    }
    std::ptrdiff_t znodes() {
        return std::ranges::count_if(nodes_->metadata_paths(), [](const std::string& path) {
            const bool is_active_node = path.starts_with("/controller/tx/") && std::ranges::count(path, '/') == 4;
            return is_active_node || (path.starts_with("/controller/transacti") && path.find('+') != std::string::npos);
        });
    }
    std::string active_node() {
        return *std::ranges::find_if(paths_ = nodes_->metadata_paths(), [](const std::string& path) {
            return path.starts_with("/controller/tx/") && std::ranges::count(path, '/') == 4;
        });
    }
    records::TransactionsRecord active_record() {
        return controller::store::parse_transactions("", nodes_->ensemble().peek(active_node())->value).value();
    }
    bool has_work() {
        return nodes_->ensemble().peek(controller::store::intent_path(stream_).node) != nullptr ||
               controller::store::unfinished_count(active_record()) > 0;
    }
    // Returns the time until the commit's events are readable.
    std::chrono::nanoseconds commit_and_wait(TransactionId id) {
        const MonotonicTime began = world_.now();
        EXPECT_TRUE(commit(id));
        while (after(10ms, id) == kCommitting && world_.now() - began < 1min) continue;
        return world_.now() - began;
    }
    // Commits and aborts, with restarts in between. Returns the number of wrong outcomes afterwards.
    std::ptrdiff_t wrong_outcomes(int count) {
        std::map<TransactionId, bool> outcomes;
        for (int i = 1; i <= count; ++i) {
            const TransactionId id = begin().value();
            EXPECT_TRUE((outcomes[id] = i % 3 != 0) ? commit(id) : abort(id));
            if (i % 50 != 0 && i != count) continue;
            world_.run_for(1s);
            restart_all();
        }
        const auto listed = world_.run([&] { return completed_transactions(*client_, stream_); }).value();
        return std::ranges::count_if(outcomes, [&](const auto& one) {
            const auto& [id, committed] = one;
            return status(id).value() != (committed ? kCommitted : kAborted) || !listed.contains(id) ||
                   listed.at(id) != committed;
        });
    }
    cluster::NodeId holder() { return holder_of(nodes_->state(), cluster::name_group_of(stream_))->id; }
    void spawn_many(int count, const std::function<Task<void>()>& task) {
        for (running_ += count; count > 0; --count) {
            world_.spawn_on(
                client_host_,
                [this, task]() -> Task<void> {
                    co_await task();
                    --running_;
                },
                "client");
        }
    }
    void join() {
        ASSERT_TRUE(within(1min, [this] { return running_ == 0; }));
    }

    std::optional<client::TransactionCalls> calls_;
    int running_ = 0;
    std::vector<std::string> paths_;
};

TEST_F(Transacting, TheFirstDecisionHoldsAndMayBeRepeated) {
    start();
    const TransactionId kept = filled();
    const TransactionId dropped = filled();
    EXPECT_EQ(bytes(), 0);
    EXPECT_EQ(segments_of(dropped), 2);
    for (int round = 0; round < 2; ++round) {
        EXPECT_TRUE(commit(kept));
        EXPECT_FALSE(abort(kept));
        EXPECT_TRUE(abort(dropped));
        EXPECT_FALSE(commit(dropped));
        EXPECT_EQ(ping(kept, 10s).value(), kCommitting);
        EXPECT_EQ(ping(dropped, 10s).value(), kAborting);
        for (const std::uint32_t node : {1, 2, 3}) nodes_->machine(node).jump_wall_clock(1000h);
        restart_all();
    }
    EXPECT_EQ(after(10s, kept), kCommitted);
    EXPECT_EQ(bytes(), kBytes);
    EXPECT_EQ(segments_of(kept) + segments_of(dropped), 0);
    EXPECT_EQ(world_.run([&] { return completed_transactions(*client_, stream_); }).value(),
              (std::map<TransactionId, bool>{{kept, true}, {dropped, false}}));
}

TEST_F(Transacting, BadInputChangesNothing) {
    start();
    for (const auto lease : {-1ms, 9999ms, 86'400'001ms, std::chrono::milliseconds::max()})
        EXPECT_EQ(begin(lease).error().code(), ErrorCode::kInvalidArgument);
    const TransactionId id = begin().value();
    for (const auto lease : {0ms, 86'400'001ms}) EXPECT_EQ(ping(id, lease).error().code(), ErrorCode::kInvalidArgument);
    EXPECT_FALSE(commit(id, 1, std::string(1025, 'w')));

    const StreamName other{"s", "other"};
    calls_.emplace(client_->controller, other);
    EXPECT_EQ(begin().error().code(), ErrorCode::kNotFound);
    EXPECT_FALSE(commit(id));
    ASSERT_TRUE(world_.run([&] { return admin_->create_stream(other, {}); }).ok());
    const TransactionId foreign = begin().value();
    calls_.emplace(client_->controller, stream_);
    for (const TransactionId wrong : {foreign, {}, {-1, -1}, {id.high, id.low + 1}, {id.high + (1LL << 32), id.low}}) {
        EXPECT_FALSE(commit(wrong));
        EXPECT_FALSE(abort(wrong));
        EXPECT_EQ(status(wrong).error().code(), ErrorCode::kNotFound);
        EXPECT_EQ(ping(wrong, 10s).error().code(), ErrorCode::kNotFound);
    }
    EXPECT_EQ(after(1s, id), kOpen);
}

TEST_F(Transacting, LeasesFollowPingsAndIgnoreTheWallClock) {
    start();
    const TransactionId id = begin(10s).value();
    for (const std::chrono::hours jump : {1000h, -2000h}) {
        for (const std::uint32_t node : {1, 2, 3}) nodes_->machine(node).jump_wall_clock(jump);
        EXPECT_EQ(after(9s, id), kOpen);
        EXPECT_EQ(ping(id, 10s).value(), kOpen);
    }
    EXPECT_EQ(after(12s, id), kAborted);
    EXPECT_FALSE(commit(id));
}

TEST_F(Transacting, LeasesExpireWithoutACallAfterARestartAndAfterAFailover) {
    start();
    const TransactionId first = used(30s);
    world_.run_for(29s);
    restart_all();
    EXPECT_EQ(segments_of(first), 2);
    world_.run_for(45s);
    EXPECT_EQ(segments_of(first), 0);
    const TransactionId second = used(10s);
    nodes_->kill(holder());
    world_.run_for(25s);
    EXPECT_EQ(segments_of(second), 0);
}

TEST_F(Transacting, AnotherControllerStandsInForAFrozenHolder) {
    start();
    const TransactionId id = filled();
    nodes_->keep_sessions();
    sim::Node& frozen = nodes_->machine(holder());
    frozen.pause();
    EXPECT_TRUE(commit(id) || commit(id));
    frozen.resume();
    EXPECT_FALSE(abort(id));
    EXPECT_EQ(after(10s, id), kCommitted);
    EXPECT_EQ(bytes(), kBytes);
}

TEST_F(Transacting, TheWorkOfATransactionDoesNotDependOnTheStreamsWidth) {
    start(1);
    const segmentstore::ServerMetrics metrics;
    const auto frames = [&] {
        const std::uint64_t before = metrics.frames_received.value();
        commit_one_by_one(40);
        return metrics.frames_received.value() - before;
    };
    const std::uint64_t narrow = frames();
    make_stream_again({.min_segments = 200});
    EXPECT_LE(frames(), 2 * narrow);
    EXPECT_EQ(bytes(), 40 * 108);
}

TEST_F(Transacting, ABusyStreamWritesItsRecordOncePerTransaction) {
    start();
    commit_one_by_one(3);
    const auto writes = [this] { return nodes_->ensemble().peek(active_node())->stat.version.number(); };
    const std::int64_t before = writes();
    commit_one_by_one(30);
    EXPECT_LE(writes() - before, 33);
    // The spares leave no trace.
    world_.run_for(2s);
    EXPECT_FALSE(has_work());
    EXPECT_EQ(world_.run([&] { return completed_transactions(*client_, stream_); })->size(), 33u);
}

TEST_F(Transacting, ASpareTransactionHasItsWholeLease) {
    start();
    const auto just_before_the_end = [this] {
        make_busy(10s);
        world_.run_for(800ms);
        return after(9900ms, begin(10s).value());
    };
    EXPECT_EQ(just_before_the_end(), kOpen);
    const sim::ScopedMutant mutant{"transactions.spare_has_plain_lease"};
    EXPECT_EQ(just_before_the_end(), kAborted);
}

TEST_F(Transacting, ABeginFollowsAScaleAndASealDespiteSpares) {
    start();
    const auto epochs_behind = [this] {
        make_busy();
        world_.run_for(100ms);
        split_first();
        return description().epoch.number() - (begin().value().high >> 32);
    };
    EXPECT_EQ(epochs_behind(), 0);
    {
        const sim::ScopedMutant mutant{"transactions.spare_ignores_stream"};
        EXPECT_EQ(epochs_behind(), 1);
    }
    make_busy();
    ASSERT_TRUE(world_.run([&] { return admin_->seal(stream_); }).ok());
    EXPECT_NE(begin().error().detail().find("sealed"), std::string::npos);
}

TEST_F(Transacting, OnlyAnOpenTransactionGetsSegmentsAndOnlyBesideItsParents) {
    start();
    const TransactionId kept = begin().value();
    const TransactionId dropped = begin().value();
    const std::string name = segment_of(kept, 0);
    EXPECT_EQ(segments_of(kept), 0);
    for (int round = 0; round < 2; ++round) {
        EXPECT_FALSE(set_up("s/t/7" + name.substr(name.find(".#"))));
        EXPECT_FALSE(set_up("s/other" + name.substr(3)));
        EXPECT_FALSE(set_up(name.substr(0, name.size() - 3) + "fff"));
        if (round == 0) restart_all();  // the next coordinator has no notes
    }
    EXPECT_TRUE(set_up(name));
    EXPECT_EQ(segments_of(kept), 1);
    ASSERT_TRUE(commit(kept) && abort(dropped));
    // No store hears of the end of this one.
    const TransactionId empty = begin().value();
    commit_and_wait(empty);
    for (const TransactionId id : {kept, dropped, empty}) EXPECT_FALSE(set_up(segment_of(id, 1)));
    EXPECT_EQ(segments_of(kept) + segments_of(dropped) + segments_of(empty), 0);
    const sim::ScopedMutant mutant{"transactions.allow_after_decision"};
    EXPECT_TRUE(set_up(segment_of(empty, 1)));
}

TEST_F(Transacting, TheHolderVisitsASegmentThatAnotherControllerHasAllowed) {
    start();
    const auto left_after_a_commit = [this] {
        const TransactionId id = begin().value();
        auto request = about_stream<records::AllowSegmentsRequest>();
        const std::string segment = segment_of(id, 1);
        request.add_segments(segment);
        records::Verdicts verdicts;
        EXPECT_TRUE(verdicts.ParseFromString(call(holder() % 3 + 1, "allowSegments", request).value()));
        EXPECT_TRUE(verdicts.accepted(0));
        controller::segments::WireSegments store{runtime_, nodes_->store_of(segment)};
        EXPECT_TRUE(world_.run([&] { return store.create(segment, {}, Deadline::after(runtime_.clock, 5s)); }).ok());
        world_.run([&] { return store.close(); });
        commit_and_wait(id);
        return segments_of(id);
    };
    EXPECT_EQ(left_after_a_commit(), 0);
    const sim::ScopedMutant mutant{"transactions.stand_in_allows_silently"};
    EXPECT_EQ(left_after_a_commit(), 1);
}

TEST_F(Transacting, AStoreWithoutAControllerAsksTheHolderAndThenItsSuccessor) {
    start_with({.min_segments = 2},
               {.machines = {{.store = false}, {.store = false}, {.store = false}, {.controller = false}}}, 4);
    calls_.emplace(client_->controller, stream_);
    const TransactionId first = filled();
    nodes_->kill(holder());
    const TransactionId second = filled();
    for (const TransactionId id : {first, second}) {
        commit_and_wait(id);
        EXPECT_EQ(segments_of(id), 0);
    }
    EXPECT_EQ(bytes(), 2 * kBytes);
}

TEST(TransactionSegmentName, RoundTripsAndSurvivesDamage) {
    namespace transactions = controller::transactions;
    const StreamName stream{"s", "t"};
    SeededRandom random{1};
    for (int i = 0; i < 5000; ++i) {
        const transactions::Id id{random.next(), random.next()};
        std::string name = transactions::segment_of(stream, SegmentId::of(i, StreamEpoch{i % 7}), id);
        ASSERT_TRUE(transactions::parse_transaction_segment(stream, name).value().id == id);
        name.replace(random.next() % name.size(), random.next() % 40, random.next() % 3,
                     static_cast<char>(random.next()));
        if (const auto parsed = transactions::parse_transaction_segment(stream, name))
            EXPECT_EQ(transactions::segment_of(stream, parsed->parent, parsed->id), name);
    }
}

TEST_F(Transacting, AnUnsplitRecordWhoseSegmentsWereCreatedAtTheBeginGoesOn) {
    start();
    const std::vector<TransactionId> old{filled(), used(10min)};
    split_first();
    world_.run_for(1s);
    const std::string path = controller::store::transactions_path(stream_).node;
    records::TransactionsRecord record = active_record();
    record.set_stream(controller::store::parse_transactions("", nodes_->ensemble().peek(path)->value)->stream());
    for (auto& one : *record.mutable_open()) one.set_creation(records::TransactionRecord::AT_BEGIN);
    const std::vector<metadata::Operation> unsplit{metadata::Set{path, record.SerializeAsString()},
                                                   metadata::Remove{active_node()}};
    ASSERT_TRUE(world_.run([&] { return nodes_->zookeeper().multi(unsplit); }).ok());
    restart_all();

    EXPECT_TRUE(set_up(segment_of(old[1], 0)));
    ASSERT_TRUE(abort(old[1]));
    commit_and_wait(old[0]);
    EXPECT_EQ(active_record().next_number(), record.next_number());
    commit_and_wait(filled());
    EXPECT_EQ(bytes(), 2 * kBytes);
    EXPECT_EQ(segments_of(old[0]) + segments_of(old[1]), 0);
}

TEST_F(Transacting, EachTransactionOfACallHasItsOwnVerdict) {
    start();
    auto begins = about_stream<records::BeginTransactionsRequest>();
    begins.set_lease_ms(60'000);
    for (const std::uint32_t count : {0u, 65u, ~0u}) {
        begins.set_count(count);
        EXPECT_EQ(call(holder(), "beginTransactions", begins).error().code(), ErrorCode::kInvalidArgument);
    }
    begins.set_count(3);
    records::BeginTransactionsReply begun;
    ASSERT_TRUE(begun.ParseFromString(call(holder(), "beginTransactions", begins).value()));
    ASSERT_EQ(begun.low_size(), 3);
    EXPECT_EQ(begun.parents_size(), 2);
    const auto id = [&](int i) { return TransactionId{std::int64_t(begun.high()), std::int64_t(begun.low(i))}; };
    ASSERT_TRUE(abort(id(1)) && commit(id(2)));

    auto commits = about_stream<records::CommitTransactionsRequest>();
    for (const std::uint64_t low : {begun.low(0), begun.low(1), begun.low(2), begun.low(0) + 999}) commits.add_low(low);
    EXPECT_EQ(call(holder(), "commitTransactions", commits).error().code(), ErrorCode::kInvalidArgument);
    commits.mutable_high()->Resize(4, begun.high());
    for (int repeat = 0; repeat < 2; ++repeat) {
        records::Verdicts verdicts;
        ASSERT_TRUE(verdicts.ParseFromString(call(holder(), "commitTransactions", commits).value()));
        EXPECT_EQ(std::vector<bool>(verdicts.accepted().begin(), verdicts.accepted().end()),
                  (std::vector{true, false, true, false}));
        EXPECT_EQ(after(1s, id(0)), kCommitted);
    }
    begins.set_known(begun.high());
    ASSERT_TRUE(begun.ParseFromString(call(holder(), "beginTransactions", begins).value()));
    EXPECT_EQ(begun.parents_size(), 0);
}

TEST_F(Transacting, ATagFindsTheOpenTransactionsAfterAGivenOne) {
    start();
    const auto begin_tagged = [this](std::uint64_t tag) {
        auto request = about_stream<records::BeginTransactionsRequest>();
        request.set_lease_ms(60'000);
        request.set_count(1);
        request.set_tag(tag);
        records::BeginTransactionsReply begun;
        EXPECT_TRUE(begun.ParseFromString(call(holder(), "beginTransactions", request).value()));
        return TransactionId{std::int64_t(begun.high()), std::int64_t(begun.low(0))};
    };
    auto request = about_stream<records::ListTransactionsRequest>();
    const auto listed = [&] {
        records::ListTransactionsReply reply;
        EXPECT_TRUE(reply.ParseFromString(call(holder(), "listTransactions", request).value()));
        return std::vector<std::int64_t>(reply.low().begin(), reply.low().end());
    };
    const std::vector<TransactionId> ids{begin_tagged(7), begin_tagged(7), begin_tagged(8), begin_tagged(7)};
    EXPECT_EQ(call(holder(), "listTransactions", request).error().code(), ErrorCode::kInvalidArgument);
    request.set_tag(7);
    ASSERT_TRUE(commit(ids[1]));
    EXPECT_EQ(listed(), (std::vector{ids[0].low, ids[3].low}));
    request.set_after_high(static_cast<std::uint64_t>(ids[1].high));
    request.set_after_low(static_cast<std::uint64_t>(ids[1].low));
    EXPECT_EQ(listed(), std::vector{ids[3].low});
}

TEST_F(Transacting, ARollReplacesOnlyTheSegmentsThatDiffer) {
    start();
    const TransactionId old = filled();
    split_first();
    const TransactionId young = filled();
    const auto before = description().segments;
    ASSERT_TRUE(commit(old) && commit(young));
    EXPECT_EQ(after(2s, young), kCommitted);
    EXPECT_EQ(*world_.run([&] { return admin_->tail(stream_); }), *Position::parse("s/t:0.1@864,3.2@216,3.3@216"));
    EXPECT_EQ(bytes(), 2 * kBytes);
    // A scale may name segments as they were before the roll.
    EXPECT_TRUE(
        world_.run([&] { return client_->controller.start_scale(stream_, {before[0].id}, {before[0].range}); }).ok());
}

TEST_F(Transacting, CommitsOneByOneShareARollAndNoneWaitsLong) {
    start();
    std::vector<TransactionId> old;
    for (int i = 0; i < 31; ++i) old.push_back(filled());
    split_first();
    const TransactionId young = filled();
    for (int i = 0; i < 30; ++i) {
        EXPECT_LT(commit_and_wait(old[i]), 1s);
        world_.run_for(1500ms);
    }
    // The last old transaction is still open.
    EXPECT_LT(commit_and_wait(young), 1s);
    EXPECT_EQ(description().epoch.number(), 5);
    EXPECT_EQ(bytes(), 31 * kBytes);
    ASSERT_TRUE(commit(old[30]));
    world_.run_for(1s);
    EXPECT_EQ(description().segments.size(), 3u) << "the roll has nothing to wait for";
}

TEST_F(Transacting, ARollThatIgnoredNewerCommitsWouldHoldThem) {
    const sim::ScopedMutant mutant{"transactions.roll_holds_commits"};
    start();
    const std::vector<TransactionId> old{filled(), filled()};
    split_first();
    commit_and_wait(old[0]);
    EXPECT_GT(commit_and_wait(filled()), 1s);
}

TEST_F(Transacting, OutcomesSurviveRestartsInBothNodes) {
    start(1);
    EXPECT_EQ(wrong_outcomes(110), 0);
    EXPECT_LT(active_record().ByteSizeLong(), 50u);
    const sim::ScopedMutant mutant{"transactions.forget_active_outcomes"};
    EXPECT_GT(wrong_outcomes(3), 0);
}

TEST_F(Transacting, NumbersGoOnBeyondFortyBits) {
    start(1);
    const TransactionId first = filled();
    records::TransactionsRecord record = active_record();
    record.set_next_number((std::uint64_t{1} << 40) - 2);
    const std::string path = active_node();
    ASSERT_TRUE(
        world_.run([&] { return nodes_->zookeeper().set(path, record.SerializeAsString(), metadata::kAnyVersion); })
            .ok());
    EXPECT_EQ(wrong_outcomes(6), 0);
    EXPECT_EQ(status(first).value(), kOpen);
    commit_and_wait(first);
    commit_and_wait(filled());
    EXPECT_EQ(bytes(), 2 * kBytes);
}

TEST_F(Transacting, CommitsGoOnWhenTheVersionOfTheRecordWraps) {
    start(1);
    commit_and_wait(filled());
    for (const std::int64_t version : {std::int64_t{0x7FFF'FFFB}, metadata::kLastVersion.number() - 4}) {
        nodes_->ensemble().set_version(active_node(), metadata::Version{version});
        for (int i = 0; i < 4; ++i) EXPECT_LT(commit_and_wait(filled()), 1s);
    }
    EXPECT_LT(nodes_->ensemble().peek(active_node())->stat.version.number(), 20);
    EXPECT_EQ(bytes(), 9 * kBytes);
    delete_stream();
}

TEST_F(Transacting, RetentionNoticesACommitOnAnIdleStream) {
    start();
    StreamConfig config{.min_segments = 2};
    config.retention = {.by = RetentionPolicy::By::kMilliseconds, .least = 1000};
    ASSERT_TRUE(world_.run([&] { return admin_->update_configuration(stream_, config); }).ok());
    const auto left_after_a_late_commit = [this] {
        const TransactionId id = filled();
        const TransactionId other = begin().value();  // keeps the list of streams with transactions as it is
        world_.run_for(5min);
        EXPECT_TRUE(commit(id));
        world_.run_for(3min);
        EXPECT_TRUE(abort(other));
        return bytes();
    };
    EXPECT_EQ(left_after_a_late_commit(), 0);
    const sim::ScopedMutant mutant{"retention.ignore_commits"};
    EXPECT_EQ(left_after_a_late_commit(), kBytes);
}

TEST_F(Transacting, SeekingAndRetentionCrossRolls) {
    start();
    const std::vector<TransactionId> ids{filled(), filled(), filled()};
    split_first();
    std::vector<WallTime> times;
    for (const TransactionId id : {ids[0], ids[1]}) {
        world_.run_for(2s);
        times.push_back(runtime_.clock.wall_now());
        ASSERT_TRUE(commit(id));
        ASSERT_EQ(after(2s, id), kCommitted);
    }
    EXPECT_EQ(bytes_from(world_.run([&] { return admin_->position_at(stream_, times[0]); }).value()), 2 * kBytes);
    EXPECT_EQ(bytes_from(world_.run([&] { return admin_->position_at(stream_, times[1]); }).value()), kBytes);

    StreamConfig config{.min_segments = 3};
    config.retention = {.by = RetentionPolicy::By::kMilliseconds, .least = 1000};
    ASSERT_TRUE(world_.run([&] { return admin_->update_configuration(stream_, config); }).ok());
    world_.run_for(4min);
    EXPECT_EQ(bytes(), 0);
    // Retention has deleted a parent segment of this transaction.
    ASSERT_TRUE(commit(ids[2]));
    EXPECT_EQ(after(2s, ids[2]), kCommitted);
    EXPECT_EQ(bytes(), kBytes);
}

TEST_F(Transacting, CommitsCarryEventTimeThroughARoll) {
    start();
    const TransactionId old = filled();
    split_first();
    ASSERT_TRUE(commit(old, 100));
    world_.run_for(2s);
    EXPECT_EQ(next_watermark(), "100..100 s/t:0.1@432,2.0@432");
    // An event time that moves backwards is ignored, but its transaction still commits.
    ASSERT_TRUE(commit(filled(), 50));
    ASSERT_TRUE(commit(filled(), 200));
    world_.run_for(1s);
    EXPECT_EQ(next_watermark(), "200..200 s/t:0.1@1296,3.2@432,3.3@432");
}

TEST_F(Transacting, ASealFinishesCommitsAndAbortsTheRest) {
    start();
    std::vector<TransactionId> ids;
    for (int i = 0; i < 4; ++i) {
        ids.push_back(filled());
        split_first();
    }
    const TransactionId open = filled();
    std::size_t next = 0;
    spawn_many(4, [&]() -> Task<void> { EXPECT_TRUE((co_await calls_->commit(ids[next++], "", {})).ok()); });
    join();
    ASSERT_TRUE(world_.run([&] { return admin_->seal(stream_); }).ok());
    EXPECT_EQ(bytes(), 4 * kBytes);
    EXPECT_EQ(status(open).value(), kAborted);
    EXPECT_EQ(segments_of(open), 0);
    EXPECT_NE(begin().error().detail().find("sealed"), std::string::npos);

    make_stream_again({});
    EXPECT_EQ(znodes(), 0);
    const TransactionId fresh = filled();
    EXPECT_FALSE(commit(ids[0]));
    EXPECT_EQ(status(fresh).value(), kOpen);
}

class ClientSeals : public Transacting {
protected:
    // Does what the writer of a byte stream may do.
    void seal_last_segment() {
        const std::string segment = segment_name(stream_, description().segments.back().id);
        controller::segments::WireSegments store{runtime_, nodes_->store_of(segment)};
        EXPECT_TRUE(world_.run([&] { return store.seal(segment, Deadline::after(runtime_.clock, 5s)); }).ok());
        world_.run([&] { return store.close(); });
    }
};

TEST_F(ClientSeals, TearNoCommit) {
    start();
    for (int round = 1; round <= 2; ++round) {
        const TransactionId id = filled();
        seal_last_segment();
        ASSERT_TRUE(commit(id));
        EXPECT_EQ(after(15s, id), kCommitted);
        EXPECT_EQ(bytes(), round * kBytes);
        EXPECT_EQ(description().epoch, StreamEpoch{round});
    }
}

TEST_F(ClientSeals, DoNotKeepACommitFromASealedStream) {
    start(1);
    const TransactionId id = filled();
    seal_last_segment();
    ASSERT_TRUE(commit(id));
    ASSERT_TRUE(world_.run([&] { return admin_->seal(stream_); }).ok());
    EXPECT_EQ(status(id).value(), kCommitted);
    EXPECT_EQ(bytes(), kBytes);
    EXPECT_NE(begin().error().detail().find("sealed"), std::string::npos);
}

TEST_F(ClientSeals, DoNotStopARollThatKeepsTheSegment) {
    start();
    const TransactionId id = filled();
    split_first();
    seal_last_segment();
    ASSERT_TRUE(commit(id));
    EXPECT_EQ(after(30s, id), kCommitted);
    EXPECT_EQ(bytes(), kBytes);
    EXPECT_EQ(description().segments.size(), 3U);
}

// Each round kills all nodes a little later, until the work is over before the kill.
TEST_F(Transacting, ACrashAtAnyMomentOfARollLosesAndLeaksNothing) {
    start();
    int interrupted = 0;
    for (std::chrono::microseconds delay{0};; delay += 4ms) {
        const TransactionId kept = filled();
        const TransactionId dropped = filled();
        split_first();
        ASSERT_TRUE(abort(dropped) && commit(kept));
        world_.run_for(delay);
        if (!has_work()) break;
        ++interrupted;
        restart_all();
        ASSERT_TRUE(within(30s, [&] { return !has_work(); }));
        EXPECT_EQ(bytes(), kBytes);
        EXPECT_EQ(segments_of(kept) + segments_of(dropped), 0);
        EXPECT_EQ(description().segments.size(), 3u);
        make_stream_again({.min_segments = 2});
    }
    EXPECT_GT(interrupted, 5);
}

TEST_F(Transacting, ASteadyFlowOfCommitsDoesNotStarveScalesOrASeal) {
    start();
    int commits = 0;
    spawn_many(16, [&]() -> Task<void> {
        while (const auto id = co_await create(10s)) {
            if (co_await calls_->commit(*id, "", {})) ++commits;
        }
    });
    for (int i = 0; i < 3; ++i) {
        EXPECT_TRUE(within(5s, [&, goal = commits + 100] { return commits > goal; }));
        const MonotonicTime began = world_.now();
        split_first();
        EXPECT_LT(world_.now() - began, 3s);
    }
    EXPECT_TRUE(world_.run([&] { return admin_->seal(stream_); }).ok());
    join();
    EXPECT_LT(description().epoch.number(), 30);
}

TEST_F(Transacting, ThousandsOfAbandonedTransactionsExpireWithoutDelayingOthers) {
    start(1);
    std::vector<TransactionId> abandoned;
    spawn_many(100, [&]() -> Task<void> {
        for (int i = 0; i < 26; ++i) abandoned.push_back((co_await create(10s)).value());
    });
    join();
    for (int i = 0; i < 20; ++i) {
        const TransactionId id = filled();
        ASSERT_TRUE(commit(id));
        EXPECT_EQ(after(1s, id), kCommitted);
    }
    for (std::size_t i = 0; i < abandoned.size(); i += 100) {
        EXPECT_EQ(status(abandoned[i]).value(), kAborted);
        EXPECT_EQ(segments_of(abandoned[i]), 0);
    }
    restart_all();
    EXPECT_EQ(status(abandoned[0]).value(), kAborted);
    world_.run_for(70s);
    EXPECT_EQ(znodes(), 3);  // the record's two nodes and one page
    delete_stream();
    EXPECT_EQ(znodes(), 0);
}

}  // namespace
}  // namespace millrace::testing
