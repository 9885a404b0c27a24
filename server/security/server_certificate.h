// SPDX-License-Identifier: Apache-2.0
//
// Keeps a server's TLS credentials up to date. The certificate comes from files, or the server issues it in memory with
// the key of an authority. Thread rule: the runtime's executor; one call at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/tls/certificates.h"
#include "common/tls/credentials.h"

namespace millrace::server {

struct CertificateSource {
    // The paths of the server's certificate and key; if `issues`, those of the authority that signs it.
    std::string certificate;
    std::string key;
    bool issues = false;
    std::vector<std::string> hosts{};        // for an issued certificate
    std::vector<std::string> authorities{};  // the paths of the authorities that sign users and nodes
    std::vector<std::string> node_names{};   // an issued certificate gets the first
    // If set, other nodes connect to this host, and the certificate must be one that they accept.
    std::optional<std::string> node_host{};
    std::string own_authorities{};  // the path of the secrets directory's ca.pem, if it has one
};

// "[::1]" -> "::1"
std::string without_brackets(const std::string& host);
// Returns the hosts that every issued certificate covers, followed by those of `more` that are not among them.
std::vector<std::string> with_loopback(const std::vector<std::string>& more);

class ServerCertificate {
public:
    static constexpr std::chrono::hours kIssuedLife{24 * 90};

    ServerCertificate(Runtime runtime, CertificateSource source) : runtime_{runtime}, source_{std::move(source)} {}

    // Reads the files, and renews an issued certificate at half of its life. After an error the last good credentials
    // stay in force.
    Task<Result<void>> refresh();

    bool is_issued() const { return source_.issues; }
    // REQUIRES: a refresh() has succeeded.
    const std::shared_ptr<tls::Credentials>& credentials() const { return credentials_; }
    const std::string& pem() const { return in_force_.certificate; }
    // Whether this server accepts the certificate as a node's. The error says why not.
    Result<void> accepts_node(const std::string& pem) const { return check_node(pem, in_force_.authorities); }
    // Why the last refresh failed, or that a certificate expires soon. Empty if all is well.
    std::string trouble() const;

private:
    Task<Result<tls::Pems>> read_files();
    Result<void> apply(const tls::Pems& files);
    Result<void> check_node(const std::string& pem, const std::string& authorities) const;

    const Runtime runtime_;
    const CertificateSource source_;
    std::shared_ptr<tls::Credentials> credentials_;
    tls::Pems files_;     // the contents from which in_force_ came
    tls::Pems in_force_;  // without the key
    WallTime valid_from_;
    WallTime renew_at_;
    std::string failure_;
};

}  // namespace millrace::server
