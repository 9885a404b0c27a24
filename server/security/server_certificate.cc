// SPDX-License-Identifier: Apache-2.0
#include "server/security/server_certificate.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/text_file.h"
#include "common/telemetry/log.h"
#include "server/security/first_secrets.h"

namespace millrace::server {
namespace {

// An authority that is about to expire shortens each new certificate. This keeps renewals rare even then.
constexpr std::chrono::hours kRenewalPauseMin{1};

Task<Result<std::string>> read_pem_file(Disk& disk, std::string path) {
    MR_CO_TRY(std::string text, co_await load_text_file(disk, path));
    if (text.empty()) co_return Error{ErrorCode::kInvalidArgument, "'" + path + "' is empty"};
    co_return text;
}

// Keeps only the certificates, because the same file may hold the key.
std::vector<std::string> certificates_in(const std::string& pem) {
    static constexpr std::string_view kEnd = "-----END CERTIFICATE-----";
    std::vector<std::string> kept;
    for (std::size_t at = 0; (at = pem.find("-----BEGIN CERTIFICATE-----", at)) != std::string::npos;) {
        const std::size_t end = pem.find(kEnd, at);
        if (end == std::string::npos) break;
        kept.push_back(pem.substr(at, end + kEnd.size() - at) + "\n");
        at = end;
    }
    return kept;
}

// An operator may have added a company's authority to the same file.
std::string made_by_millrace(const std::string& authorities) {
    std::string own;
    for (const std::string& one : certificates_in(authorities)) {
        const Result<tls::CertificateFacts> facts = tls::describe(one);
        if (facts && facts->common_name.starts_with(secrets::kAuthorityPrefix)) own += one;
    }
    return own;
}

}  // namespace

std::string without_brackets(const std::string& host) {
    return host.starts_with('[') && host.ends_with(']') ? host.substr(1, host.size() - 2) : host;
}

std::vector<std::string> with_loopback(const std::vector<std::string>& more) {
    std::vector<std::string> hosts{"localhost", "127.0.0.1", "::1"};
    for (const std::string& given : more) {
        std::string host = without_brackets(given);
        if (!host.empty() && std::ranges::count(hosts, host) == 0) hosts.push_back(std::move(host));
    }
    return hosts;
}

Task<Result<tls::Pems>> ServerCertificate::read_files() {
    tls::Pems files;
    MR_CO_TRY(files.certificate, co_await read_pem_file(runtime_.remote_disk, source_.certificate));
    MR_CO_TRY(files.key, co_await read_pem_file(runtime_.remote_disk, source_.key));
    for (const std::string& path : source_.authorities) {
        MR_CO_TRY(const std::string text, co_await read_pem_file(runtime_.remote_disk, path));
        // Together with a good file, a bad one would go unnoticed.
        if (text.find("-----END CERTIFICATE-----") == std::string::npos) {
            co_return Error{ErrorCode::kInvalidArgument, "'" + path + "' holds no certificate in PEM format"};
        }
        files.authorities += text + "\n";
    }
    if (!source_.own_authorities.empty()) {
        // If the server trusts this file, the loop above has reported its faults.
        const Result<std::string> own = co_await read_pem_file(runtime_.remote_disk, source_.own_authorities);
        if (own) files.own_authorities = *own;
    }
    co_return files;
}

Task<Result<void>> ServerCertificate::refresh() {
    const Result<tls::Pems> files = co_await read_files();
    const Result<void> applied = files ? apply(*files) : files.error();
    const std::string failure = applied ? "" : applied.error().detail();
    if (std::exchange(failure_, failure) != failure && !applied && credentials_) {
        MR_LOG_WARN("new TLS files are not in force; the last good ones stay", {"reason", failure});
    }
    co_return applied;
}

Result<void> ServerCertificate::apply(const tls::Pems& files) {
    const WallTime now = runtime_.clock.wall_now();
    const bool is_due = source_.issues && (now >= renew_at_ || now < valid_from_);
    const bool is_same = files.certificate == files_.certificate && files.key == files_.key &&
                         files.authorities == files_.authorities && files.own_authorities == files_.own_authorities;
    if (is_same && !is_due) return ok();

    tls::Pems pems = files;
    pems.own_authorities = made_by_millrace(files.own_authorities);
    if (source_.issues) {
        Result<tls::KeyPair> issued =
            tls::issue({files.certificate, files.key},
                       {tls::Role::kServer, source_.node_names.front(), source_.hosts, kIssuedLife}, now);
        if (!issued) {
            return std::move(issued).error().while_doing("cannot issue the server's certificate with '" +
                                                         source_.certificate + "' and '" + source_.key + "'");
        }
        pems.certificate = std::move(issued->certificate);
        pems.key = std::move(issued->key);
    }
    const tls::Files names{source_.certificate, source_.key,
                           source_.authorities.empty() ? "" : source_.authorities.front()};
    MR_TRY(std::shared_ptr<tls::Credentials> checked, tls::Credentials::from_pems(pems, now, names));
    MR_TRY(const tls::CertificateFacts facts, tls::describe(pems.certificate));
    if (facts.hosts.empty()) {
        return Error{ErrorCode::kInvalidArgument,
                     "'" + source_.certificate + "' names no host in its subjectAltName, so clients would refuse it"};
    }
    if (source_.node_host) {
        const std::string refused = "other nodes would refuse the certificate of '" + source_.certificate + "'";
        if (auto fits = check_node(pems.certificate, pems.authorities); !fits) {
            return std::move(fits).error().while_doing(refused);
        }
        if (!tls::covers_host(pems.certificate, without_brackets(*source_.node_host))) {
            return Error{ErrorCode::kInvalidArgument, refused + ": it does not name " + *source_.node_host +
                                                          ", the host at which they reach this node"};
        }
    }
    if (credentials_) {
        MR_TRY_VOID(credentials_->replace(pems, now, names));
    } else {
        credentials_ = std::move(checked);
    }
    files_ = files;
    in_force_ = {.certificate = join(certificates_in(pems.certificate), ""),
                 .authorities = std::move(pems.authorities)};
    valid_from_ = facts.not_before;
    renew_at_ = now + std::max<WallTime::duration>((facts.not_after - now) / 2, kRenewalPauseMin);
    std::string hosts;
    for (const std::string& host : facts.hosts) hosts += (hosts.empty() ? "" : ",") + host;
    MR_LOG_INFO("server certificate in force", {"hosts", hosts}, {"issuer", facts.issuer},
                {"expires", tls::date_text(facts.not_after)});
    return ok();
}

Result<void> ServerCertificate::check_node(const std::string& pem, const std::string& authorities) const {
    MR_TRY(const tls::CertificateFacts facts, tls::describe(pem));
    if (auto signed_well = tls::verify(pem, authorities, runtime_.clock.wall_now()); !signed_well) {
        return std::move(signed_well).error().while_doing("it is from '" + facts.issuer + "' and does not fit tls-ca");
    }
    if (std::ranges::count(source_.node_names, facts.common_name) > 0) return ok();
    return Error{ErrorCode::kInvalidArgument, "its common name '" + facts.common_name + "' is not in tls-node-names"};
}

std::string ServerCertificate::trouble() const {
    const std::string expiry = credentials_->trouble(runtime_.clock.wall_now());
    return failure_ + (failure_.empty() || expiry.empty() ? "" : "; ") + expiry;
}

}  // namespace millrace::server
