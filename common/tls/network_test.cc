// SPDX-License-Identifier: Apache-2.0
//
// Tests who may connect to whom, and that a TLS stream keeps the contract of ByteStream.
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/gate.h"
#include "common/tls/testing/tls_fixture.h"
#include "tests/sim/seeded_test.h"

namespace millrace::tls {
namespace {

// Returns what a client is told, by connect() or by its first read. Expects an error that stops retries.
std::string refusal(Site& site, Options options) {
    const std::size_t before = site.accepted.size();
    const Result<StreamPtr> stream = site.connect(std::move(options));
    if (site.accepted.size() > before) return "accepted";
    const Error error = stream ? site.world.run([&] { return read_to_end(**stream); }).error() : stream.error();
    EXPECT_EQ(error.code(), ErrorCode::kUnauthenticated) << error.detail();
    return error.detail();
}

TEST(TlsPeers, AClientVerifiesTheServer) {
    Site site;
    site.serve(site.showing(site.server_pair(24h)));
    Options options = site.showing();
    EXPECT_EQ(peer_name(*site.connect(options).value()), "node");
    options.host_name = "127.0.0.1";
    EXPECT_EQ(refusal(site, options), "accepted");
    for (const std::string host : {"other", "10.0.0.1", "node"}) {
        options.host_name = host;
        EXPECT_THAT(refusal(site, options),
                    HasSubstr("not for the host name '" + host + "': it names 'server', '127.0.0.1'"));
    }
    options.host_name = "";
    options.server_names = {"another", "node"};
    EXPECT_EQ(refusal(site, options), "accepted");
    options.server_names = {"another"};
    EXPECT_THAT(refusal(site, options), HasSubstr("has the common name 'node'"));

    const std::string namesake = make_authority("Test CA", site.now())->certificate;
    EXPECT_THAT(refusal(site, {.credentials = Credentials::from_pems({.authorities = namesake}, site.now()).value()}),
                HasSubstr("unknown authority, 'CN=Test CA', which is not in our CA file"));
    EXPECT_THAT(refusal(site, {.credentials = Credentials::from_pems({}, site.now()).value()}),
                HasSubstr("not one of the system's"));
    site.client.jump_wall_clock(25h);
    EXPECT_THAT(refusal(site, site.showing()), HasSubstr("the certificate of server:7000 expired on 2025-01-02"));
}

TEST(TlsPeers, AUsersCertificateCannotServe) {
    Site site;
    site.serve(site.showing(issue(site.authority, {Role::kClient, "server", {"server"}}, site.now()).value()));
    EXPECT_THAT(refusal(site, site.showing()), HasSubstr("is not made for a server"));
}

TEST(TlsPeers, AnOptionalCertificateIsVerified) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    ASSERT_EQ(refusal(site, site.showing()), "accepted");
    EXPECT_EQ(peer_name(*site.accepted.back()), "");
    ASSERT_EQ(refusal(site, site.showing(site.user_pair("ann"))), "accepted");
    EXPECT_EQ(peer_name(*site.accepted.back()), "ann");
    const KeyPair foreign =
        issue(make_authority("Test CA", site.now()).value(), {Role::kClient, "ann"}, site.now()).value();
    EXPECT_THAT(refusal(site, site.showing(foreign)), HasSubstr("does not trust the authority"));
    const KeyPair brief = issue(site.authority, {Role::kClient, "ann", {}, 1h}, site.now()).value();
    site.server.jump_wall_clock(2h);
    EXPECT_THAT(refusal(site, site.showing(brief)), HasSubstr("it has expired"));
}

TEST(TlsPeers, AServerWithoutAuthoritiesBelievesNoName) {
    Site site;
    const KeyPair pair = site.server_pair();
    site.serve({.credentials = Credentials::from_pems({pair.certificate, pair.key}, site.now()).value()});
    ASSERT_EQ(refusal(site, site.showing(site.user_pair("ann"))), "accepted");
    EXPECT_EQ(peer_name(*site.accepted.back()), "");
}

TEST(TlsPeers, APortForNodesAdmitsOnlyNodes) {
    Site site;
    Options options = site.showing(site.server_pair());
    options.client_names = {"node"};
    site.serve(options);
    EXPECT_THAT(refusal(site, site.showing()), HasSubstr("requires a client certificate"));
    EXPECT_THAT(refusal(site, site.showing(site.user_pair("ann"))), HasSubstr("refused our certificate"));
    EXPECT_EQ(refusal(site, site.showing(site.server_pair())), "accepted");
}

TEST(TlsPeers, AProcessRecognisesItsOwnCertificate) {
    Site site;
    const KeyPair pair =
        issue(make_authority("Public", site.now()).value(), {Role::kServer, "n", {"elsewhere"}}, site.now()).value();
    site.serve(site.showing(pair));
    Options own = site.showing(pair);
    own.expect_own_certificate = true;
    for (const char* expected : {"accepted", "accepted", "is not this process's own"}) {
        EXPECT_THAT(refusal(site, own), HasSubstr(expected));
        const KeyPair next = site.server_pair();
        ASSERT_TRUE(own.credentials->replace({next.certificate, next.key, site.authority.certificate}, site.now()));
    }
}

TEST(TlsPeers, APlainClientLearnsThatThePortSpeaksTls) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    const auto answer_to = [&](const std::string& text) {
        const StreamPtr stream = site.connect_plain(site.client);
        EXPECT_TRUE(site.world.run([&] { return send_text(*stream, text); }));
        return site.world.run([&] { return read_to_end(*stream); }).value();
    };
    const std::string page = answer_to("GET /health HTTP/1.1\r\n\r\n");
    EXPECT_THAT(page, testing::StartsWith("HTTP/1.1 400"));
    EXPECT_THAT(page, HasSubstr("Content-Length: " + std::to_string(page.size() - page.find("\r\n\r\n") - 4) + "\r\n"));
    EXPECT_TRUE(looks_like_tls(as_bytes(answer_to("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"))));
    EXPECT_TRUE(site.accepted.empty());
}

TEST(TlsPeers, AClientGivesUpOnAPlainOrSilentServer) {
    Site site;
    const auto plain = site.world.run([&] { return site.server.runtime().network.listen({"0.0.0.0", 7000}); }).value();
    site.world.spawn([&]() -> Task<void> {
        const StreamPtr stream = (co_await plain->accept()).value();
        (void)co_await send_text(*stream, "HTTP/1.1 400 Bad Request\r\n\r\n");
        (void)co_await read_to_end(*stream);
    });
    EXPECT_THAT(refusal(site, site.showing()), HasSubstr("server:7000 speaks plain text"));
    const Result<StreamPtr> silent = site.connect(site.showing());
    EXPECT_EQ(silent.error().code(), ErrorCode::kUnavailable);
    EXPECT_THAT(silent.error().detail(), HasSubstr("did not complete the TLS handshake in time"));
}

TEST(TlsStream, CloseEndsAWaitingReadAndWrite) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    const StreamPtr stream = site.connect(site.showing()).value();
    std::vector<ErrorCode> codes;
    site.world.spawn([&]() -> Task<void> {
        const auto read = co_await read_to_end(*stream);
        codes.push_back(read.error().code());
    });
    site.world.spawn([&]() -> Task<void> {
        const auto sent = co_await send_text(*stream, std::string(1 << 20, 'x'));
        codes.push_back(sent.error().code());
    });
    site.world.run_for(1s);
    EXPECT_TRUE(codes.empty());
    stream->close();
    site.world.run_for(1s);
    EXPECT_THAT(codes, testing::ElementsAre(ErrorCode::kClosed, ErrorCode::kClosed));
    EXPECT_FALSE(stream->release());
}

std::size_t any_size(Random& random) { return random.between(1, std::uint64_t{2} << random.between(0, 18)); }

// Sends `text` in pieces of all sizes, through both ways to write, and then ends the stream.
Task<void> send_in_pieces(ByteStream& stream, const std::string& text, Random& random) {
    for (ByteView rest = as_bytes(text); !rest.empty();) {
        std::vector<ByteView> pieces{ByteView{}};
        std::size_t size = 0;
        for (std::uint64_t i = random.between(1, 8); i > 0; --i) {
            pieces.push_back(rest.subspan(size, std::min(any_size(random), rest.size() - size)));
            size += pieces.back().size();
        }
        if (const std::size_t taken = random.one_in(4) ? 0 : stream.try_write(pieces); taken > 0) {
            size = taken;
        } else {
            const Result<void> written = co_await stream.write(pieces);
            EXPECT_EQ(verdict(written), "ok");
        }
        rest = rest.subspan(size);
    }
    stream.end_writing();
}

Task<void> expect_in_pieces(ByteStream& stream, const std::string& text, Random& random) {
    std::string received;
    for (;;) {
        ByteBuffer buffer(any_size(random));
        const Result<std::size_t> count = co_await stream.read_some(buffer.mutable_view());
        EXPECT_EQ(verdict(count), "ok");
        if (!count || *count == 0) break;
        received += as_text(buffer.view().first(*count));
    }
    EXPECT_TRUE(received == text) << received.size() << " of " << text.size() << " bytes";
}

// Both ends write and read at once. One ends its writing long before the other.
Task<void> talk(ByteStream& a, ByteStream& b, std::size_t bytes, std::uint64_t seed) {
    SeededRandom random{seed};
    std::string long_text(bytes, '\0');
    random.fill(std::as_writable_bytes(std::span{long_text}));
    const std::string short_text = long_text.substr(bytes - bytes / 4);
    const Executor executor = co_await this_executor();
    Gate gate;
    gate.spawn(executor, [&] { return send_in_pieces(a, long_text, random); });
    gate.spawn(executor, [&] { return send_in_pieces(b, short_text, random); });
    gate.spawn(executor, [&] { return expect_in_pieces(b, long_text, random); });
    gate.spawn(executor, [&] { return expect_in_pieces(a, short_text, random); });
    co_await gate.close();
}

class TlsBytes : public sim::SeededTest {};

TEST_P(TlsBytes, ArriveUnchangedInBothDirections) {
    Site site{seed()};
    site.serve(site.showing(site.server_pair()));
    const StreamPtr stream = site.connect(site.showing()).value();
    site.world.run([&] { return talk(*stream, *site.accepted.at(0), 600'000, seed()); });
}

INSTANTIATE_TEST_SUITE_P(Seeds, TlsBytes, sim::seeds(10), sim::seed_name);

// Only real sockets support try_write(), and fill up in the middle of a record.
TEST(TlsStream, WorksOnRealSockets) {
    AsioRuntime machine;
    const Runtime runtime = machine.bundle();
    const WallTime now = runtime.clock.wall_now();
    const KeyPair authority = make_authority("CA", now).value();
    const KeyPair pair = issue(authority, {Role::kServer, "n", {"127.0.0.1"}}, now).value();
    const auto network = make_network(
        runtime,
        {.credentials = Credentials::from_pems({pair.certificate, pair.key, authority.certificate}, now).value()});
    machine.run_main([&]() -> Task<int> {
        const auto listener = (co_await network->listen({"127.0.0.1", 0})).value();
        const StreamPtr a = (co_await network->connect(listener->local(), Deadline::never())).value();
        const StreamPtr b = (co_await listener->accept()).value();
        co_await talk(*a, *b, 24'000'000, 1);

        // Bytes that try_write() accepted just as the socket filled up arrive without a further write.
        const StreamPtr c = (co_await network->connect(listener->local(), Deadline::never())).value();
        const StreamPtr d = (co_await listener->accept()).value();
        const std::string block(50'000, 'x');
        const ByteView piece = as_bytes(block);
        std::size_t total = 0;
        while (const std::size_t taken = c->try_write({&piece, 1})) total += taken;
        c->end_writing();
        const Result<std::string> received = co_await read_to_end(*d);
        EXPECT_GT(total, 0U);
        EXPECT_EQ(received->size(), total);
        co_return 0;
    });
}

}  // namespace
}  // namespace millrace::tls
