// SPDX-License-Identifier: Apache-2.0
//
// Tests a listener against clients that stall, lie about lengths, or damage their handshake.
#include "common/tls/handshake.h"

#include <malloc.h>

#include "common/telemetry/metrics.h"
#include "common/tls/testing/tls_fixture.h"
#include "tests/sim/seeded_test.h"

#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#include <sanitizer/allocator_interface.h>
#define MR_HEAP_BYTES __sanitizer_get_current_allocated_bytes()
#else
#define MR_HEAP_BYTES mallinfo2().uordblks
#endif

namespace millrace::tls {
namespace {

using namespace std::string_literals;

std::uint64_t failures(const std::string& why) {
    return telemetry::counter("millrace_tls_handshake_failures_total", "", {{"port", ""}, {"reason", why}}).value();
}

std::string record_header(char type, std::size_t length) {
    return std::string{type} + "\x03\x03" + static_cast<char>(length >> 8) + static_cast<char>(length);
}
std::string record(char type, const std::string& body) { return record_header(type, body.size()) + body; }

// Returns the first `count` records.
std::string first_records(const std::string& flight, int count) {
    std::size_t end = 0;
    for (; count > 0; --count) {
        end +=
            5 + static_cast<unsigned char>(flight.at(end + 3)) * 256U + static_cast<unsigned char>(flight.at(end + 4));
    }
    return flight.substr(0, end);
}

// A client whose bytes the test may change before it sends them.
class RawClient {
public:
    RawClient(Site& site, int version, const KeyPair& pair = {}) : site_{site} {
        SSL_set_max_proto_version(ssl(), version);
        SSL_set_bio(ssl(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
        SSL_set_connect_state(ssl());
        if (pair.key.empty()) return;
        const auto chain = read_certificates(pair.certificate, "").value();
        SSL_use_certificate(ssl(), chain[0].get());
        SSL_use_PrivateKey(ssl(), read_key(pair.key, "")->get());
        for (std::size_t i = 1; i < chain.size(); ++i) SSL_add1_chain_cert(ssl(), chain[i].get());
    }

    SSL* ssl() { return ssl_.get(); }

    void send(const std::string& bytes) {
        (void)site_.world.run([&] { return send_text(*stream, bytes); });
        site_.world.run_for(20ms);
    }
    // Reads from the server until OpenSSL has something to send. Empty once the handshake is over.
    std::string next_flight() {
        for (ByteBuffer buffer(4096);;) {
            const int result = SSL_do_handshake(ssl());
            std::string flight(BIO_ctrl_pending(SSL_get_wbio(ssl())), '\0');
            if (!flight.empty()) BIO_read(SSL_get_wbio(ssl()), flight.data(), static_cast<int>(flight.size()));
            if (!flight.empty() || result == 1) return flight;
            const auto count = site_.world.run([&] { return stream->read_some(buffer.mutable_view()); });
            if (!count || *count == 0) return {};
            BIO_write(SSL_get_rbio(ssl()), buffer.data(), static_cast<int>(*count));
        }
    }
    void complete() {
        for (std::string flight; !(flight = next_flight()).empty();) send(flight);
    }

    std::string padding;  // goes into the hello, as an extension that the server does not know

private:
    SSL* make_ssl() {
        const auto add = [](SSL*, unsigned, const unsigned char** bytes, std::size_t* size, int*, void* text) {
            *bytes = reinterpret_cast<const unsigned char*>(static_cast<std::string*>(text)->data());
            *size = static_cast<std::string*>(text)->size();
            return *size > 0 ? 1 : 0;
        };
        SSL_CTX_add_client_custom_ext(library_.get(), 0xABCD, add, nullptr, &padding, nullptr, nullptr);
        return SSL_new(library_.get());
    }

    Site& site_;
    Owned<SSL_CTX, SSL_CTX_free> library_{SSL_CTX_new(TLS_client_method())};
    SslPtr ssl_{make_ssl()};

public:
    StreamPtr stream = site_.connect_plain(site_.client);
};

void offer_protocols(RawClient& client, std::size_t count) {
    std::string protocols;
    for (; count > 0; --count) protocols += "\x63" + std::string(0x63, 'p');
    SSL_set_alpn_protos(client.ssl(), reinterpret_cast<const unsigned char*>(protocols.data()),
                        static_cast<unsigned>(protocols.size()));
}

// OpenSSL would keep each repetition as a number and as a pointer.
void offer_signatures(RawClient& client, std::size_t count) {
    std::vector<int> pairs;
    for (; count > 0; --count) pairs.insert(pairs.end(), {NID_sha256, EVP_PKEY_EC});
    SSL_set1_sigalgs(client.ssl(), pairs.data(), std::ssize(pairs));
}

void pad_hello(RawClient& client) {
    offer_protocols(client, 2);
    offer_signatures(client, 120);
    SSL_set1_groups_list(client.ssl(), "X25519:P-256");  // OpenSSL 3.5 would add a key share of 1,216 bytes
    client.padding.resize(kClientHelloBytesMax - 800);
}

// Repeats a cipher suite, which OpenSSL would keep as a pointer each time.
std::string with_many_ciphers(std::string hello, std::size_t more = 2000) {
    const auto lengthen = [&](std::size_t at) {
        const std::size_t sum =
            static_cast<unsigned char>(hello[at]) * 256U + static_cast<unsigned char>(hello[at + 1]) + more;
        hello.replace(at, 2, record_header(0, sum).substr(3));
    };
    const std::size_t ciphers = 44 + static_cast<unsigned char>(hello[43]);  // behind the session id
    for (const std::size_t length_field : {std::size_t{3}, std::size_t{7}, ciphers}) lengthen(length_field);
    for (std::size_t i = 0; i < more; i += 2) hello.insert(ciphers + 2, "\xc0\x2b");
    return hello;
}

void name_many_authorities(RawClient& client) {
    STACK_OF(X509_NAME)* const names = sk_X509_NAME_new_null();
    for (int i = 0; i < 600; ++i) sk_X509_NAME_push(names, X509_NAME_new());
    SSL_set0_CA_list(client.ssl(), names);
    SSL_set_max_proto_version(client.ssl(), TLS1_3_VERSION);  // TLS 1.2 lacks this extension
    client.send(client.next_flight());
}

TEST(TlsHandshake, AStalledConnectionHoldsAtMost64KiBAndEnds) {
    using Stall = std::function<void(RawClient&)>;
    const auto after_hello = [](std::function<std::string(RawClient&)> rest) -> Stall {
        return [rest](RawClient& client) {
            pad_hello(client);
            // In TLS 1.3 a changed hello would change the keys, so the stall would not get as far.
            const bool changes = SSL_get_max_proto_version(client.ssl()) == TLS1_2_VERSION;
            if (changes) client.padding.resize(client.padding.size() - 180);
            client.send(with_many_ciphers(client.next_flight(), changes ? 180 : 0));
            client.send(rest(client));
        };
    };
    const std::string huge_hello = record(22, "\x01\x01\xff\xff"s);
    const std::tuple<std::string, std::string, Stall> stalls[] = {
        {"silence", "timed_out", [](RawClient&) {}},
        {"a huge record", "too_large",
         [](RawClient& c) { c.send(record_header(22, 16384) + std::string(16000, 'x')); }},
        {"a huge hello", "too_large", [&](RawClient& c) { c.send(huge_hello); }},
        {"a huge hello, byte by byte", "too_large",
         [](RawClient& c) {
             c.send(record(22, "\x01") + record(22, "\x01") + record(22, "\xff") + record(22, "\xff"));
         }},
        {"part of a hello", "timed_out",
         [](RawClient& c) {
             c.send(record(22, "\x01\x00\x0c\x00"s) + record_header(22, 8000) + std::string(7999, 'x'));
         }},
        {"many ciphers", "too_large", [](RawClient& c) { c.send(with_many_ciphers(c.next_flight())); }},
        {"many authorities", "too_large", name_many_authorities},
        {"many protocols", "too_large",
         [](RawClient& c) {
             offer_protocols(c, 24);
             c.send(c.next_flight());
         }},
        {"many signatures", "too_large",
         [](RawClient& c) {
             offer_signatures(c, 1200);
             c.send(c.next_flight());
         }},
        {"a huge second message", "too_large", after_hello([&](RawClient&) { return huge_hello; })},
        {"part of a record", "timed_out",
         after_hello([](RawClient&) { return record_header(23, 5000) + std::string(4999, 'x'); })},
        {"a padded chain without proof of the key", "timed_out", after_hello([](RawClient& c) {
             // In TLS 1.3, a ChangeCipherSpec precedes the certificates.
             const std::string flight = c.next_flight();
             return first_records(flight, flight[0] == 20 ? 2 : 1);
         })},
        {"all but the last byte", "timed_out",
         [](RawClient& c) {
             pad_hello(c);
             c.send(c.next_flight());
             const std::string flight = c.next_flight();
             c.send(flight.substr(0, flight.size() - 1));
         }},
    };
    Site site;
    site.serve(site.showing(site.server_pair()));
    KeyPair padded = site.user_pair("ann");
    for (int i = 0; i < 10; ++i) padded.certificate += site.authority.certificate;
    RawClient{site, TLS1_2_VERSION, padded}.complete();  // OpenSSL fills its caches on first use
    RawClient{site, TLS1_3_VERSION, padded}.complete();
    ASSERT_EQ(site.accepted.size(), 2U);

    constexpr std::size_t kConnections = 16;
    std::int64_t most = 0;
    int round = 0;
    for (const int version : {TLS1_2_VERSION, TLS1_3_VERSION}) {
        for (const auto& [name, why, stall] : stalls) {
            SCOPED_TRACE(name + (version == TLS1_2_VERSION ? " in TLS 1.2" : " in TLS 1.3"));
            const std::uint64_t failed = failures(why);
            std::vector<StreamPtr> streams;
            while (streams.size() < kConnections) {
                RawClient client{site, version, padded};
                stall(client);
                streams.push_back(std::move(client.stream));
            }
            site.world.run_for(100ms);
            // The server's share of the heap is what it frees when the time is up. The clients' ends stay open.
            const auto stalled = static_cast<std::int64_t>(MR_HEAP_BYTES);
            site.world.run_for(10s);
            const std::int64_t each = (stalled - static_cast<std::int64_t>(MR_HEAP_BYTES)) / std::ssize(streams);
            RecordProperty("bytes_" + std::to_string(++round), name + ": " + std::to_string(each));
            EXPECT_LE(each, 64 * 1024);
            most = std::max(most, each);
            EXPECT_EQ(failures(why) - failed, kConnections);
            for (const StreamPtr& stream : streams) (void)site.world.run([&] { return read_to_end(*stream); }, 1s);
        }
    }
    EXPECT_GT(most, 16 * 1024) << "the measurement does not see OpenSSL's memory";
    EXPECT_EQ(site.accepted.size(), 2U);
}

TEST(TlsHandshake, Version12RefusesAChainThatComesWithoutItsProof) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    // A warning or an empty record must not get the chain to OpenSSL and leave the connection open.
    for (const std::string& ignored : {record(21, "\x01\x29"), record(20, "")}) {
        const std::uint64_t failed = failures("protocol");
        RawClient client{site, TLS1_2_VERSION, site.user_pair("ann")};
        client.send(client.next_flight());
        client.send(first_records(client.next_flight(), 1) + ignored);
        EXPECT_EQ(failures("protocol") - failed, 1U);
    }
}

TEST(TlsHandshake, AHelloAfterARetryRequestIsLimitedToo) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    for (const bool honest : {true, false}) {
        const std::uint64_t failed = failures("too_large");
        RawClient client{site, TLS1_3_VERSION};
        SSL_set1_groups_list(client.ssl(), "X448:P-256");  // the server asks for another key share
        client.send(client.next_flight());
        if (honest) client.complete();
        if (!honest) client.send(record(20, "\x01") + record(22, "\x01\x01\xff\xff"s));
        EXPECT_EQ(failures("too_large") - failed, honest ? 0U : 1U);
        EXPECT_EQ(site.accepted.size(), 1U);
    }
}

TEST(TlsHandshake, StallersEvictEachOtherAndNotASlowHonestClient) {
    Site site;
    Options options = site.showing(site.server_pair());
    options.handshakes_max = 8;
    site.serve(options);
    RawClient slow{site, TLS1_3_VERSION};
    slow.send(slow.next_flight());
    sim::Node& stranger = site.world.add_node("stranger");
    const std::uint64_t evicted = failures("evicted");
    std::vector<StreamPtr> stallers;
    while (stallers.size() < 50) stallers.push_back(site.connect_plain(stranger));
    EXPECT_EQ(verdict(site.connect(site.showing())), "ok");
    EXPECT_EQ(failures("evicted") - evicted, 52U - 8U);
    slow.complete();
    EXPECT_EQ(site.accepted.size(), 2U);
}

TEST(TlsHandshake, ABurstOfHonestClientsWaitsItsTurn) {
    Site site;
    Options options = site.showing(site.server_pair());
    options.handshakes_max = 4;
    site.serve(options);
    const auto network = make_network(site.client.runtime(), site.showing());
    std::vector<Result<StreamPtr>> streams;
    for (int i = 0; i < 30; ++i) {
        site.world.spawn(
            [&]() -> Task<void> { streams.push_back(co_await network->connect(site.address, Deadline::never())); });
    }
    site.world.run_for(5s);
    EXPECT_EQ(site.accepted.size(), 30U);
}

TEST(TlsHandshake, Version12WorksButCannotRenegotiate) {
    Site site;
    Options options = site.showing(site.server_pair());
    options.client_names = {"ann"};
    site.serve(options);
    RawClient{site, TLS1_2_VERSION}.complete();
    EXPECT_TRUE(site.accepted.empty());
    RawClient client{site, TLS1_2_VERSION, site.user_pair("ann")};
    client.complete();
    ASSERT_EQ(site.accepted.size(), 1U);
    EXPECT_EQ(peer_name(*site.accepted[0]), "ann");

    Result<std::string> read;
    site.world.spawn([&]() -> Task<void> { read = co_await read_to_end(*site.accepted[0]); });
    ASSERT_EQ(SSL_renegotiate(client.ssl()), 1);
    client.send(client.next_flight());
    const std::string alert = client.next_flight();
    EXPECT_THAT(take_library_error(), HasSubstr("no renegotiation"));
    client.send(alert);
    client.stream->close();
    site.world.run_for(1s);
    EXPECT_FALSE(read);
}

TEST(TlsHandshake, AFewKeyUpdatesPassButAFloodEndsTheConnection) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    for (const auto& [updates, bytes_between] : {std::pair{8, 1}, {40, 512 * 1024}, {200, 0}, {200, 1}}) {
        RawClient client{site, TLS1_3_VERSION};
        client.complete();
        Result<std::string> read;
        site.world.spawn([&]() -> Task<void> { read = co_await read_to_end(*site.accepted.back()); });
        const std::string data(static_cast<std::size_t>(bytes_between), 'x');
        for (int i = 0; i < updates; ++i) {
            SSL_key_update(client.ssl(), SSL_KEY_UPDATE_NOT_REQUESTED);
            SSL_do_handshake(client.ssl());
            if (bytes_between > 0) SSL_write(client.ssl(), data.data(), bytes_between);
        }
        client.send(client.next_flight());
        client.stream->end_writing();
        site.world.run_for(60s);
        EXPECT_THAT(verdict(read), HasSubstr(updates < 200 ? "ok" : "too many TLS messages without data"));
        if (read) EXPECT_EQ(read->size(), data.size() * static_cast<std::size_t>(updates));
    }
}

TEST(TlsHandshake, ACutOrChangedRecordIsAnErrorAndNotAnEnd) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    for (const std::size_t kept : {3, 5, 12, 1000}) {
        RawClient client{site, TLS1_3_VERSION};
        client.complete();
        SSL_write(client.ssl(), "payload", 7);
        std::string bytes = client.next_flight();
        bytes.back() ^= 1;
        client.send(bytes.substr(0, kept));
        client.stream->end_writing();
        const auto read = site.world.run([&] { return read_to_end(*site.accepted.back()); });
        EXPECT_THAT(verdict(read), HasSubstr(kept < bytes.size() ? "inside a TLS record" : "bad record mac"));
    }
}

class TlsDamage : public sim::SeededTest {};

TEST_P(TlsDamage, NeverAdmitsAStrangerNorStopsTheListener) {
    Site site{seed()};
    Random& random = site.world.random();
    Options options = site.showing(site.server_pair());
    options.client_names = {"node"};
    options.handshakes_max = 4;
    site.serve(options);
    const KeyPair strangers[] = {
        {},
        site.user_pair("ann"),
        issue(make_authority("Test CA", site.now()).value(), {Role::kClient, "node"}, site.now()).value()};
    std::vector<StreamPtr> left_open;
    for (int i = 0; i < 20; ++i) {
        RawClient client{site, random.one_in(2) ? TLS1_2_VERSION : TLS1_3_VERSION, strangers[random.between(0, 3)]};
        std::string flight = client.next_flight();
        if (random.one_in(2)) {
            client.send(flight);
            flight = client.next_flight();
        }
        for (std::uint64_t edits = random.between(0, 4); edits > 0 && !flight.empty(); --edits) {
            const std::size_t at =
                random.between(0, random.one_in(2) ? std::min<std::size_t>(flight.size(), 12) : flight.size());
            const std::uint64_t edit = random.between(0, 4);
            if (edit == 0) flight.resize(at);
            if (edit == 1) flight[at] = static_cast<char>(random.next());
            if (edit == 2) flight.insert(at, flight.substr(0, random.between(0, flight.size())));
            if (edit == 3)
                flight.insert(
                    0, record(static_cast<char>(random.between(20, 25)), flight.substr(at, random.between(0, 9))));
        }
        client.send(flight);
        if (random.one_in(8)) site.world.network().cut("client", "server");
        if (random.one_in(2)) left_open.push_back(std::move(client.stream));
    }
    EXPECT_TRUE(site.accepted.empty());
    EXPECT_EQ(verdict(site.connect(site.showing(site.server_pair()))), "ok");
    site.world.run_for(11s);
    EXPECT_EQ(site.accepted.size(), 1U);
    EXPECT_EQ(telemetry::gauge("millrace_tls_pending_handshakes_count", "", {{"port", ""}}).value(), 0);
}

INSTANTIATE_TEST_SUITE_P(Seeds, TlsDamage, sim::seeds(10), sim::seed_name);

}  // namespace
}  // namespace millrace::tls
