// SPDX-License-Identifier: Apache-2.0
//
// Tests made certificates, files as people save them, and reloading.
#include <openssl/pem.h>

#include "common/tls/testing/tls_fixture.h"
#include "common/tls/x509.h"

namespace millrace::tls {
namespace {

void save(Site& site, sim::Node& node, const std::string& path, const std::string& text) {
    const auto saved = site.world.run([&]() -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await node.runtime().disk.create_directories("/tls"));
        MR_CO_TRY(const auto file, co_await node.runtime().disk.open(path, {.mode = OpenMode::kCreate}));
        MR_CO_TRY_VOID(co_await file->truncate(0));
        if (text.empty()) co_return ok();
        co_return co_await file->write_at(0, as_bytes(text));
    });
    ASSERT_EQ(verdict(saved), "ok");
}

const Files kFiles{"/tls/a.pem", "/tls/a.key", "/tls/ca.pem"};

Result<std::shared_ptr<Credentials>> load(Site& site, const Pems& pems) {
    save(site, site.server, kFiles.certificate, pems.certificate);
    save(site, site.server, kFiles.key, pems.key);
    save(site, site.server, kFiles.authorities, pems.authorities);
    return site.world.run([&] { return Credentials::load(site.server.runtime(), kFiles); });
}

template <class Write>
std::string pem_from(Write write) {
    const BioPtr text{BIO_new(BIO_s_mem())};
    EXPECT_EQ(write(text.get()), 1);
    char* data = nullptr;
    const long length = BIO_get_mem_data(text.get(), &data);
    return {data, static_cast<std::size_t>(length)};
}

// PKCS #1 for RSA, and SEC 1 for elliptic curves.
std::string traditional(EVP_PKEY* key) {
    return pem_from(
        [&](BIO* to) { return PEM_write_bio_PrivateKey_traditional(to, key, nullptr, nullptr, 0, nullptr, nullptr); });
}

TEST(Certificates, DescribeWhatWasAskedFor) {
    Site site;
    const auto made = issue(site.authority,
                            {Role::kServer, "n", {"a.example", "*.b.example", "[0::1]", "10.0.0.1"}, 48h}, site.now());
    const CertificateFacts facts = describe(made->certificate).value();
    EXPECT_EQ(facts.common_name, "n");
    EXPECT_EQ(facts.issuer, "CN=Test CA");
    EXPECT_THAT(facts.hosts, testing::ElementsAre("a.example", "*.b.example", "::1", "10.0.0.1"));
    EXPECT_EQ(facts.not_after, site.now() + 48h);
    EXPECT_FALSE(facts.is_authority);
    for (const char* host : {"A.example.", "x.b.example", "::1", "10.0.0.1"})
        EXPECT_TRUE(covers_host(made->certificate, host)) << host;
    for (const char* host : {"n", "b.example", "10.0.0.2", ""})
        EXPECT_FALSE(covers_host(made->certificate, host)) << host;

    const KeyPair other = make_authority("Test CA", site.now(), 24h).value();
    EXPECT_EQ(verdict(verify(made->certificate, other.certificate + site.authority.certificate, site.now())), "ok");
    EXPECT_THAT(verdict(verify(made->certificate, other.certificate, site.now())), HasSubstr("does not lead to"));
    EXPECT_THAT(verdict(verify(made->certificate, site.authority.certificate, site.now() + 49h)),
                HasSubstr("expired on"));
    // A certificate never outlives its authority.
    EXPECT_EQ(describe(issue(other, {Role::kClient, "u"}, site.now())->certificate)->not_after, site.now() + 24h);
}

TEST(Certificates, RefuseBadRequests) {
    Site site;
    const auto ask = [&](const KeyPair& authority, const CertificateRequest& request) {
        return verdict(issue(authority, request, site.now()));
    };
    EXPECT_THAT(ask(site.authority, {Role::kServer, "n", {"a,DNS:b"}}), HasSubstr("neither a host name nor"));
    EXPECT_THAT(ask(site.authority, {Role::kServer, "n"}), HasSubstr("needs a host name"));
    for (const std::string& name : {std::string{}, std::string(65, 'x'), std::string{"a\0b", 3}}) {
        EXPECT_THAT(ask(site.authority, {Role::kClient, name}), HasSubstr("1 to 64 characters"));
    }
    const KeyPair user = site.user_pair("u");
    EXPECT_THAT(ask(user, {Role::kClient, "v"}), HasSubstr("may not sign"));
    EXPECT_THAT(ask({site.authority.certificate, user.key}, {Role::kClient, "v"}), HasSubstr("does not match"));
}

TEST(CredentialFiles, ErrorsNameTheFileAndTheCause) {
    Site site;
    const auto [certificate, key] = site.server_pair(24h);
    const std::string ca = site.authority.certificate;
    const auto error = [&](const Pems& pems) { return verdict(load(site, pems)); };
    EXPECT_THAT(verdict(site.world.run([&] { return Credentials::load(site.server.runtime(), kFiles); })),
                HasSubstr("the certificate file '/tls/a.pem' does not exist"));
    EXPECT_THAT(error({"\x30\x82 binary", key, ca}), HasSubstr("'/tls/a.pem' is not PEM"));
    EXPECT_THAT(error({key, certificate, ca}), HasSubstr("'/tls/a.pem' holds no certificate"));
    EXPECT_THAT(error({certificate, certificate, ca}), HasSubstr("'/tls/a.key' holds no private key"));
    EXPECT_THAT(error({certificate + ca.substr(0, 200), key, ca}), HasSubstr("'/tls/a.pem' is cut short"));
    EXPECT_THAT(error({certificate, key.substr(0, 100), ca}), HasSubstr("'/tls/a.key' is cut short"));
    EXPECT_THAT(error({certificate, site.authority.key, ca}), HasSubstr("'/tls/a.key' does not match"));
    EXPECT_THAT(error({certificate, key, ""}), HasSubstr("'/tls/ca.pem' is empty"));
    const std::string encrypted = pem_from([&, parsed = read_key(key, "").value()](BIO* to) {
        return PEM_write_bio_PKCS8PrivateKey(to, parsed.get(), EVP_aes_128_cbc(), "word", 4, nullptr, nullptr);
    });
    EXPECT_THAT(error({certificate, encrypted, ca}), HasSubstr("'/tls/a.key' is encrypted"));
    site.server.jump_wall_clock(25h);
    EXPECT_THAT(error({certificate, key, ca}), HasSubstr("'/tls/a.pem' expired on 2025-01-02"));
    EXPECT_THAT(error({certificate, key, ca}), HasSubstr("; renew it, for example with 'millrace secrets issue'"));
}

TEST(CredentialFiles, OrdinaryVariantsWork) {
    Site site;
    const auto [certificate, key] = site.server_pair();
    const auto from_windows = [](const std::string& text) {
        std::string saved = "\xEF\xBB\xBF";
        for (const char c : text) saved += c == '\n' ? std::string{"\r\n"} : std::string{c};
        return saved;
    };
    const std::string ca =
        from_windows(make_authority("Other", site.now())->certificate) + from_windows(site.authority.certificate);
    EXPECT_EQ(read_certificates(ca, "")->size(), 2U);
    EXPECT_EQ(verdict(load(site, {from_windows(certificate), from_windows(key), ca})), "ok");
    EXPECT_EQ(verdict(load(site, {key + certificate, "a comment\n" + certificate + key, ca})), "ok");
    EXPECT_EQ(verdict(load(site, {certificate, traditional(read_key(key, "")->get()), ca})), "ok");

    const KeyPtr rsa{EVP_PKEY_Q_keygen(nullptr, nullptr, "RSA", std::size_t{2048})};
    const auto chain = read_certificates(certificate, "").value();
    X509_set_pubkey(chain[0].get(), rsa.get());
    X509_sign(chain[0].get(), read_key(site.authority.key, "")->get(), EVP_sha256());
    const std::string for_rsa = pem_from([&](BIO* to) { return PEM_write_bio_X509(to, chain[0].get()); });
    site.serve({.credentials = load(site, {for_rsa, traditional(rsa.get()), ca}).value()});
    EXPECT_EQ(verdict(site.connect(site.showing())), "ok");
}

TEST(CredentialFiles, AReloadKeepsTheLastGoodPairAndOpenConnections) {
    Site site;
    const KeyPair first = site.server_pair();
    const auto credentials = load(site, {first.certificate, first.key, site.authority.certificate}).value();
    const auto reload = [&] { return site.world.run([&] { return credentials->reload(site.server.runtime()); }); };
    site.serve({.credentials = credentials});
    const StreamPtr old = site.connect(site.showing()).value();
    EXPECT_FALSE(reload().value());

    const KeyPair second = issue(site.authority, {Role::kServer, "renewed", {"server"}, 24h * 90}, site.now()).value();
    save(site, site.server, kFiles.certificate, second.certificate);
    EXPECT_THAT(verdict(reload()), HasSubstr("does not match"));
    EXPECT_THAT(credentials->trouble(site.now()), HasSubstr("does not match"));
    EXPECT_EQ(peer_name(*site.connect(site.showing()).value()), "node");

    save(site, site.server, kFiles.key, second.key);
    EXPECT_TRUE(reload().value());
    EXPECT_EQ(credentials->trouble(site.now()), "");
    EXPECT_EQ(peer_name(*site.connect(site.showing()).value()), "renewed");
    EXPECT_EQ(credentials->expiry().certificate, describe(second.certificate)->not_after);
    EXPECT_THAT(credentials->trouble(site.now() + 24h * 80), HasSubstr("'/tls/a.pem' expires on 2025-04-01"));
    EXPECT_THAT(credentials->trouble(site.now() + 24h * 91), HasSubstr("expired on"));
    EXPECT_THAT(verdict(credentials->replace({second.certificate, second.key, ""}, site.now())), HasSubstr("is empty"));

    ASSERT_TRUE(site.world.run([&] { return send_text(*old, "still here"); }));
    old->end_writing();
    EXPECT_EQ(site.world.run([&] { return read_to_end(*site.accepted[0]); }).value(), "still here");
}

TEST(CredentialFiles, AClientNoticesANewAuthorityByItself) {
    Site site;
    site.serve(site.showing(site.server_pair()));
    save(site, site.client, kFiles.authorities, make_authority("Old CA", site.now())->certificate);
    const Options options{
        .credentials =
            site.world
                .run([&] { return Credentials::load(site.client.runtime(), {.authorities = kFiles.authorities}); })
                .value()};
    EXPECT_THAT(verdict(site.connect(options)), HasSubstr("unknown authority"));
    save(site, site.client, kFiles.authorities, site.authority.certificate);
    site.world.run_for(1s);
    EXPECT_EQ(verdict(site.connect(options)), "ok");
}

}  // namespace
}  // namespace millrace::tls
