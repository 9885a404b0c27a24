// SPDX-License-Identifier: Apache-2.0
//
// OpenSSL receives only whole records, and a server creates its OpenSSL object only for the first whole record. A peer
// that stalls inside a record therefore costs no more than that record.
#include "common/tls/handshake.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/telemetry/stray_clients.h"
#include "common/tls/context.h"
#include "common/tls/network.h"

namespace millrace::tls {

namespace {

constexpr std::size_t kHeaderBytes = 5;  // type, version (2), length (2)
constexpr std::size_t kDrainBytesMax = 256 * 1024;
constexpr std::size_t kHostsShownMax = 8;
// OpenSSL expands some lists of a ClientHello to many times their size. Real clients stay far below these limits.
constexpr std::size_t kCipherListBytesMax = 256;
constexpr std::size_t kNameListBytesMax = 128;
constexpr std::size_t kChoiceListBytesMax = 256;

std::size_t number_at(ByteView bytes, std::size_t index) { return std::to_integer<std::size_t>(bytes[index]); }

std::string listed(const std::vector<std::string>& names) {
    std::string text;
    for (std::size_t i = 0; i < std::min(names.size(), kHostsShownMax); ++i) {
        text += (i == 0 ? "'" : ", '") + names[i] + "'";
    }
    return names.size() > kHostsShownMax ? text + " and more" : text;
}

// Follows the lengths that a client announces in unencrypted handshake messages. OpenSSL allocates an announced length
// at once, up to 128 KiB for a ClientHello, and has no setting against that.
class MessageLengths {
public:
    bool allow(ByteView fragment) {
        for (const std::byte byte : fragment) {
            if (body_left_ > 0) {
                --body_left_;
                continue;
            }
            header_ = header_ << 8 | std::to_integer<std::uint32_t>(byte);
            if (++header_bytes_ < 4) continue;
            header_bytes_ = 0;
            body_left_ = header_ & 0xFFFFFF;
            const bool is_hello = header_ >> 24 == SSL3_MT_CLIENT_HELLO;
            if (body_left_ > (is_hello ? kClientHelloBytesMax : kClientHandshakeBytesMax)) return false;
        }
        return true;
    }

private:
    std::uint32_t header_ = 0;  // type, length (3)
    int header_bytes_ = 0;
    std::size_t body_left_ = 0;
};

class Handshake {
public:
    // An empty `host` means that we are the server.
    Handshake(Session& session, const Options& options, Clock& clock, std::string host)
        : session_{session}, options_{options}, clock_{clock}, host_{std::move(host)} {}

    Task<Outcome> run() {
        Outcome outcome;
        outcome.failure = co_await exchange();
        outcome.heard = received_ > 0 || session_.has_unread();
        if (outcome.failure) {
            session_.detach();
        } else {
            SSL_set_app_data(session_.ssl(), nullptr);
            outcome.peer_name = std::move(name_);
        }
        co_return outcome;
    }

    // OpenSSL calls this with the peer's chain. It checks the peer's signature afterwards.
    bool accept_chain(X509_STORE_CTX* check) {
        if (!serves() && options_.expect_own_certificate) return accept_own(check);
        X509_STORE_CTX_set_time(check, 0, to_seconds(clock_.wall_now()));
        const bool valid = X509_verify_cert(check) == 1;
        const CertificateFacts facts = facts_of(X509_STORE_CTX_get0_cert(check));
        const std::string what = "the certificate of " + session_.peer();
        if (!valid) {
            refusal_ = explain(check, facts, what);
            return false;
        }
        if (!names().empty() && (facts.common_name.empty() || std::ranges::count(names(), facts.common_name) == 0)) {
            refusal_ = what + " has the common name '" + facts.common_name + "', but a node's has " + listed(names());
            X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
            return false;
        }
        // Anyone can replay a valid certificate, pad the chain and stall. Keep only what the verified chain holds.
        STACK_OF(X509)* const shown = X509_STORE_CTX_get0_untrusted(check);
        while (serves() && sk_X509_num(shown) > 1) X509_free(sk_X509_pop(shown));
        name_ = facts.common_name;
        session_.set_peer_is_own(ends_at_own_authority(X509_STORE_CTX_get0_chain(check)));
        verified_ = true;
        return true;
    }

    // OpenSSL calls this before it parses the lists in a ClientHello.
    bool accept_hello(SSL* ssl) {
        const unsigned char* list = nullptr;
        oversized_ = SSL_client_hello_get0_ciphers(ssl, &list) > kCipherListBytesMax;
        const auto limit = [&](std::initializer_list<unsigned> types, std::size_t most) {
            for (const unsigned type : types) {
                std::size_t size = 0;
                if (SSL_client_hello_get0_ext(ssl, type, &list, &size) == 1 && size > most) oversized_ = true;
            }
        };
        limit({TLSEXT_TYPE_certificate_authorities, TLSEXT_TYPE_status_request}, kNameListBytesMax);
        limit({TLSEXT_TYPE_application_layer_protocol_negotiation, TLSEXT_TYPE_signature_algorithms,
               TLSEXT_TYPE_signature_algorithms_cert, TLSEXT_TYPE_supported_groups},
              kChoiceListBytesMax);
        return !oversized_;
    }

    // Returns our protocol's place in the client's list, where each name follows its length. Empty if it is absent.
    std::string_view choose_protocol(std::string_view offered) const {
        while (!offered.empty()) {
            const std::string_view one = offered.substr(1, static_cast<unsigned char>(offered.front()));
            if (one == options_.protocol) return one;
            offered.remove_prefix(1 + one.size());
        }
        return {};
    }

private:
    bool serves() const { return host_.empty(); }
    const std::vector<std::string>& names() const { return serves() ? options_.client_names : options_.server_names; }

    bool ends_at_own_authority(const STACK_OF(X509) * chain) const {
        const X509* const last = sk_X509_value(chain, sk_X509_num(chain) - 1);
        const std::shared_ptr<const Context> context = options_.credentials->context();
        return std::ranges::any_of(context->own_authorities,
                                   [last](const CertificatePtr& own) { return X509_cmp(own.get(), last) == 0; });
    }

    bool accept_own(X509_STORE_CTX* check) {
        verified_ = options_.credentials->context()->is_own(X509_STORE_CTX_get0_cert(check));
        if (verified_) return true;
        refusal_ = "the certificate of " + session_.peer() + " is not this process's own";
        X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
        return false;
    }

    Task<std::optional<Failure>> exchange() {
        for (;;) {
            if (ready_ > 0 || !serves()) {
                if (session_.ssl() == nullptr) {
                    if (Result<void> begun = begin(); !begun) co_return Failure{reason::kProtocol, begun.error()};
                }
                const int verdict = session_.shake(std::exchange(ready_, 0));
                if (verdict != SSL_ERROR_NONE && verdict != SSL_ERROR_WANT_READ) co_return refused();
                if (const Result<void> sent = co_await session_.flush(); !sent) co_return broken(sent.error());
                if (verdict == SSL_ERROR_NONE) break;
                if (keeps_unproved_chain()) co_return interrupted();
            }
            if (std::optional<Failure> failure = co_await receive()) co_return failure;
        }
        // OpenSSL has enforced this already; a mistake in its settings must not open the door.
        if (!verified_ && !(serves() && names().empty())) {
            co_return Failure{reason::kCertificate,
                              Error{ErrorCode::kUnauthenticated, session_.peer() + " showed no certificate"}};
        }
        co_return std::nullopt;
    }

    // Waits for the whole records that OpenSSL gets next, and counts their bytes in `ready_`.
    Task<std::optional<Failure>> receive() {
        for (;;) {
            const Result<ByteView> begun = co_await session_.peek(ready_ + kHeaderBytes);
            if (!begun) co_return broken(begun.error());
            const ByteView header = begun->subspan(ready_);
            if (received_ == 0 && !looks_like_tls(header)) co_return plain_text();
            const std::size_t size = kHeaderBytes + (number_at(header, 3) << 8 | number_at(header, 4));
            received_ += size;
            if (serves() && received_ > kClientHandshakeBytesMax) co_return too_large();
            const Result<ByteView> whole = co_await session_.peek(ready_ + size);
            if (!whole) co_return broken(whole.error());
            const ByteView record = whole->subspan(ready_, size);
            if (serves() && !allow(record)) co_return too_large();
            ready_ += size;
            if (!holds_back(record)) co_return std::nullopt;
        }
    }

    // In TLS 1.2, OpenSSL keeps a client's chain several times until the client has proved its key. The client sends
    // both before its ChangeCipherSpec and waits for no answer, so OpenSSL can get them together.
    bool holds_back(ByteView record) const {
        return number_at(record, 0) == SSL3_RT_HANDSHAKE && session_.ssl() != nullptr &&
               SSL_get_state(session_.ssl()) == TLS_ST_SW_SRVR_DONE;
    }

    // Only a client that evades `holds_back` gets here, for example with a warning after its chain.
    bool keeps_unproved_chain() const {
        const OSSL_HANDSHAKE_STATE state = SSL_get_state(session_.ssl());
        return verified_ && SSL_version(session_.ssl()) == TLS1_2_VERSION &&
               (state == TLS_ST_SR_CERT || state == TLS_ST_SR_KEY_EXCH || state == TLS_ST_SR_CERT_VRFY);
    }

    bool allow(ByteView record) {
        const std::size_t type = number_at(record, 0);
        // In TLS 1.2, handshake records are encrypted after this one. In TLS 1.3 it means nothing.
        if (type == SSL3_RT_CHANGE_CIPHER_SPEC && session_.ssl() != nullptr) {
            encrypted_ = SSL_version(session_.ssl()) == TLS1_2_VERSION;
        }
        return type != SSL3_RT_HANDSHAKE || encrypted_ || lengths_.allow(record.subspan(kHeaderBytes));
    }

    Result<void> begin() {
        const std::shared_ptr<const Context> context = options_.credentials->context();
        has_authorities_ = context->authority.has_value();
        if (!names().empty() && !has_authorities_) {
            return Error{ErrorCode::kUnauthenticated, "cannot check a node's certificate without a CA file"};
        }
        SslPtr ssl{SSL_new(context->library.get())};
        if (!ssl || SSL_set_app_data(ssl.get(), this) != 1 ||
            !(serves() ? as_server(ssl.get()) : as_client(ssl.get()))) {
            return Error{ErrorCode::kUnavailable,
                         "cannot begin TLS with " + session_.peer() + ": " + take_library_error()};
        }
        session_.attach(std::move(ssl));
        return ok();
    }

    bool as_server(SSL* ssl) const {
        SSL_set_accept_state(ssl);
        SSL_set_max_cert_list(ssl, kClientHandshakeBytesMax);
        // The system's authorities vouch for host names, never for our users.
        if (has_authorities_) {
            SSL_set_verify(ssl, SSL_VERIFY_PEER | (names().empty() ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT), nullptr);
        }
        return true;
    }

    bool as_client(SSL* ssl) const {
        SSL_set_connect_state(ssl);
        if (options_.expect_own_certificate) SSL_certs_clear(ssl);
        SSL_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
        if (!options_.protocol.empty()) {
            const std::string offer = static_cast<char>(options_.protocol.size()) + options_.protocol;
            const auto* const bytes = reinterpret_cast<const unsigned char*>(offer.data());
            if (SSL_set_alpn_protos(ssl, bytes, static_cast<unsigned>(offer.size())) != 0) return false;
        }
        X509_VERIFY_PARAM* const rules = SSL_get0_param(ssl);
        if (is_address(host_)) return X509_VERIFY_PARAM_set1_ip_asc(rules, host_.c_str()) == 1;
        X509_VERIFY_PARAM_set_hostflags(rules, kHostRules);
        return X509_VERIFY_PARAM_set1_host(rules, host_.data(), host_.size()) == 1 &&
               SSL_set_tlsext_host_name(ssl, host_.c_str()) == 1;
    }

    std::string explain(X509_STORE_CTX* check, const CertificateFacts& facts, const std::string& what) const {
        const int error = X509_STORE_CTX_get_error(check);
        switch (error) {
            case X509_V_ERR_HOSTNAME_MISMATCH:
            case X509_V_ERR_IP_ADDRESS_MISMATCH:
                return what + " is not for the host name '" + host_ + "': it names " +
                       (facts.hosts.empty() ? "no host in subjectAltName" : listed(facts.hosts));
            case X509_V_ERR_CERT_HAS_EXPIRED:
            case X509_V_ERR_CERT_NOT_YET_VALID: {
                const bool is_own = X509_STORE_CTX_get_error_depth(check) == 0;
                const Result<void> dates =
                    check_dates(facts_of(X509_STORE_CTX_get_current_cert(check)), clock_.wall_now(),
                                is_own ? what : "the authority behind " + what);
                if (!dates) return dates.error().detail();
                break;
            }
            case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
            case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
            case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
            case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
            case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
            case X509_V_ERR_CERT_SIGNATURE_FAILURE:
                return what + " is signed by an unknown authority, '" + facts.issuer.substr(0, 200) +
                       "', which is not " +
                       (has_authorities_ ? "in our CA file" : "one of the system's; name its CA file (tls-ca)");
            case X509_V_ERR_INVALID_PURPOSE:
                return what + " is not made for a " + (serves() ? "client (clientAuth)" : "server (serverAuth)");
            default:
                break;
        }
        return what + " is invalid: " + X509_verify_cert_error_string(error);
    }

    Failure refused() const {
        Failure failure = take_failure(session_.peer());
        if (oversized_) {
            return {reason::kTooLarge,
                    Error{ErrorCode::kUnavailable,
                          session_.peer() + " lists too many algorithms, protocols or authorities in its TLS hello"}};
        }
        if (refusal_.empty()) return failure;
        return {reason::kCertificate, Error{ErrorCode::kUnauthenticated, refusal_}.because(ErrorReason::kUnsafePeer)};
    }

    Failure broken(const Error& error) const {
        const char* const hint = !serves() && received_ == 0 ? "; does that port speak TLS?" : "";
        return {reason::kClosed, Error{ErrorCode::kUnavailable, "the TLS handshake with " + session_.peer() +
                                                                    " ended early: " + error.detail() + hint}};
    }

    Failure plain_text() const {
        return {reason::kPlainText,
                Error{ErrorCode::kUnauthenticated, session_.peer() + " speaks plain text, not TLS"}.because(
                    ErrorReason::kUnsafePeer)};
    }

    Failure interrupted() const {
        return {reason::kProtocol, Error{ErrorCode::kUnavailable,
                                         session_.peer() + " interrupted its TLS handshake after its certificate"}};
    }

    Failure too_large() const {
        return {reason::kTooLarge, Error{ErrorCode::kUnavailable,
                                         session_.peer() + " announced too large a TLS handshake; the limits are " +
                                             std::to_string(kClientHelloBytesMax) + " bytes for its hello and " +
                                             std::to_string(kClientHandshakeBytesMax) + " in all"}};
    }

    Session& session_;
    const Options& options_;
    Clock& clock_;
    const std::string host_;
    bool has_authorities_ = false;
    std::size_t received_ = 0;
    std::size_t ready_ = 0;
    MessageLengths lengths_;
    bool encrypted_ = false;
    bool oversized_ = false;
    bool verified_ = false;
    std::string name_;
    std::string refusal_;  // why accept_chain() said no
};

Handshake* handshake_of(const SSL* ssl) { return static_cast<Handshake*>(SSL_get_app_data(ssl)); }

// HTTP/2 gets an alert, not an answer in its own protocol: that would make a gRPC client send its password in the
// clear.
std::string_view answer_to_plain_text(std::string_view first) {
    using namespace std::string_view_literals;
    for (const std::string_view method : {"GET ", "HEAD ", "POST ", "PUT "}) {
        if (first.starts_with(method)) {
            return "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: 41\r\n"
                   "Connection: close\r\n\r\nThis port speaks only TLS: use https://.\n";
        }
    }
    // The alert "unexpected message". The text is for people, and fills the frame header that a client may wait for.
    return "\x15\x03\x03\x00\x02\x02\nThis port speaks only TLS.\n"sv;
}

}  // namespace

Task<Outcome> shake_as_server(Session& session, const Options& options, Clock& clock) {
    Handshake handshake{session, options, clock, {}};
    co_return co_await handshake.run();
}

Task<Outcome> shake_as_client(Session& session, const Options& options, Clock& clock, std::string host) {
    MR_CHECK(!host.empty());
    Handshake handshake{session, options, clock, std::move(host)};
    co_return co_await handshake.run();
}

Task<void> send_refusal(Session& session, const Failure& failure) {
    if (failure.reason == reason::kClosed) co_return;
    if (!co_await session.flush()) co_return;
    if (failure.reason == reason::kPlainText) {
        const Result<ByteView> first = co_await session.peek(kHeaderBytes);
        if (first) telemetry::report_if_kafka(*first, session.peer());
        const ByteView answer = as_bytes(answer_to_plain_text(first ? as_text(*first) : std::string_view{}));
        if (!co_await session.inner().write({&answer, 1})) co_return;
    }
    session.inner().end_writing();
    ByteBuffer ignored(2048);
    for (std::size_t drained = 0; drained < kDrainBytesMax;) {
        const Result<std::size_t> count = co_await session.inner().read_some(ignored.mutable_view());
        if (!count || *count == 0) break;
        drained += *count;
    }
}

void install_handshake_callbacks(SSL_CTX* library) {
    SSL_CTX_set_cert_verify_callback(
        library,
        [](X509_STORE_CTX* check, void*) {
            Handshake* const handshake = handshake_of(
                static_cast<SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx())));
            return handshake != nullptr && handshake->accept_chain(check) ? 1 : 0;
        },
        nullptr);
    SSL_CTX_set_client_hello_cb(
        library,
        [](SSL* ssl, int* alert, void*) {
            Handshake* const handshake = handshake_of(ssl);
            if (handshake != nullptr && handshake->accept_hello(ssl)) return SSL_CLIENT_HELLO_SUCCESS;
            *alert = SSL_AD_ILLEGAL_PARAMETER;
            return SSL_CLIENT_HELLO_ERROR;
        },
        nullptr);
    SSL_CTX_set_alpn_select_cb(
        library,
        [](SSL* ssl, const unsigned char** chosen, unsigned char* length, const unsigned char* offered, unsigned size,
           void*) {
            const Handshake* const handshake = handshake_of(ssl);
            if (handshake == nullptr) return SSL_TLSEXT_ERR_NOACK;
            const std::string_view one = handshake->choose_protocol({reinterpret_cast<const char*>(offered), size});
            if (one.empty()) return SSL_TLSEXT_ERR_NOACK;
            *chosen = reinterpret_cast<const unsigned char*>(one.data());
            *length = static_cast<unsigned char>(one.size());
            return SSL_TLSEXT_ERR_OK;
        },
        nullptr);
}

bool looks_like_tls(ByteView first) {
    if (first.size() < 3) return false;
    const std::size_t type = number_at(first, 0);
    return (type == SSL3_RT_HANDSHAKE || type == SSL3_RT_ALERT) && number_at(first, 1) == 3 && number_at(first, 2) <= 4;
}

}  // namespace millrace::tls
