// SPDX-License-Identifier: Apache-2.0
#include "server/security/security.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "common/auth/attempts.h"
#include "common/auth/auth_service.h"
#include "common/limits/limits.h"
#include "common/rpc/grpc/callers.h"
#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/with_network.h"
#include "common/tls/network.h"
#include "controller/access/guard.h"
#include "controller/server/controller.h"
#include "controller/users/follower.h"
#include "segmentstore/log/ledger/start_tls.h"
#include "segmentstore/port/signed_tokens.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/os/machine.h"
#include "server/os/secret_files.h"
#include "server/security/first_secrets.h"
#include "server/security/providers.h"
#include "server/security/rpc_metrics.h"
#include "server/security/security_metrics.h"
#include "server/security/server_certificate.h"
#include "server/security/user_audit.h"
#include "server/settings/secret_names.h"

namespace millrace::server {
namespace {

constexpr std::chrono::seconds kRefreshEvery{1};

// A server that runs out of descriptors cannot open its next journal file, and exits. So strangers must not get them
// all: the data port may take a half, the controller a quarter, and the handshakes of five ports a sixth.
constexpr std::size_t kDataPortDivisor = 2;
constexpr std::size_t kControllerDivisor = 4;
constexpr std::size_t kHandshakesDivisor = 32;

std::size_t share_of_descriptors(std::size_t divisor) { return std::max<std::size_t>(1, descriptor_limit() / divisor); }
constexpr std::chrono::hours kWarnEvery{24};

// Empty if the name does not fit into a certificate.
std::string machine_name() {
    const std::string name = host_name();
    const bool is_plain =
        std::ranges::all_of(name, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.'; });
    return is_plain ? name : "";
}

bool is_loopback_address(const std::string& numeric) {
    return numeric.starts_with("127.") || numeric == "::1" || numeric.starts_with("::ffff:127.");
}

void log_warning(const std::string& part, const std::string& text) {
    MR_LOG_WARN("the server is not fully protected", {"part", part}, {"reason", text});
}

Error needs_setting(const std::string& why) {
    const std::string remedy =
        "Add '--security on', or '--security off' to let everybody who reaches the ports read, write and delete "
        "everything. In a config file, write 'security = on' or 'security = off'";
    return {ErrorCode::kFailedPrecondition, why + ", but the setting security is missing. " + remedy};
}

double unix_seconds(std::optional<WallTime> time) {
    return time ? std::chrono::duration<double>(time->time_since_epoch()).count() : telemetry::Gauge::kNotKnown;
}

}  // namespace

Security::Security(Runtime runtime, const ServerSettings& settings, std::optional<std::string> node_host)
    : runtime_{runtime},
      server_{settings},
      settings_{settings.security},
      node_host_{std::move(node_host)},
      directory_{secrets::directory_of(settings_.secrets_dir->text, settings.data_dir->text)},
      node_names_{split_names(*settings_.tls_node_names)} {}

Security::~Security() = default;

Task<Result<void>> Security::start() {
    if (!settings_.mode.given()) {
        const std::string users = directory_.empty() ? "" : secrets::path_in(directory_, secrets::kUsers);
        allowed_ = co_await run_blocking(runtime_.blocking,
                                         [&] { return allowed_without_setting(server_.data_dir->text, users); });
    }
    if (allowed_ == WithoutSetting::kNowhere) co_return needs_setting("this server has had users");
    if (auto started = co_await start_audit(); !started) co_return std::move(started).error().while_doing("audit-dir");
    if (settings_.authenticates() || settings_.uses_tls()) {
        if (auto made = co_await make_secrets(); !made) co_return std::move(made).error().while_doing("secrets");
        MR_CO_TRY_VOID(co_await check_modes());
    }
    if (settings_.uses_tls()) {
        if (auto started = co_await start_tls(); !started) co_return std::move(started).error().while_doing("TLS");
    }
    if (settings_.authenticates()) MR_CO_TRY_VOID(co_await start_auth());
    if (!settings_.limits_file->text.empty()) {
        MR_CO_TRY(limits_, co_await limits::Limits::open(runtime_, settings_.limits_file->text));
    }
    if (certificate_) gate_.spawn(runtime_.executor, [this] { return keep_certificate(); });
    gate_.spawn(runtime_.executor, [this] { return repeat_warnings(); });
    co_return ok();
}

Task<Result<void>> Security::protect_directories() {
    co_return co_await run_blocking(runtime_.blocking, [this] {
        secrets::close_new_files_to_others();
        close_existing_data(server_.data_dir->text, storage::directory_of_place(server_.storage_root()));
        return mark_data_directory(server_.data_dir->text, settings_.authenticates());
    });
}

Task<Result<void>> Security::start_audit() {
    std::string directory = server_.audit_dir->text;
    // Nobody has agreed to move this log's files away, so it must never stop the server or its changes.
    const bool is_default = directory.empty();
    if (is_default && !settings_.authenticates()) co_return ok();
    if (is_default && server_.data_dir->text.empty()) {
        warn("audit log", "a controller has no data directory, so it keeps no audit log. Set audit-dir");
        co_return ok();
    }
    if (is_default) directory = server_.data_dir->text + "/audit";
    auto opened = co_await audit::AuditLog::open(
        runtime_,
        {.directory = directory, .changes_bytes_max = server_.audit_bytes->bytes, .drops_oldest = is_default});
    if (!opened && is_default && opened.error().is(ErrorCode::kNoSpace)) {
        warn("audit log", "the disk had no space for the audit log. Free some, and restart the server");
        co_return ok();
    }
    MR_CO_TRY(audit_, std::move(opened));
    audit::use_in_process(audit_.get());
    if (settings_.authenticates()) user_audit_ = std::make_unique<UserAudit>(runtime_, *audit_, directory);
    co_return ok();
}

std::string Security::secret_path(const std::string& given, std::string_view name) const {
    return given.empty() ? secrets::path_in(directory_, name) : given;
}

Task<Result<void>> Security::make_secrets() {
    secrets::Wanted wanted{.authority = settings_.uses_tls() && settings_.tls_cert->empty(),
                           .users = settings_.authenticates() && settings_.users_file->text.empty(),
                           .token_key = settings_.authenticates() && settings_.token_key_file->text.empty(),
                           .uses_tls = settings_.uses_tls()};
    if (!wanted.authority && !wanted.users && !wanted.token_key) co_return ok();
    if (directory_.empty()) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "a controller has no data directory, so name the cluster's secrets with --secrets-dir"};
    }
    wanted.given_certificate = *settings_.tls_cert;
    wanted.given_authorities = *settings_.tls_ca;
    if (*server_.controller_port != 0) {
        const std::string host = host_for_clients();
        const auto port = static_cast<std::uint16_t>(*server_.controller_port);
        wanted.controller =
            host.starts_with('[') ? host + ":" + std::to_string(port) : Endpoint{host, port}.to_string();
    }
    MR_CO_TRY(const std::vector<std::string> made,
              co_await run_blocking(runtime_.blocking, [&, now = runtime_.clock.wall_now()] {
                  return secrets::make_missing(directory_, wanted, now);
              }));
    for (const std::string& name : made) MR_LOG_INFO("made a secret", {"file", secrets::path_in(directory_, name)});
    if (std::ranges::count(made, secrets::kUsers) > 0) {
        MR_LOG_INFO("made the user admin; commands act as admin with --profile",
                    {"profile", secrets::path_in(directory_, secrets::kAdminProfile)});
    }
    co_return ok();
}

Task<Result<void>> Security::check_modes() {
    std::vector<std::string> paths{*settings_.tls_key, settings_.users_file->text, settings_.token_key_file->text};
    for (const std::string_view name : {secrets::kCaKey, secrets::kNodeKey, secrets::kTokenKey, secrets::kUsers,
                                        secrets::kUsersKey, secrets::kAdminPassword}) {
        if (!directory_.empty()) paths.push_back(secrets::path_in(directory_, name));
    }
    std::string exposed;
    for (const std::string& path : paths) {
        MR_CO_TRY(const bool is_exposed,
                  co_await run_blocking(runtime_.blocking, [&path] { return secrets::is_exposed(path); }));
        if (is_exposed) exposed += (exposed.empty() ? "'" : ", '") + path + "'";
    }
    // These files are public, but a user who can change one can log in as anybody.
    for (const std::string& path : {*settings_.tls_ca, settings_.jwt_keys_file->text, settings_.jwt_keys_ca->text,
                                    directory_.empty() ? "" : secrets::path_in(directory_, secrets::kCa)}) {
        MR_CO_TRY_VOID(co_await run_blocking(runtime_.blocking, [&path] { return secrets::is_exposed(path); }));
    }
    // Only a warning: Kubernetes mounts secrets with mode 0644 by default, where no other user exists.
    if (!exposed.empty()) {
        warn("secrets", "every user of this machine can read " + exposed + ". Run chmod o-r, and restart the server");
    }
    co_return ok();
}

Task<Result<void>> Security::start_tls() {
    const auto has = [this](std::string_view name) {
        return run_blocking(runtime_.blocking, [this, name] {
            return !directory_.empty() && secrets::exists(secrets::path_in(directory_, name));
        });
    };
    CertificateSource source{.certificate = *settings_.tls_cert, .key = *settings_.tls_key};
    source.node_names = node_names_;
    source.node_host = node_host_;
    const bool is_given = !source.certificate.empty();
    if (!is_given) {
        source.issues = !co_await has(secrets::kNode);
        source.certificate = secrets::path_in(directory_, source.issues ? secrets::kCa : secrets::kNode);
        source.key = secrets::path_in(directory_, source.issues ? secrets::kCaKey : secrets::kNodeKey);
        if (source.issues) {
            if (!co_await has(secrets::kCaKey)) {
                co_return Error{
                    ErrorCode::kFailedPrecondition,
                    "'" + directory_ +
                        "' has ca.pem, but neither ca.key nor node.pem. Issue this machine's certificate with "
                        "'millrace secrets issue --node', or name one with --tls-cert"};
            }
        }
        if (!source.issues && !settings_.tls_names->empty()) {
            co_return Error{ErrorCode::kInvalidArgument,
                            settings_.tls_names.culprit() + " cannot add names to '" + source.certificate + "'"};
        }
    }
    if (source.issues) {
        std::vector<std::string> hosts = split_names(*settings_.tls_names);
        hosts.insert(hosts.begin(), {server_.advertised(), node_host_.value_or(""),
                                     server_.binds_all_addresses() ? "" : *server_.bind, machine_name()});
        if (!server_.kafka.advertise->empty()) hosts.push_back(server_.kafka.advertised({}).host);
        for (const auto& listener : server_.kafka.further_listeners()) hosts.push_back(listener.advertised.host);
        source.hosts = with_loopback(hosts);
    }
    if (!settings_.tls_ca->empty()) source.authorities.push_back(*settings_.tls_ca);
    if (co_await has(secrets::kCa)) {
        source.own_authorities = secrets::path_in(directory_, secrets::kCa);
        // A server that takes its certificate from the directory must also trust the nodes that do the same.
        if (!is_given || source.authorities.empty()) source.authorities.push_back(source.own_authorities);
    }
    if (node_host_ && source.authorities.empty()) {
        co_return Error{ErrorCode::kInvalidArgument, "a node needs --tls-ca, to verify the other nodes"};
    }
    auto certificate = std::make_unique<ServerCertificate>(runtime_, std::move(source));
    MR_CO_TRY_VOID(co_await certificate->refresh());
    certificate_ = std::move(certificate);

    data_network_ = tls::make_network(runtime_, tls_options("data"));
    http_network_ = tls::make_network(runtime_, tls_options("http"));
    tls::Options ledger = tls_options("ledger");
    ledger.client_names = node_names_;
    ledger_network_ = tls::make_network(runtime_, std::move(ledger));
    if (!shows_node_certificate()) {
        own_network_ =
            tls::make_network(runtime_, {.credentials = certificate_->credentials(), .expect_own_certificate = true});
    }
    co_return ok();
}

Task<Result<void>> Security::start_auth() {
    auth::AuthOptions options;
    options.users_file = secret_path(settings_.users_file->text, secrets::kUsers);
    options.token_key_file = secret_path(settings_.token_key_file->text, secrets::kTokenKey);
    if (!directory_.empty()) options.users_key_file = secrets::path_in(directory_, secrets::kUsersKey);
    options.token_life = std::chrono::ceil<std::chrono::seconds>(*settings_.token_life);
    MR_CO_TRY_VOID(
        co_await run_blocking(runtime_.blocking, [&] { return add_providers(settings_, runtime_.clock, options); }));
    if (std::ranges::count(options.authenticator.bearer.audiences, "account") > 0) {
        warn("audience",
             "Keycloak gives the audience 'account' to the tokens of every application. Add an audience mapper, and "
             "name its audience in jwt-audience");
    }
    if (certificate_) options.authenticator.node_names = node_names_;
    options.on_users = [this](const auth::Users& users) {
        if (user_audit_) user_audit_->note(users);
    };
    MR_CO_TRY(auth_, co_await auth::AuthService::start(runtime_, std::move(options)));
    co_return ok();
}

controller::users::Follower* Security::stored_users() {
    if (auth_ && !stored_users_)
        stored_users_ = std::make_unique<controller::users::Follower>(runtime_, auth_->directory());
    return stored_users_.get();
}

// A standalone server's certificate may come from a public authority, and then is not a node's.
bool Security::shows_node_certificate() const { return certificate_ && (node_host_ || certificate_->is_issued()); }

tls::Options Security::tls_options(const char* port) const {
    tls::Options options{.credentials = certificate_->credentials(), .server_names = node_names_, .port = port};
    options.handshakes_max = std::min(options.handshakes_max, share_of_descriptors(kHandshakesDivisor));
    return options;
}

Runtime Security::with(const std::unique_ptr<Network>& network) const { return with_network(runtime_, network.get()); }

Network& Security::apache_network(bool uses_tls) {
    if (!uses_tls) return runtime_.network;
    if (!apache_network_) {
        start_tls_network_ = ledger::make_start_tls_network(runtime_);
        apache_network_ = tls::make_network(with(start_tls_network_), {.credentials = certificate_->credentials()});
    }
    return *apache_network_;
}

std::unique_ptr<rpc::Rpc> Security::make_rpc(rest::LocalCalls& local) const {
    rpc::GrpcOptions options{.connections = *server_.connections_max};
    if (certificate_) options.tls = tls_options("controller");
    const auto callers =
        auth_ ? std::make_shared<rpc::Callers>(rpc::CallerLimits::within(share_of_descriptors(kControllerDivisor)),
                                               auth::network_of)
              : nullptr;
    options.callers = callers;
    std::unique_ptr<rpc::Rpc> rpc = count_calls(rpc::make_grpc_rpc(runtime_, std::move(options)), runtime_.clock);
    rpc = local.attach(std::move(rpc));
    controller::access::Admit admit;
    if (limits_) admit = [this](std::string scope) { return limits_->admit_call(std::move(scope)); };
    if (!auth_) return controller::access::limit_calls(std::move(rpc), std::move(admit));
    return controller::access::guard_calls(
        std::move(rpc), auth_->authenticator(), auth_->tokens(),
        {.admit = std::move(admit),
         .on_login = [callers](const std::string& peer, std::string_view user) { callers->logged_in(peer, user); }});
}

segmentstore::SegmentStoreOptions Security::protect(segmentstore::SegmentStoreOptions options) const {
    options.limits = limits_.get();
    if (const std::size_t most = share_of_descriptors(kDataPortDivisor); auth_ && options.connections_max > most) {
        MR_LOG_WARN("the limit on open files is too low for connections-max; raise it with ulimit -n or LimitNOFILE",
                    {"connections", most});
        options.connections_max = most;
    }
    if (auth_) options.tokens = segmentstore::signed_tokens(auth_->tokens(), runtime_.clock, &auth_->authenticator());
    if (shows_node_certificate()) {
        options.is_node = [this](const ByteStream& stream) {
            return std::ranges::count(node_names_, tls::peer_name(stream)) > 0;
        };
    }
    return options;
}

controller::ControllerOptions Security::protect(controller::ControllerOptions options) const {
    if (auth_) options.node_token = [this] { return auth_->tokens().node_token(); };
    options.users = {stored_users_.get(), certificate_ != nullptr};
    if (limits_) options.share_usage = [this](const std::string& request) { return limits_->share_usage(request); };
    return options;
}

// Pravega's Rust and Python clients cannot verify a certificate for an address.
std::string Security::host_for_clients() const {
    const bool prefers_name = settings_.uses_tls() && settings_.tls_cert->empty() && !node_host_ &&
                              server_.advertise->empty() && *server_.bind == "127.0.0.1";
    return prefers_name ? "localhost" : server_.advertised();
}

Result<void> Security::listens_at(const Endpoint& local) {
    if (certificate_ && !tls::covers_host(certificate_->pem(), without_brackets(host_for_clients()))) {
        MR_LOG_WARN("clients will refuse the certificate, because it does not name the advertised host",
                    {"advertise", host_for_clients()});
    }
    std::vector<std::string> kafka_hosts{server_.kafka.advertised({}).host};
    for (const auto& listener : server_.kafka.further_listeners()) kafka_hosts.push_back(listener.advertised.host);
    for (const std::string& host : kafka_hosts) {
        if (certificate_ && !host.empty() && !tls::covers_host(certificate_->pem(), host))
            MR_LOG_WARN("Kafka's clients will refuse the certificate, because it does not name their host",
                        {"host", host});
    }
    if (is_loopback_address(local.host)) return ok();
    if (allowed_ != WithoutSetting::kAnywhere) return needs_setting("other machines can reach " + local.host);
    if (!auth_) {
        warn("security", "the server listens on " + local.host +
                             " without authentication, so everybody who reaches it can read, write and delete "
                             "everything. Set security = on");
    } else if (!certificate_) {
        warn("security", std::string{"passwords, tokens and events cross the network in plain text"} +
                             (node_host_ ? ", and everybody who reaches a ledger port can read recent events" : "") +
                             ". Set tls = on");
    }
    return ok();
}

void Security::warn(const std::string& part, const std::string& text) {
    if (std::exchange(warnings_[part], text) != text && !text.empty()) log_warning(part, text);
}

void Security::report(telemetry::Health& health) const {
    for (const auto& [part, text] : warnings_) health.warning(part, text);
    if (certificate_) health.degraded("certificates", certificate_->trouble());
    if (auth_) health.degraded("authentication", auth_->trouble());
    if (stored_users_) {
        health.degraded("users", stored_users_->trouble());
        health.warning("users", stored_users_->warning());
        const bool lacks_key = stored_users_->stored().stat && !auth_->has_users_key();
        health.warning("users.key", lacks_key ? "it is missing, so replacing token.key would lose the stored users. "
                                                "'millrace secrets init' adds it to a secrets directory"
                                              : "");
    }
    if (limits_) health.degraded("limits", limits_->trouble());
    if (audit_) health.degraded("audit log", audit_->trouble());
}

Task<void> Security::keep_certificate() {
    const SecurityMetrics metrics;
    while (!gate_.closed()) {
        const tls::Expiry expiry = certificate_->credentials()->expiry();
        metrics.certificate_expiry.set(unix_seconds(expiry.certificate));
        metrics.authority_expiry.set(unix_seconds(expiry.authorities));
        co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kRefreshEvery);
        // The certificate logs a failure, and report() shows it.
        if (!gate_.closed()) (void)co_await certificate_->refresh();
    }
}

Task<void> Security::repeat_warnings() {
    while (!gate_.closed()) {
        co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kWarnEvery);
        if (gate_.closed()) co_return;
        for (const auto& [part, text] : warnings_) {
            if (!text.empty()) log_warning(part, text);
        }
        if (const std::string trouble = certificate_ ? certificate_->trouble() : ""; !trouble.empty()) {
            log_warning("certificates", trouble);
        }
    }
}

Task<void> Security::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
    if (limits_) co_await limits_->close();
    if (auth_) co_await auth_->close();
    if (user_audit_) co_await user_audit_->close();
    audit::use_in_process(nullptr);
    if (audit_) co_await audit_->close();
}

}  // namespace millrace::server
