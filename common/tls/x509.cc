// SPDX-License-Identifier: Apache-2.0
#include "common/tls/x509.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <ctime>

#include <boost/asio/ip/address.hpp>

#include "common/base/lines.h"

namespace millrace::tls {

namespace {

// Editors put a byte order mark before a file, and joining such files puts it between certificates.
BioPtr open_pem(std::string_view pem) {
    BioPtr text{BIO_new(BIO_s_secmem())};
    MR_CHECK(text != nullptr);
    BIO_set_mem_eof_return(text.get(), 0);
    while (!pem.empty()) {
        const std::size_t length = std::min(pem.find(kByteOrderMark), pem.size());
        BIO_write(text.get(), pem.data(), static_cast<int>(length));
        pem.remove_prefix(std::min(length + kByteOrderMark.size(), pem.size()));
    }
    return text;
}

Error unreadable(std::string_view pem, const std::string& what, const std::string& label, const std::string& thing) {
    ERR_clear_error();
    std::string cause = "is cut short or damaged";
    if (pem.empty()) {
        cause = "is empty";
    } else if (pem.find("-----BEGIN ") == std::string_view::npos) {
        cause = "is not PEM: it has no line that begins with -----BEGIN (convert DER, PKCS #12 and JKS files first)";
    } else if (pem.find(label + "-----") == std::string_view::npos) {
        cause = "holds no " + thing;
    }
    return Error{ErrorCode::kInvalidArgument, what + " " + cause};
}

// Without this callback, OpenSSL would ask for a password on the terminal.
int refuse_password(char*, int, int, void* asked) {
    if (asked != nullptr) *static_cast<bool*>(asked) = true;
    return -1;
}

bool has_control_character(std::string_view text) {
    return std::ranges::any_of(text, [](unsigned char c) { return c < 0x20 || c == 0x7F; });
}

std::string common_name_of(const X509_NAME* subject) {
    const int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (index < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, index) >= 0) return {};
    unsigned char* utf8 = nullptr;
    const int length = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)));
    if (length < 0) return {};
    const std::string name{reinterpret_cast<const char*>(utf8), static_cast<std::size_t>(length)};
    OPENSSL_free(utf8);
    return has_control_character(name) ? std::string{} : name;
}

template <class Address>
std::string address_text(std::string_view bytes) {
    typename Address::bytes_type raw{};
    std::ranges::copy(bytes, raw.begin());
    return Address{raw}.to_string();
}

std::vector<std::string> hosts_of(const X509* certificate) {
    const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names{
        static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr))};
    std::vector<std::string> hosts;
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
        int type = 0;
        const auto* value =
            static_cast<ASN1_STRING*>(GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type));
        if (type != GEN_DNS && type != GEN_IPADD) continue;
        const std::string_view bytes{reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
                                     static_cast<std::size_t>(ASN1_STRING_length(value))};
        if (type == GEN_DNS) {
            if (!has_control_character(bytes)) hosts.emplace_back(bytes);
        } else if (bytes.size() == 4) {
            hosts.push_back(address_text<boost::asio::ip::address_v4>(bytes));
        } else if (bytes.size() == 16) {
            hosts.push_back(address_text<boost::asio::ip::address_v6>(bytes));
        }
    }
    return hosts;
}

WallTime time_of(const ASN1_TIME* time) {
    std::tm parts{};
    if (ASN1_TIME_to_tm(time, &parts) != 1) return WallTime{};
    return WallTime{std::chrono::seconds{timegm(&parts)}};
}

}  // namespace

std::string take_library_error() {
    const char* const reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    return reason != nullptr ? reason : "OpenSSL gave no reason";
}

Result<std::vector<CertificatePtr>> read_certificates(std::string_view pem, const std::string& what) {
    const BioPtr text = open_pem(pem);
    ERR_clear_error();
    std::vector<CertificatePtr> certificates;
    while (X509* const next = PEM_read_bio_X509(text.get(), nullptr, refuse_password, nullptr)) {
        certificates.emplace_back(next);
    }
    const bool reached_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    if (certificates.empty() || !reached_end) return unreadable(pem, what, "CERTIFICATE", "certificate");
    ERR_clear_error();
    return certificates;
}

Result<KeyPtr> read_key(std::string_view pem, const std::string& what) {
    bool encrypted = false;
    KeyPtr key{PEM_read_bio_PrivateKey(open_pem(pem).get(), nullptr, refuse_password, &encrypted)};
    ERR_clear_error();
    if (key) return key;
    if (!encrypted) return unreadable(pem, what, "PRIVATE KEY", "private key");
    return Error{ErrorCode::kInvalidArgument, what + " is encrypted; decrypt it with `openssl pkey -in OLD -out NEW`"};
}

CertificateFacts facts_of(X509* certificate) {
    CertificateFacts facts;
    facts.common_name = common_name_of(X509_get_subject_name(certificate));
    const BioPtr issuer{BIO_new(BIO_s_mem())};
    X509_NAME_print_ex(issuer.get(), X509_get_issuer_name(certificate), 0, XN_FLAG_RFC2253);
    char* text = nullptr;
    if (const long length = BIO_get_mem_data(issuer.get(), &text); length > 0) {
        facts.issuer.assign(text, static_cast<std::size_t>(length));
    }
    facts.hosts = hosts_of(certificate);
    facts.not_before = time_of(X509_get0_notBefore(certificate));
    facts.not_after = time_of(X509_get0_notAfter(certificate));
    facts.is_authority = X509_check_ca(certificate) != 0;
    return facts;
}

Result<void> check_dates(const CertificateFacts& facts, WallTime now, const std::string& what) {
    if (now >= facts.not_after) {
        const char* const remedy =
            facts.is_authority ? "replace the authority" : "renew it, for example with 'millrace secrets issue'";
        return Error{ErrorCode::kInvalidArgument, what + " expired on " + date_text(facts.not_after) + "; " + remedy +
                                                      " (docs/operate/certificates.md)"};
    }
    if (now < facts.not_before) {
        return Error{ErrorCode::kInvalidArgument, what + " is not valid before " + date_text(facts.not_before) +
                                                      ", and this machine's clock says " + date_text(now)};
    }
    return ok();
}

std::string bare_host(std::string host) {
    if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
    if (host.find(':') != std::string::npos) host = host.substr(0, host.find('%'));
    if (host.ends_with('.')) host.pop_back();
    return host;
}

bool is_address(const std::string& host) {
    boost::system::error_code error;
    (void)boost::asio::ip::make_address(host, error);
    return !error;
}

std::time_t to_seconds(WallTime time) {
    return std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
}

}  // namespace millrace::tls
