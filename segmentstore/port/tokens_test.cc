// SPDX-License-Identifier: Apache-2.0
//
// Tests the data port with security on: every frame against every kind of bad token, expiry, and strangers.
#include <set>

#include "common/model/stored_attributes.h"
#include "common/wire/segment_list.h"
#include "segmentstore/port/access.h"
#include "segmentstore/port/connection_access.h"
#include "segmentstore/port/testing/tenant_fixture.h"

namespace millrace::segmentstore {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class TokensTest : public TenantTest {
protected:
    const std::string stream_ = "s/t/0.#epoch.0";
    const std::string transaction_ = stream_ + "#transaction." + std::string(32, 'a');
    const std::string table_ = "s/t/1.#epoch.0";

    std::string token_for_everything() {
        return authority_.issue("admin", {auth::Grant::everything(Permission::kReadUpdate)}).value();
    }
    void set_users(const std::string& text) { users_.set_users(auth::Users::parse(text).value()); }
    // As a controller issues it to a user who may change the stream.
    std::string token_of(const std::string& user, std::optional<SegmentId> next_segment = {}) {
        const auth::Basis basis{.proof = {auth::LoginMethod::kCertificate},
                                .needs = {{"prn::/scope:s/stream:t", {Permission::kReadUpdate}}},
                                .next_segment = next_segment};
        return authority_.issue(user, {{"s", "t", Permission::kReadUpdate}}, {}, basis).value();
    }
    std::uint64_t operations() {
        std::uint64_t sum = 0;
        store_->directory().for_each([&sum](const container::Container& one) { sum += one.admitted().number(); });
        return sum;
    }
};

struct FrameRow {
    wire::FrameType type;
    ByteBuffer (*make)(const std::string& segment, const std::string& source, const std::string& token);
};

template <class M>
ByteBuffer request_for(const std::string& segment, const std::string& source, const std::string& token) {
    ByteBuffer frame;
    if constexpr (requires(M m) { m.delegation_token; }) {
        M message;
        message.request_id = 42;
        message.delegation_token = token;
        if constexpr (requires { message.segment; }) message.segment = segment;
        if constexpr (requires { message.parent_segment; }) message.parent_segment = segment;
        if constexpr (requires { message.target; }) message.target = segment;
        if constexpr (requires { message.source; }) message.source = source;
        if constexpr (requires { message.sources; }) message.sources = {source};
        if constexpr (requires { message.entries; }) message.entries = {{{Bytes::copy_of("k")}, Bytes::copy_of("v")}};
        if constexpr (requires { message.keys; }) message.keys = {{Bytes::copy_of("k")}};
        wire::encode(message, frame);
    }
    return frame;
}

// The catalogue generates the rows, so a new frame is tested without a change here.
#define MR_FRAME_ROW(name, code, sender) FrameRow{wire::FrameType::k##name, &request_for<wire::name>},
constexpr std::array kFrameRows{MR_WIRE_MESSAGES(MR_FRAME_ROW)};
#undef MR_FRAME_ROW

TEST_P(TokensTest, EveryFrameIsRefusedWithEveryBadToken) {
    options_.is_node = [this](const ByteStream&) { return peers_.size() <= 3; };
    start_secure();
    create(stream_);
    create(transaction_);
    create(table_, true);
    const std::string expired = token("s", "t");
    world_.run_for(kLife - 2s);
    const std::string of_earlier_stream = token_of("ann", SegmentId{0});
    world_.run_for(3s);
    auth::TokenAuthority forger{node_.runtime().clock};
    ASSERT_TRUE(forger.load_keys(std::string(64, 'x')).ok());
    const std::string reads = token("s", "t", Permission::kRead);
    const std::string appends = token("s", "t", Permission::kAppend);
    set_users("ann::prn::*,READ_UPDATE\nbob::prn::*,READ");
    const std::set<std::string> ended{expired, token_of("gone"), token_of("bob"), of_earlier_stream};
    std::vector<std::string> bad_tokens{
        "",
        "not a token",
        forger.issue("ann", {{"s", "t", Permission::kReadUpdate}}).value(),
        token("other", "t"),
        token("s", "tt"),
        token("s", "t", Permission::kNone),
        authority_.node_token(),  // without a node's certificate
        reads,
        appends,
    };
    bad_tokens.insert(bad_tokens.end(), ended.begin(), ended.end());
    const std::uint64_t before = operations();
    std::size_t tested = 0;
    for (const FrameRow& row : kFrameRows) {
        const Access access = access_of(row.type);
        if (access.permission == Permission::kNone) continue;
        SCOPED_TRACE(wire::to_string(row.type));
        ++tested;
        Peer& peer = connect();
        if (access.resource == Resource::kStore) {
            peer.client->connection->send(row.make(stream_, "", token("s", "t")));
            EXPECT_TRUE(ends_within(peer, 1s));
            EXPECT_TRUE(peer.inbox.empty());
            continue;
        }
        for (const std::string& bad : bad_tokens) {
            if (bad == reads && includes(Permission::kRead, access.permission)) continue;
            if (bad == appends && includes(Permission::kAppend, access.permission)) continue;
            // The answer does not show whether the segment exists, or what it is.
            for (const std::string& segment : {stream_, table_, std::string{"s/t/9.#epoch.0"}}) {
                peer.client->connection->send(row.make(segment, transaction_, bad));
                const auto refusal = next<wire::AuthTokenCheckFailed>(peer);
                EXPECT_EQ(refusal.request_id, 42);
                EXPECT_EQ(refusal.error_code, ended.contains(bad) ? 1 : 0);
                if (!bad.empty()) EXPECT_THAT(refusal.server_stack_trace, Not(HasSubstr(bad)));
            }
        }
        if (access.resource == Resource::kMerge) {
            peer.client->connection->send(row.make("other/t/0.#epoch.0", transaction_, token("other", "t")));
            EXPECT_EQ(next<wire::AuthTokenCheckFailed>(peer).error_code, 0);
        }
        EXPECT_EQ(operations(), before);
    }
    EXPECT_EQ(tested, 27u);

    for (const FrameRow& row : kFrameRows) {
        const Access access = access_of(row.type);
        if (access.permission == Permission::kNone || access.resource == Resource::kStore) continue;
        if (row.type == wire::MomentStep::kType) continue;  // only for nodes
        Peer& peer = connect();
        const bool creates = row.type == wire::CreateSegment::kType || row.type == wire::CreateTableSegment::kType;
        const std::string good =
            creates ? token_for_everything() : token("s", "t", std::max(access.permission, Permission::kAppend));
        peer.client->connection->send(row.make("s/t/8.#epoch.0", transaction_, good));
        peer.send(wire::DeleteSegment{1, "s/t/8.#epoch.0", token("s", "t")});
        world_.run_for(1s);
        ASSERT_EQ(peer.inbox.size(), 2u) << wire::to_string(row.type);
        for (const auto& reply : peer.inbox) EXPECT_NE(wire::type_of(reply), wire::FrameType::kAuthTokenCheckFailed);
    }
}

TEST_P(TokensTest, ARefusalComesBeforeAnyWordAboutTheContainer) {
    start_secure();
    store_->serve(store_->directory().container_of(stream_), false);
    store_->directory().set_paused(store_->directory().container_of(stream_), true);
    Peer& peer = connect();
    call<wire::AuthTokenCheckFailed>(peer, wire::SetupAppend{1, test_writer(1), stream_, ""});
    call<wire::AuthTokenCheckFailed>(peer, wire::MergeSegments{1, stream_, "x/y/0", token("s", "t"), {}});

    // A held request does not outlive its token.
    const std::string brief =
        authority_.issue("ann", {{"s", "t", Permission::kRead}}, node_.runtime().clock.wall_now() + 3s).value();
    peer.send(wire::GetStreamSegmentInfo{1, stream_, brief});
    world_.run_for(5s);
    store_->directory().set_paused(store_->directory().container_of(stream_), false);
    EXPECT_EQ(next<wire::AuthTokenCheckFailed>(peer).error_code, 1);
}

TEST_P(TokensTest, AWriterStopsWithItsTokenAndGoesOnWithANewOne) {
    start_secure();
    create(stream_);
    Peer& peer = connect();
    const WriterId writer = test_writer(1);
    call<wire::AuthTokenCheckFailed>(peer, wire::SetupAppend{1, writer, stream_, token("s", "t", Permission::kRead)});
    peer.send(block(writer, 1, 1, "dropped"));
    call<wire::AppendSetup>(peer, wire::SetupAppend{1, writer, stream_, token("s", "t")});
    call<wire::DataAppended>(peer, block(writer, 1, 1, "a"));

    world_.run_for(kLife / 2);
    const wire::SetupAppend renewal{2, writer, stream_, token("s", "t")};
    EXPECT_EQ(call<wire::AppendSetup>(peer, renewal).last_event_number, 1);
    world_.run_for(kLife / 2 + 5s);
    call<wire::DataAppended>(peer, block(writer, 2, 1, "b"));

    world_.run_for(kLife / 2);
    peer.send(block(writer, 3, 1, "c"), block(writer, 4, 1, "d"));
    EXPECT_EQ(next<wire::AuthTokenCheckFailed>(peer).error_code, 1);
    next<wire::WrongHost>(peer);
    // The Rust writer repeats this frame until the answer changes.
    EXPECT_EQ(call<wire::AuthTokenCheckFailed>(peer, renewal).error_code, 1);
    EXPECT_EQ(call<wire::AuthTokenCheckFailed>(peer, renewal).error_code, 1);
    call<wire::WrongHost>(peer, renewal);
    EXPECT_EQ(length_of(stream_), 2);

    EXPECT_EQ(call<wire::AppendSetup>(peer, wire::SetupAppend{3, writer, stream_, token("s", "t")}).last_event_number,
              2);
    call<wire::DataAppended>(peer, block(writer, 3, 1, "c"));
    EXPECT_EQ(length_of(stream_), 3);
}

TEST_P(TokensTest, AWaitingReadGetsNoDataAfterItsTokenHasExpired) {
    start_secure();
    create(stream_);
    Peer& reader = connect();
    const wire::ReadSegment read{stream_, 0, 100, token("s", "t", Permission::kRead), 5};
    reader.send(read);
    world_.run_for(kLife + 1s);
    Peer& writer = connect();
    call<wire::AppendSetup>(writer, wire::SetupAppend{1, test_writer(1), stream_, token("s", "t")});
    call<wire::DataAppended>(writer, block(test_writer(1), 1, 1, "secret"));
    const auto empty = next<wire::SegmentRead>(reader);
    EXPECT_TRUE(empty.data.empty() && !empty.end_of_segment && !empty.at_tail);
    EXPECT_EQ(call<wire::AuthTokenCheckFailed>(reader, read).error_code, 1);
    EXPECT_EQ(call<wire::SegmentRead>(reader, wire::ReadSegment{stream_, 0, 100, token("s", "t"), 6}).data.size(), 6u);
}

TEST_P(TokensTest, TheLongestListOfSegmentsNeedsOnlyTheTokenOfItsStream) {
    start_secure();
    create(stream_);
    std::vector<SegmentId> segments;
    for (std::int64_t id = 0; id < 5000; ++id) segments.push_back(SegmentId{id});
    Peer& peer = connect();
    const auto ask = [&](const std::string& shown) {
        ByteBuffer frame;
        wire::encode_with_suffix(wire::GetStreamSegmentInfo{1, stream_, shown}, wire::segment_list_suffix(segments),
                                 frame);
        peer.client->connection->send(std::move(frame));
    };
    ask(token("s", "other"));
    next<wire::AuthTokenCheckFailed>(peer);
    ask(token("s", "t", Permission::kRead));
    const std::vector<wire::SegmentInfo> found = next<wire::SegmentInfos>(peer).segments;
    EXPECT_EQ(found.size(), 4096U);
    EXPECT_EQ(std::ranges::count_if(found, &wire::SegmentInfo::exists), 1);
}

TEST_P(TokensTest, ANewTokenLearnsThatASegmentBeyondItsStreamIsMissing) {
    start_secure();
    set_users("ann::prn::*,READ_UPDATE");
    call<wire::NoSuchSegment>(connect(), wire::ReadSegment{stream_, 0, 100, token_of("ann", SegmentId{0}), 5});
}

TEST_P(TokensTest, AWithdrawalStopsOpenWritersAndWaitingReadsAtOnce) {
    start_secure();
    create(stream_);
    const std::string others = "bob::prn::*,READ_UPDATE\n";
    std::int64_t events = 0;
    Peer& bob = connect();
    set_users(others);
    call<wire::AppendSetup>(bob, wire::SetupAppend{1, test_writer(1), stream_, token_of("bob")});
    for (const std::string line : {"", "ann::prn::/scope:s/*,READ", "ann::prn::*,READ_UPDATE;login=password"}) {
        Peer& ann = connect();
        const wire::SetupAppend set_up{1, test_writer(2), stream_, token_of("ann")};
        // The controller may know a user before this store does.
        EXPECT_EQ(call<wire::AuthTokenCheckFailed>(ann, set_up).error_code, 1);
        set_users(others + "ann::prn::/scope:s/*,READ_UPDATE");
        call<wire::AppendSetup>(ann, set_up);
        const wire::ReadSegment read{stream_, events, 100, set_up.delegation_token, 5};
        ann.send(read);
        world_.run_for(1s);

        set_users(others + line);
        call<wire::DataAppended>(bob, block(test_writer(1), ++events, 1, "b"));
        EXPECT_TRUE(next<wire::SegmentRead>(ann).data.empty());
        EXPECT_EQ(call<wire::AuthTokenCheckFailed>(ann, read).error_code, 1);
        EXPECT_EQ(call<wire::AuthTokenCheckFailed>(ann, block(test_writer(2), 1, 1, "a")).error_code, 1);
        EXPECT_EQ(length_of(stream_), events);
        world_.run_for(1s);
    }
}

TEST_P(TokensTest, OnlyAReaderOfTheRootSeesTheTotalsOfAContainer) {
    start_secure();
    create(stream_);
    set_users("ann::prn::/scope:s/*,READ_UPDATE\nbob::prn::*,READ_UPDATE");
    Peer& peer = connect();
    for (const StoredFigure figure : {StoredFigure::kLiveBytes, StoredFigure::kDeadBytes, StoredFigure::kStoredBytes}) {
        const auto value_for = [&](const std::string& user) {
            return call<wire::SegmentAttribute>(
                       peer, wire::GetSegmentAttribute{1, stream_, stored_attribute(figure), token_of(user)})
                .value;
        };
        EXPECT_EQ(value_for("ann"), wire::kNoAttributeValue);
        EXPECT_GE(value_for("bob"), 0);
    }
}

TEST_P(TokensTest, ARemovedKeyEndsItsTokens) {
    start_secure();
    Peer& peer = connect();
    const wire::GetStreamSegmentInfo request{1, stream_, token("s", "t")};
    call<wire::NoSuchSegment>(peer, request);
    ASSERT_TRUE(authority_.load_keys(std::string(64, 'n')).ok());
    world_.run_for(2s);
    EXPECT_EQ(call<wire::AuthTokenCheckFailed>(peer, request).error_code, 0);
}

TEST_P(TokensTest, StrangersGetLittle) {
    start_secure();
    create(table_, true);
    Peer& idle = connect();
    call<wire::AuthTokenCheckFailed>(idle, wire::GetStreamSegmentInfo{1, stream_, token("other", "t")});
    Peer& known = connect();
    // A large first frame is judged by its token, and the connection survives a refusal.
    EXPECT_EQ(call<wire::AuthTokenCheckFailed>(known, put(table_, "", "k", 900'000)).error_code, 0);
    call<wire::TableEntriesUpdated>(known, put(table_, token("s", "t"), "k", 900'000));

    Peer& large = connect();
    large.send(wire::AppendBlock{test_writer(1), Bytes::copy_of(std::string(20'000, 'x'))});
    EXPECT_TRUE(ends_within(large, 2s));

    Peer& chatty = connect();
    for (std::size_t i = 0; i < ConnectionAccess::kStrangerFrames; ++i) chatty.send(wire::KeepAlive{});
    EXPECT_TRUE(ends_within(chatty, 2s));

    // A controller's first frame may be a commit of many transactions.
    Peer& controller = connect();
    create(stream_);
    const wire::MergeSegmentsBatch commit{1, stream_, std::vector(1000, transaction_), authority_.node_token()};
    call<wire::SegmentsBatchMerged>(controller, commit);

    EXPECT_FALSE(idle.ended);
    EXPECT_TRUE(ends_within(idle, ConnectionAccess::kStrangerLife));
    EXPECT_FALSE(ends_within(known, 10min));
    for (std::size_t i = 0; i < 100; ++i) known.send(wire::GetStreamSegmentInfo{1, table_, "guess"});
    EXPECT_TRUE(ends_within(known, 2s));
    EXPECT_EQ(known.inbox.size(), ConnectionAccess::kBadTokensInARow);
}

TEST_P(TokensTest, StrangersAndRevokedUsersCannotFillTheStore) {
    options_.connections_max = 3;
    start_secure();
    const auto enter = [this]() -> Peer& {
        Peer& peer = connect();
        if (!peer.ended) call<wire::NoSuchSegment>(peer, wire::GetStreamSegmentInfo{1, stream_, token("s", "t")});
        return peer;
    };
    Peer& first = enter();
    world_.run_for(5s);
    for (int i = 0; i < 20; ++i) connect();
    EXPECT_FALSE(enter().ended);
    EXPECT_FALSE(enter().ended);
    EXPECT_TRUE(enter().ended);
    EXPECT_FALSE(first.ended);
    world_.run_for(kLife);
    EXPECT_FALSE(enter().ended);
    EXPECT_TRUE(ends_within(first, 1s));
}

TEST_P(TokensTest, AUserCannotCreateTheSegmentsOfALaterStream) {
    start_secure();
    Peer& peer = connect();
    const std::uint64_t before = operations();
    call<wire::AuthTokenCheckFailed>(peer, wire::CreateSegment{1, stream_, 0, 0, token("s", "t"), 0});
    call<wire::AuthTokenCheckFailed>(peer, wire::CreateTableSegment{1, stream_, token("s", "t")});
    call<wire::AuthTokenCheckFailed>(peer, wire::CreateTableSegment{1, "s/t/x_kvtable/0.#epoch.0", token("s", "t")});
    const std::string group = token("s", "g_kvtable");
    call<wire::AuthTokenCheckFailed>(peer, wire::CreateTableSegment{1, "s/g_kvtable/1.#epoch.0", group});
    call<wire::AuthTokenCheckFailed>(peer, wire::CreateTableSegment{1, "s/h_kvtable/0.#epoch.0", group});
    call<wire::AuthTokenCheckFailed>(peer, wire::CreateSegment{1, "s/g_kvtable/0.#epoch.0", 0, 0, group, 0});
    EXPECT_EQ(operations(), before);
    // The Rust client creates the table of a reader group itself.
    call<wire::SegmentCreated>(peer, wire::CreateTableSegment{1, "s/g_kvtable/0.#epoch.0", group});
}

TEST_P(TokensTest, AConnectionOverItsScopesLimitStaysAStranger) {
    open_limits("s connections=1");
    options_.connections_max = 3;
    start_secure();
    const wire::GetStreamSegmentInfo request{1, stream_, token("s", "t")};
    call<wire::NoSuchSegment>(connect(), request);

    // The refusal comes before the rest of a large frame, so the frame gets no memory.
    Peer& large = connect();
    ByteBuffer frame;
    wire::encode(put(table_, token("s", "t"), "k", 900'000), frame);
    frame.resize(100'000);
    large.client->connection->send(std::move(frame));
    EXPECT_THAT(next<wire::ErrorMessage>(large).message, HasSubstr("may have 1 connections"));
    EXPECT_TRUE(ends_within(large, 2s));
    hang_up(large);

    // Connections that wait for their refusal give way to another scope.
    for (int i = 0; i < 2; ++i) connect().send(request);
    world_.run_for(10ms);
    Peer& other = connect();
    ASSERT_FALSE(other.ended);
    call<wire::NoSuchSegment>(other, wire::GetStreamSegmentInfo{1, "other/t/0.#epoch.0", token("other", "t")});
}

TEST_P(TokensTest, AnExpiredTokenKeepsNoWaitingReadAndNoPlaceInItsScope) {
    open_limits("s connections=1");
    start_secure();
    create(stream_);
    Peer& removed = connect();
    removed.send(wire::ReadSegment{stream_, 1000, 100, token("s", "t"), 5});
    // Valid tokens for another scope prolong nothing.
    for (int i = 0; i < 4; ++i) {
        world_.run_for(kLife / 2);
        if (i == 0) EXPECT_TRUE(removed.inbox.empty());
        removed.send(wire::GetStreamSegmentInfo{1, "other/t/0.#epoch.0", token("other", "t")});
    }
    world_.run_for(1s);
    std::erase_if(removed.inbox, [](const auto& reply) { return std::holds_alternative<wire::NoSuchSegment>(reply); });
    const auto empty = next<wire::SegmentRead>(removed);
    EXPECT_TRUE(empty.offset == 1000 && empty.data.empty() && !empty.end_of_segment && !empty.at_tail);
    call<wire::StreamSegmentInfo>(connect(), wire::GetStreamSegmentInfo{1, stream_, token("s", "t")});
}

TEST_P(TokensTest, ADelayedRequestWaitsNoLongerThanItsTokenLives) {
    open_limits("s write=100/s");
    start_secure();
    create(table_, true);
    create(stream_);
    Peer& peer = connect();
    call<wire::AppendSetup>(peer, wire::SetupAppend{1, test_writer(1), stream_, token("s", "t")});
    call<wire::TableEntriesUpdated>(peer, put(table_, token("s", "t"), "k", 900'000));
    peer.send(put(table_, token("s", "t"), "k", 900'000), block(test_writer(1), 1, 1, "a"));
    world_.run_for(kLife);
    EXPECT_EQ(next<wire::AuthTokenCheckFailed>(peer).error_code, 1);
    EXPECT_EQ(next<wire::AuthTokenCheckFailed>(peer).error_code, 1);
    EXPECT_EQ(length_of(stream_), 0);
}

TEST_P(TokensTest, AConnectionLosesItsTrustWithItsTokens) {
    start_secure();
    create(table_, true);
    create(stream_);
    const std::string old = token("s", "t");
    const auto enter = [&]() -> Peer& {
        Peer& peer = connect();
        call<wire::TableEntriesUpdated>(peer, put(table_, old, "k", 900'000));
        return peer;
    };
    Peer& idle = enter();
    Peer& large = enter();
    Peer& chatty = enter();
    Peer& merging = enter();
    Peer& honest = enter();
    world_.run_for(2 * kLife);

    large.send(wire::AppendBlock{test_writer(1), Bytes::copy_of(std::string(900'000, 'x'))});
    EXPECT_TRUE(ends_within(large, 2s));
    for (int i = 0; i < 5000; ++i) chatty.send(wire::KeepAlive{});
    EXPECT_TRUE(ends_within(chatty, 2s));
    // The few places for large merges without a token are only lent.
    call<wire::AuthTokenCheckFailed>(merging, wire::MergeSegmentsBatch{1, stream_, std::vector(9000, stream_), old});
    EXPECT_TRUE(ends_within(merging, ConnectionAccess::kStrangerLife + 1s));

    EXPECT_EQ(call<wire::AuthTokenCheckFailed>(honest, put(table_, old, "k", 900'000)).error_code, 1);
    call<wire::AppendSetup>(honest, wire::SetupAppend{1, test_writer(1), stream_, token("s", "t")});
    call<wire::DataAppended>(honest, block(test_writer(1), 1, 1, std::string(900'000, 'x')));

    // The Java client sends a keep-alive every 10 seconds.
    for (int i = 0; i < 300; ++i) {
        call<wire::KeepAlive>(idle, wire::KeepAlive{});
        world_.run_for(10s);
    }
    call<wire::TableEntriesUpdated>(honest, put(table_, token("s", "t"), "k", 900'000));
    EXPECT_TRUE(ends_within(idle, 15min));
    EXPECT_FALSE(honest.ended);
}

TEST_P(TokensTest, AReaderOfAnIdleStreamKeepsItsConnection) {
    start_secure();
    create(stream_);
    Peer& reader = connect();
    for (int i = 0; i < 70; ++i) {
        reader.send(wire::ReadSegment{stream_, 0, 100, token("s", "t", Permission::kRead), i});
        world_.run_for(kLife);
        ASSERT_EQ(next<wire::SegmentRead>(reader).request_id, i);
    }
    EXPECT_FALSE(reader.ended);
}

INSTANTIATE_TEST_SUITE_P(Loops, TokensTest, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::segmentstore
