// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/login.h"

#include <algorithm>
#include <utility>

#include "common/auth/crypto.h"
#include "common/base/base64.h"
#include "common/base/text.h"
#include "common/telemetry/audit.h"
#include "common/telemetry/log.h"
#include "common/tls/network.h"
#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

Error bad_login(std::string why) { return {ErrorCode::kUnauthenticated, std::move(why)}; }

// The message does not show the scope, which may be a password in the wrong field.
Result<void> check_login_scope(std::string_view scope) {
    if (scope.empty() || check_user_name("scope", scope)) return ok();
    return bad_login("the scope in a login may have only letters, digits, '.' and '-'");
}

// Leaves the user in `name`.
Result<std::string_view> take_scope(std::string_view& name) {
    const auto colons = std::ranges::count(name, ':');
    if (colons > 1 || name.starts_with(':')) return bad_login("a login name must be USER or SCOPE:USER");
    const std::string_view scope = colons == 1 ? take_until(name, ':') : "";
    MR_TRY_VOID(check_login_scope(scope));
    return scope;
}

// RFC 4616: an identity to act for, the login name and the password, with a zero byte between them.
Result<SaslToken> parse_plain(std::string_view token) {
    if (std::ranges::count(token, '\0') != 2) return bad_login("a PLAIN token must have three parts");
    const std::string_view acts_for = take_until(token, '\0');
    std::string_view user = take_until(token, '\0');
    if (!acts_for.empty() && acts_for != user) return bad_login("a user cannot log in for another user");
    MR_TRY(const std::string_view scope, take_scope(user));
    return SaslToken{"Basic " + to_base64(std::string{user} + ":" + std::string{token}), std::string{scope}};
}

// RFC 7628: a header, and then pairs of the form key=value. The byte 1 ends each of them.
Result<SaslToken> parse_bearer(std::string_view token) {
    if (!take_until(token, '\1').starts_with("n,")) return bad_login("an OAUTHBEARER token must begin with 'n,'");
    SaslToken parsed;
    for (std::string_view pair : split(token, "\1")) {
        const std::string_view key = take_until(pair, '=');
        if (key == "auth") parsed.authorization = pair;
        if (key == "scope") parsed.scope = pair;
    }
    // The authenticator would also take a password or a node's token here.
    if (!lower_case(parsed.authorization).starts_with("bearer "))
        return bad_login("an OAUTHBEARER token must hold 'auth=Bearer TOKEN'");
    MR_TRY_VOID(check_login_scope(parsed.scope));
    return parsed;
}

}  // namespace

Result<SaslToken> parse_sasl_token(std::string_view mechanism, std::string_view token) {
    return mechanism == "PLAIN" ? parse_plain(token) : parse_bearer(token);
}

Login::Login(PortLoop& home, transport::Connection& connection) : home_{home}, connection_{connection} {
    if (options_.authenticator == nullptr) return;
    become_stranger();
    connection_.distrust([&connection](const transport::FrameView&) {
        connection.shut({ErrorCode::kTooLarge, connection.peer() + " sent a large request before its login"});
        return false;
    });
}

Login::~Login() {
    if (among_strangers_) home_.strangers.erase(*among_strangers_);
}

bool Login::has_expired() const {
    return caller_ && caller_->identity && caller_->identity->expires &&
           clock_.wall_now() >= *caller_->identity->expires;
}

void Login::become_stranger() { among_strangers_ = home_.strangers.insert(home_.strangers.end(), &connection_); }

Task<Result<std::shared_ptr<const Caller>>> Login::caller() {
    if (awaits_token()) co_return refused(bad_login("the client has not finished its SASL login"));
    if (has_expired()) co_return Error{ErrorCode::kClosed, "the token has expired"};
    if (!caller_) {
        const ByteStream& stream = connection_.stream();
        MR_CO_TRY_VOID(co_await log_in(
            {options_.scope, {"", tls::peer_name(stream), connection_.peer(), tls::peer_is_own(stream)}}));
    }
    co_return caller_;
}

std::vector<std::string> Login::mechanisms() const {
    std::vector<std::string> all{kMechanisms.begin(), kMechanisms.end()};
    if (options_.authenticator != nullptr) all.insert(all.end(), kScramMechanisms.begin(), kScramMechanisms.end());
    return all;
}

Code Login::begin_sasl(const std::string& mechanism, Version version) {
    if (awaits_token()) return Code::kIllegalSaslState;
    if (std::ranges::count(mechanisms(), mechanism) == 0) {
        audit::refused({.peer = connection_.peer(), .action = "SaslHandshake"},
                       "the mechanism is none of " + join(mechanisms(), ", "));
        return Code::kUnsupportedSaslMechanism;
    }
    mechanism_ = mechanism;
    is_bare_ = version == 0;
    return Code::kNone;
}

Task<Result<std::string>> Login::take_token(Bytes token) {
    std::string mechanism = std::exchange(mechanism_, {});
    if (std::ranges::count(kScramMechanisms, mechanism) > 0)
        co_return co_await take_scram_token(std::move(mechanism), std::move(token));
    Result<SaslToken> parsed = parse_sasl_token(mechanism, as_text(token));
    if (!parsed) co_return refused(std::move(parsed).error());
    MR_CO_TRY_VOID(co_await log_in({parsed->scope.empty() ? options_.scope : parsed->scope,
                                    {std::move(parsed->authorization), "", connection_.peer()}}));
    co_return std::string{};
}

Task<Result<std::string>> Login::take_scram_token(std::string mechanism, Bytes token) {
    auth::Authenticator& authenticator = *options_.authenticator;
    const bool is_first = !scram_;
    const auto hash = mechanism == kScramMechanisms[0] ? auth::ScramHash::kSha256 : auth::ScramHash::kSha512;
    Result<auth::ScramDialogue> dialogue =
        is_first ? auth::ScramDialogue::begin(hash, as_text(token)) : *std::exchange(scram_, std::nullopt);
    if (!dialogue) co_return refused(std::move(dialogue).error());
    std::string_view user = dialogue->name();
    const Result<std::string_view> scope = take_scope(user);
    if (!scope) co_return refused(scope.error());
    if (is_first) {
        const auth::ScramSalt salt = co_await authenticator.scram_salt(std::string{user}, hash);
        scram_ = std::move(dialogue).value();
        mechanism_ = std::move(mechanism);
        co_return scram_->challenge(salt, auth::encode_hex(auth::secure_random_bytes(16)));
    }
    Result<auth::ScramProof> proof = dialogue->finish(as_text(token));
    if (!proof) co_return refused(std::move(proof).error());
    const std::uint64_t version = authenticator.version();
    MR_CO_TRY(auth::ScramLogin login,
              co_await authenticator.check_scram(std::string{user}, std::move(proof).value(), connection_.peer()));
    MR_CO_TRY_VOID(admit({scope->empty() ? options_.scope : std::string{*scope},
                          {std::move(login.authorization), "", connection_.peer()},
                          std::move(login.identity)},
                         version));
    co_return std::move(login.last_message);
}

Task<Result<void>> Login::log_in(Caller next) {
    if (options_.authenticator == nullptr) co_return admit(std::move(next), 0);
    const std::uint64_t version = options_.authenticator->version();
    MR_CO_TRY(next.identity, co_await options_.authenticator->authenticate(next.credentials));
    co_return admit(std::move(next), version);
}

Result<void> Login::admit(Caller next, std::uint64_t version) {
    // The connection counts against the limits of its first scope.
    if (caller_ && (caller_->scope != next.scope || caller_->name() != next.name()))
        return refused(bad_login("a connection cannot change its user or its scope"));
    accept(std::move(next), version);
    if (among_strangers_) home_.strangers.erase(*std::exchange(among_strangers_, std::nullopt));
    connection_.trust();
    return ok();
}

void Login::accept(Caller next, std::uint64_t version) {
    checked_version_ = version;
    caller_ = std::make_shared<const Caller>(std::move(next));
    std::chrono::nanoseconds life = options_.login_life;
    if (const auto left = lifetime(); left.count() > 0 && left < std::chrono::ceil<std::chrono::milliseconds>(life))
        life = std::max<std::chrono::nanoseconds>(left, std::chrono::seconds{1});
    check_at_ = clock_.now() + life;
    changed_.notify_all();
}

std::chrono::milliseconds Login::lifetime() const {
    using std::chrono::milliseconds;
    if (!caller_ || !caller_->identity || !caller_->identity->expires) return milliseconds{0};
    // Clients turn this into nanoseconds, so it must stay far from their limit.
    return std::clamp<milliseconds>(std::chrono::ceil<milliseconds>(*caller_->identity->expires - clock_.wall_now()),
                                    milliseconds{1}, std::chrono::days{30});
}

void Login::note_opened(const Topic& topic, Permission permission) {
    if (!caller_->identity || !audit::is_on()) return;
    // In a flood the log omits lines, so it hears of the topic again.
    if (clock_.now() >= forget_opened_at_) {
        opened_.clear();
        forget_opened_at_ = clock_.now() + std::chrono::minutes{1};
    }
    if (!opened_.emplace(topic.id, permission).second) return;
    audit::opened({std::string{caller_->name()}, connection_.peer(), "open", topic.stream.to_string(),
                   std::string{auth::permission_name(permission)}});
}

Task<Result<void>> Login::watch() {
    while (!is_stopped_) {
        const std::uint64_t version = options_.authenticator->version();
        if (clock_.now() < check_at_ && (among_strangers_ || version == checked_version_)) {
            co_await changed_.wait_until(clock_, std::min<MonotonicTime>(check_at_, clock_.now() + kLookEvery));
            continue;
        }
        if (!caller_)
            co_return bad_login("the client has not logged in within " + counted(kStrangerLife.count(), "second"));
        if (among_strangers_) break;
        const std::shared_ptr<const Caller> checked = caller_;
        Result<auth::Identity> identity =
            co_await options_.authenticator->check_again(checked->credentials, *checked->identity);
        if (caller_ != checked) continue;  // the client has logged in again meanwhile
        // Java's client renews its token only before a request, and a worker's locks would end with the connection.
        if (has_expired()) {
            check_at_ = clock_.now() + kExpiredLife;
            become_stranger();
            continue;
        }
        // A request that waits, such as a Fetch, has passed the old rules.
        if (!identity || auth::withdraws(checked->identity->user->rules, identity->user->rules)) {
            MR_LOG_INFO("closing a Kafka connection whose user has changed", {"user", checked->name()},
                        {"peer", connection_.peer()},
                        {"reason", identity ? "a permission was withdrawn" : identity.error().detail()});
            break;
        }
        accept({checked->scope, checked->credentials, std::move(identity).value()}, version);
    }
    co_return ok();
}

void Login::stop() {
    is_stopped_ = true;
    changed_.notify_all();
}

Error Login::refused(Error error) const {
    const std::string user{caller_ ? caller_->name() : ""};
    audit::refused({.user = user, .peer = connection_.peer(), .action = "SaslAuthenticate", .object = ""},
                   error.detail());
    return error;
}

Task<SaslHandshakeResponse> serve(Exchange& exchange, SaslHandshakeRequest request) {
    SaslHandshakeResponse response{.mechanisms = exchange.login().mechanisms()};
    if (const Code code = exchange.login().begin_sasl(request.mechanism, exchange.version()); code != Code::kNone) {
        response.error_code =
            exchange.note({code, "the server takes one SASL handshake, for one of " + join(response.mechanisms, ", ")});
        exchange.close_afterwards();
    }
    co_return response;
}

Task<SaslAuthenticateResponse> serve(Exchange& exchange, SaslAuthenticateRequest request) {
    Login& login = exchange.login();
    Failure failure{Code::kIllegalSaslState, "a SASL token must follow a handshake"};
    if (login.awaits_token()) {
        const Result<std::string> done = co_await login.take_token(std::move(request.auth_bytes));
        if (done)
            co_return SaslAuthenticateResponse{
                .auth_bytes = Bytes::copy_of(as_bytes(*done)),
                .session_lifetime_ms = login.awaits_token() ? 0 : login.lifetime().count()};
        failure = {Code::kSaslAuthenticationFailed, done.error().detail()};
        // Clients give up after any error code here, but try again after a closed connection.
        if (!done.error().is(ErrorCode::kUnauthenticated)) exchange.omit_reply();
    }
    exchange.close_afterwards();
    co_return SaslAuthenticateResponse{exchange.note(failure), failure.message};
}

}  // namespace millrace::kafka::port
