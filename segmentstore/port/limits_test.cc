// SPDX-License-Identifier: Apache-2.0
//
// Tests the limits of scopes: the file, the sums of a cluster, and a whole simulated store.
#include "common/limits/stored_bytes.h"
#include "segmentstore/port/testing/tenant_fixture.h"

namespace millrace::segmentstore {
namespace {

using limits::Limit;
using ::testing::StartsWith;

constexpr std::string_view kExampleLimits =
    "\xEF\xBB\xBF# limits\r\n"
    "shop stored=2GiB write=unlimited  # our own\r\n"
    "\r\n"
    "*\tconnections=200 requests=50/s write=20MB/s";

TEST(LimitsFile, AScopeInheritsWhatItsLineOmits) {
    const limits::LimitsFile file = limits::parse_limits_file(kExampleLimits).value();
    EXPECT_EQ(file.of("shop")[Limit::kStored], 2ull << 30);
    EXPECT_EQ(file.of("shop")[Limit::kWrite], limits::kUnlimited);
    EXPECT_EQ(file.of("shop")[Limit::kRequests], 50u);
    EXPECT_EQ(file.of("other")[Limit::kWrite], 20'000'000u);
    EXPECT_EQ(file.of("other")[Limit::kRead], limits::kUnlimited);
}

TEST(LimitsFile, TakesBlanksAndCapitalsInALimit) {
    const auto file = limits::parse_limits_file("* read=1\nShop Write = 10 MB/s requests= 5 read =Unlimited").value();
    EXPECT_EQ(file.of("Shop")[Limit::kWrite], 10'000'000u);
    EXPECT_EQ(file.of("Shop")[Limit::kRequests], 5u);
    EXPECT_EQ(file.of("Shop")[Limit::kRead], limits::kUnlimited);
}

TEST(LimitsFile, ErrorsNameTheLine) {
    for (const char* line : {"a", "b write=1", "a/b write=1", "a writes=1", "a write", "a write=", "a write=1 000",
                             "a write=0", "a write=1 write=2", "a requests=1k", "a stored=1GB/s", "a connections=-1"}) {
        const auto file = limits::parse_limits_file(std::string{"b read=1\n\n"} + line);
        ASSERT_FALSE(file.ok()) << line;
        EXPECT_THAT(file.error().detail(), StartsWith("line 3: "));
    }
}

TEST(LimitsFile, ParsersSurviveDamage) {
    const limits::Usage usage{{1, 7}, {{"shop", {300, 2}}}};
    const std::string report = limits::encode(usage);
    EXPECT_EQ(to_hex(as_bytes(report)),
              "0102000000010000000700000001000000040073686f702c010000000000000200000000000000");
    EXPECT_EQ(limits::decode_usage(report).value(), usage);
    for (std::size_t size = 0; size < report.size(); ++size) EXPECT_FALSE(limits::decode_usage(report.substr(0, size)));
    SeededRandom random{1};
    const auto damaged = [&random](std::string text) {
        for (auto left = 1 + random.next() % 3; left > 0; --left)
            text[random.next() % text.size()] = static_cast<char>(random.next());
        return text;
    };
    for (int round = 0; round < 5000; ++round) {
        const auto file = limits::parse_limits_file(damaged(std::string{kExampleLimits}));
        if (!file) EXPECT_THAT(file.error().detail(), StartsWith("line "));
        const auto decoded = limits::decode_usage(damaged(report));
        if (decoded) EXPECT_EQ(limits::decode_usage(limits::encode(*decoded)).value(), *decoded);
    }
}

class LimitsTest : public TenantTest {
protected:
    static constexpr std::size_t kBlock = 10'000;
    const std::string greedy_ = "greedy/t/0.#epoch.0";
    const std::string modest_ = "modest/t/0.#epoch.0";
    const std::string bytes_ = std::string(kBlock, 'x');

    void set_up(Peer& peer, std::uint32_t writer, const std::string& segment) {
        const std::string shown = token(std::string{limits::scope_of(segment)}, "t");
        call<wire::AppendSetup>(peer, wire::SetupAppend{1, test_writer(writer), segment, shown});
    }
    std::chrono::nanoseconds since(MonotonicTime then) { return world_.now() - then; }
};

TEST_P(LimitsTest, AGreedyScopeGetsItsRateAndDelaysNobodyElse) {
    options_.containers = 1;
    open_limits("greedy write=100KB/s");
    start();
    std::vector<Peer*> writers;
    for (std::uint32_t i = 0; i < 3; ++i) {
        create(segment_of(i).replace(0, 12, "greedy/t"));
        set_up(*writers.emplace_back(&connect()), i, segment_of(i).replace(0, 12, "greedy/t"));
    }
    create(modest_);
    Peer& shared = *writers[0];
    set_up(shared, 9, modest_);
    for (std::uint32_t i = 0; i < 3; ++i) {
        for (int n = 1; n <= (i == 0 ? 90 : 300); ++n) writers[i]->send(block(test_writer(i), n, 1, bytes_));
    }
    world_.run_for(2s);
    shared.send(block(test_writer(9), 1, 1, bytes_), wire::SealSegment{1, modest_, ""});
    world_.run_for(200ms);
    EXPECT_EQ(length_of(modest_), static_cast<std::int64_t>(kBlock));

    std::array<std::int64_t, 3> before{};
    const auto length = [this](std::uint32_t i) { return length_of(segment_of(i).replace(0, 12, "greedy/t")); };
    for (std::uint32_t i = 0; i < 3; ++i) before[i] = length(i);
    world_.run_for(12s);
    for (std::uint32_t i = 0; i < 3; ++i) EXPECT_NEAR(static_cast<double>(length(i) - before[i]), 400'000, 30'000) << i;

    write_limits("greedy write=unlimited");
    world_.run_for(5s);
    EXPECT_EQ(length(2), static_cast<std::int64_t>(300 * kBlock));
}

TEST_P(LimitsTest, ALargeEventPassesAndIsPaidForAfterwards) {
    open_limits("* write=10KB/s");
    start();
    const std::string group = "greedy/_RGg/0.#epoch.0";
    create(greedy_);
    create(group);
    Peer& peer = connect();
    set_up(peer, 1, greedy_);
    const MonotonicTime began = world_.now();
    call<wire::DataAppended>(peer, block(test_writer(1), 1, 1, std::string(100'000, 'x')));
    peer.send(block(test_writer(1), 2, 1, "next"));
    // Reads, reader groups and the controller do not wait for the debt.
    call<wire::SegmentRead>(peer, wire::ReadSegment{greedy_, 0, 100, "", 1});
    set_up(peer, 2, group);
    call<wire::DataAppended>(peer, block(test_writer(2), 1, 1, "state"));
    call<wire::SegmentTruncated>(peer, wire::TruncateSegment{1, greedy_, 5, ""});
    EXPECT_LT(since(began), 1s);
    EXPECT_EQ(next<wire::DataAppended>(peer).event_number, 2);
    EXPECT_GE(since(began), 9s);

    // While the store reads nothing from a connection, it sends keep-alives unasked.
    for (int n = 3; n < 6; ++n) peer.send(block(test_writer(1), n, 1, std::string(600'000, 'x')));
    next<wire::DataAppended>(peer);
    for (int i = 0; i < 5; ++i) next<wire::KeepAlive>(peer);
}

TEST_P(LimitsTest, ReadsAndRequestsGetTheirRates) {
    open_limits("greedy read=80KB/s\nmodest requests=10/s");
    start_secure();
    create(greedy_);
    Peer& peer = connect();
    set_up(peer, 1, greedy_);
    call<wire::DataAppended>(peer, block(test_writer(1), 1, 1, std::string(400'000, 'x')));
    const std::string shown = token("greedy", "t");
    // Reads that wait at the end cost nothing.
    for (int i = 0; i < 100; ++i) peer.send(wire::ReadSegment{greedy_, 400'000, 1 << 20, shown, 2});
    MonotonicTime began = world_.now();
    for (std::int64_t offset = 0; offset < 400'000 && !HasFailure();)
        offset += std::ssize(call<wire::SegmentRead>(peer, wire::ReadSegment{greedy_, offset, 1 << 20, shown, 1}).data);
    EXPECT_NEAR(std::chrono::duration<double>{since(began)}.count(), 4, 0.5);

    began = world_.now();
    for (int i = 0; i < 50; ++i)
        call<wire::NoSuchSegment>(peer, wire::SealSegment{1, modest_, authority_.node_token()});
    EXPECT_LT(since(began), 1s);
    began = world_.now();
    for (int i = 0; i < 50; ++i) call<wire::NoSuchSegment>(peer, wire::SealSegment{1, modest_, token("modest", "t")});
    EXPECT_NEAR(std::chrono::duration<double>{since(began)}.count(), 4, 0.5);
}

TEST_P(LimitsTest, CallsToTheControllerWaitAndThenFail) {
    open_limits("greedy requests=10/s");
    int passed = 0;
    std::vector<std::string> refusals;
    for (int i = 0; i < 100; ++i) {
        world_.spawn([&]() -> Task<void> {
            const Result<void> admitted = co_await limits_->admit_call("greedy");
            if (admitted) ++passed;
            if (!admitted) refusals.push_back(admitted.error().detail());
        });
    }
    world_.run_for(1ms);
    EXPECT_EQ(passed, 11);
    EXPECT_TRUE(world_.run([this] { return limits_->admit_call("modest"); }, 1ms).ok());
    world_.run_for(6s);
    EXPECT_EQ(passed, 61);
    ASSERT_EQ(refusals.size(), 39u);
    EXPECT_EQ(refusals[0], "limit exceeded: scope 'greedy' may make 10 requests per second");
}

TEST_P(LimitsTest, AScopeHasOnlySoManyConnections) {
    open_limits("* connections=1");
    start();
    create(greedy_);
    create(modest_);
    Peer& first = connect();
    set_up(first, 1, greedy_);
    set_up(first, 2, greedy_);
    Peer& second = connect();
    EXPECT_EQ(call<wire::ErrorMessage>(second, wire::SetupAppend{1, test_writer(3), greedy_, ""}).message,
              "limit exceeded: scope 'greedy' may have 1 connections to each segment store");
    EXPECT_TRUE(ends_within(second, 2s));
    Peer& shared = connect();
    set_up(shared, 4, modest_);
    call<wire::ErrorMessage>(shared, wire::ReadSegment{greedy_, 0, 100, "", 1});
    hang_up(first);
    set_up(shared, 3, greedy_);
}

TEST_P(LimitsTest, AFullScopeCanReadAndMakeRoomAlsoAfterARestart) {
    const std::string file = "greedy stored=30000";
    const std::string table = "greedy/k_kvtable/1.#epoch.0";
    const std::string transaction = greedy_ + "#transaction." + std::string(32, 'a');
    const std::string group = "greedy/_RGg/0.#epoch.0";
    open_limits(file);
    start();
    for (const std::string& segment : {greedy_, modest_, transaction, group}) create(segment);
    create(table, true);
    Peer& peer = connect();
    call<wire::TableEntriesUpdated>(peer, put(table, "", "k", kBlock));
    set_up(peer, 1, transaction);
    call<wire::DataAppended>(peer, block(test_writer(1), 1, 1, bytes_));
    set_up(peer, 2, greedy_);
    call<wire::DataAppended>(peer, block(test_writer(2), 1, 1, bytes_));
    call<wire::WrongHost>(peer, block(test_writer(2), 2, 1, bytes_));
    EXPECT_THAT(call<wire::ErrorMessage>(peer, wire::SetupAppend{1, test_writer(2), greedy_, ""}).message,
                StartsWith("limit exceeded: scope 'greedy' may store 30KB"));
    call<wire::SegmentsBatchMerged>(peer, wire::MergeSegmentsBatch{1, greedy_, {transaction}, ""});

    stop();
    open_limits(file);
    start();
    world_.run_for(2s);
    EXPECT_EQ(limits_->tenants().of("greedy")->measured_bytes(), 3 * kBlock + 1);
    Peer& again = connect();
    call<wire::ErrorMessage>(again, put(table, "", "l", 1));
    call<wire::ErrorMessage>(again, wire::CreateTransientSegment{1, test_writer(5), greedy_, ""});
    set_up(again, 2, greedy_);
    call<wire::ErrorMessage>(
        again, wire::ConditionalAppend{test_writer(2), 2, 2 * kBlock, Bytes{from_hex("00000000 00000001 78")}, 1});
    call<wire::SegmentRead>(again, wire::ReadSegment{greedy_, 0, 100, "", 1});
    set_up(again, 3, group);
    call<wire::DataAppended>(again, block(test_writer(3), 1, 1, "state"));
    set_up(again, 4, modest_);
    call<wire::DataAppended>(again, block(test_writer(4), 1, 1, bytes_));

    call<wire::TableKeysRemoved>(again, wire::RemoveTableKeys{1, table, "", {{Bytes::copy_of("k")}}});
    call<wire::SegmentTruncated>(again, wire::TruncateSegment{1, greedy_, kBlock, ""});
    world_.run_for(2s);
    EXPECT_EQ(limits_->tenants().of("greedy")->measured_bytes(), kBlock + 5);
    call<wire::DataAppended>(again, block(test_writer(2), 2, 1, bytes_));
}

TEST_P(LimitsTest, ALargeEventThatDoesNotFitLeavesNothingBehind) {
    open_limits("greedy stored=5000");
    start();
    create(greedy_);
    Peer& peer = connect();
    const wire::CreateTransientSegment begin{1, test_writer(1), greedy_, ""};
    set_up(peer, 1, call<wire::SegmentCreated>(peer, begin).segment);
    call<wire::DataAppended>(peer, wire::ConditionalBlockEnd{test_writer(1), 0, 0, Bytes::copy_of(bytes_), 1});
    call<wire::ErrorMessage>(peer, wire::ConditionalBlockEnd{test_writer(1), 1, kBlock, Bytes::copy_of(bytes_), 2});
    world_.run_for(2s);
    call<wire::SegmentCreated>(peer, begin);
}

TEST_P(LimitsTest, ABadFileLeavesTheLastGoodOneInForce) {
    open_limits("greedy connections=0");
    write_limits("greedy connections=many");
    world_.run_for(3s);
    EXPECT_THAT(limits_->trouble(), ::testing::HasSubstr("line 1: connections: expected a whole number"));
    EXPECT_EQ(limits_->tenants().of("greedy")->limit(Limit::kConnections), 0u);
}

TEST_P(LimitsTest, TenThousandScopesHaveTheirOwnLimits) {
    constexpr std::uint32_t kScopes = 10'000;
    const auto segment = [](std::uint32_t i) { return "s" + std::to_string(i) + "/t/0.#epoch.0"; };
    std::string file;
    for (std::uint32_t i = 0; i < kScopes; i += 2) file += "s" + std::to_string(i) + " stored=1\n";
    open_limits(file + "* stored=1GB requests=100/s");
    start();
    for (std::uint32_t first = 0; first < kScopes; first += 2000) {
        Peer& peer = connect();
        for (std::uint32_t i = first; i < first + 2000; ++i) {
            peer.send(wire::CreateSegment{1, segment(i), 0, 0, "", 0},
                      wire::SetupAppend{1, test_writer(i), segment(i), ""}, block(test_writer(i), 1, 1, "a"));
        }
        ASSERT_TRUE(world_.run_until([&peer] { return peer.inbox.size() == 6000; }, 10s));
        for (std::uint32_t i = first; i < first + 2000; ++i) peer.send(block(test_writer(i), 2, 1, "b"));
        ASSERT_TRUE(world_.run_until([&peer] { return peer.inbox.size() == 8000; }, 10s));
    }
    for (std::uint32_t i = 0; i < kScopes; ++i) ASSERT_EQ(length_of(segment(i)), 1 + i % 2) << i;
}

TEST_P(LimitsTest, NamesThatWereOnlyMentionedAreForgotten) {
    open_limits("* requests=100/s");
    for (int i = 0; i < 10'000; ++i) limits_->tenants().of("s" + std::to_string(i));
    EXPECT_LE(limits_->tenants().size(), 1024u);
}

TEST_P(LimitsTest, TheSumOfAClusterSurvivesMovesAndANewController) {
    struct Store {
        explicit Store(Clock& clock) : tenants{clock}, stored{clock, tenants} {}
        limits::Tenants tenants;
        limits::StoredBytes stored;
    };
    Store a{world_.clock()};
    Store b{world_.clock()};
    bool reachable = true;
    open_limits("");
    for (Store* const store : {&a, &b}) {
        store->tenants.set(limits::parse_limits_file("s stored=1GB").value());
        store->stored.share_through([&](std::string request) -> Task<Result<std::string>> {
            if (!reachable) co_return Error{ErrorCode::kUnavailable, "no controller"};
            co_return limits_->share_usage(request);
        });
    }
    const auto round = [this](Store& store, std::set<std::uint32_t> containers, std::uint64_t bytes) {
        world_.run_for(500ms);
        store.stored.begin_round();
        world_.run([&] { return store.stored.end_round({containers, {{"s", {bytes, 0}}}}, 3); });
        return store.tenants.of("s")->measured_bytes();
    };
    EXPECT_EQ(round(a, {0, 1}, 30), 30u);
    EXPECT_EQ(round(b, {2}, 400), 430u);
    EXPECT_EQ(round(a, {0, 1}, 30), 430u);
    // Container 1, with 20 bytes, moves. It neither counts twice nor goes missing.
    EXPECT_EQ(round(b, {1, 2}, 420), 430u);
    EXPECT_EQ(round(a, {0}, 10), 430u);
    EXPECT_EQ(round(b, {1, 2}, 420), 430u);
    reachable = false;
    EXPECT_EQ(round(a, {0}, 15), 435u);
    reachable = true;
    open_limits("");
    EXPECT_EQ(round(a, {0}, 15), 435u);
    EXPECT_EQ(round(b, {1, 2}, 20), 35u);
    EXPECT_EQ(round(a, {0}, 15), 35u);
}

INSTANTIATE_TEST_SUITE_P(Loops, LimitsTest, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::segmentstore
