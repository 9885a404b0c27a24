// SPDX-License-Identifier: Apache-2.0
//
// All that protects one server process: its secrets, TLS, users, tokens, limits and audit log, and the warnings about
// what is left open. With security off it hands out the plain network and leaves options as they are.
// Thread rule: the shard's executor. Lifetime: outlives the parts that use it; close() must have completed before
// destruction.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/http/health.h"
#include "common/rpc/rpc.h"
#include "common/runtime/gate.h"
#include "server/frontend/local_calls.h"
#include "server/os/data_directory.h"
#include "server/settings/server_settings.h"

namespace millrace::audit {
class AuditLog;
}
namespace millrace::auth {
class AuthService;
}
namespace millrace::controller {
struct ControllerOptions;
}
namespace millrace::controller::users {
class Follower;
}
namespace millrace::tls {
struct Options;
}

namespace millrace::server {

class ServerCertificate;
class UserAudit;

class Security {
public:
    // `settings` outlive this object. In a cluster, `node_host` is the host at which other nodes reach this one.
    Security(Runtime runtime, const ServerSettings& settings, std::optional<std::string> node_host = std::nullopt);
    ~Security();

    // Makes missing secrets and reads all files. Call close() even after a failure.
    Task<Result<void>> start();
    Task<void> close();

    // ---- All of the following require a successful start() ----

    // Its network opens the data port, and in a cluster reaches the data ports of nodes.
    Runtime data_runtime() const { return with(data_network_); }
    // Its network takes a standalone server's controller to the server's own data port.
    Runtime controller_runtime() const { return with(own_network_ ? own_network_ : data_network_); }
    Runtime http_runtime() const { return with(http_network_); }
    // For built-in bookies; both sides must show a node's certificate.
    Network& ledger_network() const { return with(ledger_network_).network; }
    // For Apache's bookies.
    Network& apache_network(bool uses_tls);
    // Opens the controller's port, and calls other controllers as a node. `local` gets the same guarded handlers as the
    // port, and must outlive the result.
    std::unique_ptr<rpc::Rpc> make_rpc(rest::LocalCalls& local) const;
    segmentstore::SegmentStoreOptions protect(segmentstore::SegmentStoreOptions options) const;
    controller::ControllerOptions protect(controller::ControllerOptions options) const;

    // Null if authentication is off.
    auth::AuthService* auth() const { return auth_.get(); }
    // Null if authentication is off. From the first call on, the caller must start the follower, and close it.
    controller::users::Follower* stored_users();
    // The certificate's name with which this process may use a node's token in a local call. Empty if TLS is off.
    std::string node_name() const { return certificate_ && !node_names_.empty() ? node_names_.front() : ""; }
    // Null without a limits file.
    limits::Limits* limits() const { return limits_.get(); }
    // Null if TLS is off.
    const ServerCertificate* certificate() const { return certificate_.get(); }
    // The host that the controller of a standalone server gives to clients.
    std::string host_for_clients() const;

    // `local` is the address of the first open port. Beyond loopback, an unprotected server warns, or fails with
    // kFailedPrecondition if nothing states `security`.
    Result<void> listens_at(const Endpoint& local);
    // Closes the data to other accounts, and marks the data directory. Call it before that gets its first data.
    Task<Result<void>> protect_directories();
    // Logs the warning now and once a day, and shows it in report(). An empty text withdraws it.
    void warn(const std::string& part, const std::string& text);
    void report(telemetry::Health& health) const;

private:
    Runtime with(const std::unique_ptr<Network>& network) const;
    std::string secret_path(const std::string& given, std::string_view name) const;
    Task<Result<void>> make_secrets();
    Task<Result<void>> check_modes();
    Task<Result<void>> start_audit();
    Task<Result<void>> start_tls();
    Task<Result<void>> start_auth();
    tls::Options tls_options(const char* port) const;
    bool shows_node_certificate() const;
    Task<void> keep_certificate();
    Task<void> repeat_warnings();

    const Runtime runtime_;
    const ServerSettings& server_;
    const SecuritySettings& settings_;
    const std::optional<std::string> node_host_;
    const std::string directory_;
    const std::vector<std::string> node_names_;
    std::unique_ptr<audit::AuditLog> audit_;
    std::unique_ptr<UserAudit> user_audit_;
    std::unique_ptr<ServerCertificate> certificate_;
    std::unique_ptr<auth::AuthService> auth_;
    std::unique_ptr<controller::users::Follower> stored_users_;
    std::unique_ptr<limits::Limits> limits_;
    std::unique_ptr<Network> data_network_;
    std::unique_ptr<Network> own_network_;
    std::unique_ptr<Network> http_network_;
    std::unique_ptr<Network> ledger_network_;
    std::unique_ptr<Network> start_tls_network_;
    std::unique_ptr<Network> apache_network_;
    std::map<std::string, std::string> warnings_;  // by part
    WithoutSetting allowed_ = WithoutSetting::kAnywhere;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::server
