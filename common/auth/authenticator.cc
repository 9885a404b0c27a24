// SPDX-License-Identifier: Apache-2.0
#include "common/auth/authenticator.h"

#include <algorithm>
#include <atomic>

#include "common/auth/attempts.h"
#include "common/auth/crypto.h"
#include "common/auth/key_fetcher.h"
#include "common/auth/password_checker.h"
#include "common/auth/roles.h"
#include "common/auth/text.h"
#include "common/runtime/crossing.h"
#include "common/telemetry/audit.h"
#include "common/telemetry/log.h"
#include "common/telemetry/metrics.h"

namespace millrace::auth {
namespace {

// Signatures are too long to guess. This limit only protects the processor, so it is generous.
constexpr std::size_t kBadBearersBurst = 100;
constexpr std::chrono::milliseconds kBadBearerInterval{100};
// Most ports check each call, but the audit log gets one line for a connection in this time.
constexpr std::chrono::hours kLoginLineEvery{1};
constexpr std::string_view kScramScheme = "Scram ";

struct MethodMetrics {
    explicit MethodMetrics(const char* method)
        : name{method}, accepted{counter("accepted")}, refused{counter("refused")}, deferred{counter("deferred")} {}

    telemetry::Counter& counter(const char* outcome) const {
        return telemetry::counter("millrace_auth_attempts_total",
                                  "Attempts to authenticate a call. The server did not check a deferred attempt, "
                                  "because too many had failed or were waiting.",
                                  {{"method", name}, {"outcome", outcome}});
    }

    const char* const name;
    telemetry::Counter& accepted;
    telemetry::Counter& refused;
    telemetry::Counter& deferred;
};

struct AuthenticatorMetrics {
    MethodMetrics none{"none"};
    MethodMetrics password{"password"};
    MethodMetrics scram{"scram"};
    MethodMetrics bearer{"bearer"};
    MethodMetrics certificate{"certificate"};
    MethodMetrics node{"node"};
};

Error throttled_error() {
    return {ErrorCode::kUnavailable,
            "too many attempts to authenticate from this address have failed; try again later"};
}

// A digest of each password, in the order of PasswordChecker::Outcome::index. A hash has a secret salt, so its digest
// does not help to guess the password.
std::vector<std::string> secrets_of(const User& user) {
    std::vector<std::string> digests;
    for (const auto* const hash : {&user.password, &user.old_password})
        if (*hash) digests.push_back(encode_hex(hmac_sha512("login", (*hash)->to_string()).substr(0, 8)));
    for (std::size_t i = 0; !user.password && i < user.scram.size(); ++i)
        digests.push_back(encode_hex(hmac_sha512("login", user.scram[i].to_string()).substr(0, 8)));
    return digests;
}

// REQUIRES: the caller has proved the user's name.
Result<Identity> logged_in(std::shared_ptr<const User> user, Proof proof, std::optional<WallTime> expires = {}) {
    const LoginMethod method = proof.method;
    if (user->may_log_in_with(method)) return Identity{false, std::move(user), expires, std::move(proof)};
    return unauthenticated("user '" + user->name + "' may not log in with the method '" +
                           std::string{login_method_name(method)} +
                           "'. The operator chooses the methods with 'millrace user login'");
}

struct Checked {
    const MethodMetrics& method;
    std::string user;  // goes into the log, so the users file or a verified signature must vouch for it
    Result<Identity> result;
};

struct TokenIssuer {
    BearerPolicy policy;
    std::optional<BearerKeys> keys{};
    KeyFetcher* fetcher = nullptr;
};

struct GoodBearer {
    BearerClaims claims;
    const TokenIssuer* issuer;
};

void count_and_log(const Checked& checked, const std::string& peer) {
    const auto& [method, user, result] = checked;
    if (result) {
        method.accepted.add();
    } else if (result.error().is(ErrorCode::kUnauthenticated)) {
        method.refused.add();
        MR_LOG_WARN("authentication failed", {"method", method.name}, {"user", user}, {"peer", peer},
                    {"reason", result.error().detail()});
    } else {
        method.deferred.add();
        MR_LOG_WARN("authentication deferred", {"method", method.name}, {"peer", peer},
                    {"reason", result.error().detail()});
    }
    if (!result) {
        audit::refused({.user = user, .peer = peer, .action = "login", .detail = method.name}, result.error().detail());
    }
}

}  // namespace

// A person who logs in only by roles is no user, so a grant must go to a role.
static std::string_view grantee_of(const Identity& identity) {
    const bool has_own_rules = !identity.user || std::ranges::contains(identity.user->rules, 0, &Rule::role);
    return has_own_rules || identity.proof.roles.empty() ? identity.name()
                                                         : std::string_view{identity.proof.roles.front()};
}

static std::string remark_on_grantee(const Identity& identity) {
    return grantee_of(identity) == identity.name() ? "" : "; that holds for everybody with this role";
}

std::string Identity::why_not(Permission permission, std::string_view resource) const {
    std::string text = "user '" + std::string{name()} + "' needs " + std::string{permission_name(permission)} + " on " +
                       std::string{resource};
    // A grant would undo a deliberate denial, or fail against that of an ACL.
    if (user && stated_permission(user->rules, resource) == Permission::kNone)
        return text + ", but a rule with NONE or a Kafka ACL denies it; see `millrace user list`";
    const std::string command = grant_command(grantee_of(*this), permission, resource);
    // Readers and writers both describe a stream first, and neither must be sent to the other's grant.
    if (permission == Permission::kDescribe && command.contains(" --consume ")) {
        text += " to read it (`" + command + "`), or only APPEND to write (`" +
                grant_command(grantee_of(*this), Permission::kAppend, resource) + "`)";
    } else {
        text += ", which `" + command + "` gives";
    }
    if (command.ends_with(" --admin")) text += ", with all other rights";
    if (permission != Permission::kReadUpdate && command.contains(" --group "))
        text += ", with the right to reset and delete the group";
    return text + remark_on_grantee(*this);
}

std::string Identity::why_not_owner(GroupAccess access, std::string_view resource, std::string_view owner,
                                    bool changes_its_streams) const {
    if (access == GroupAccess::kLook || node || user->name == owner) return "";
    if (owner.empty() && (access == GroupAccess::kJoin || changes_its_streams)) return "";
    if (gives_group(user->rules, resource)) return "";
    return "user '" + user->name + "' is not the owner of the group, and so needs `" +
           grant_command(grantee_of(*this), Permission::kReadUpdate, resource) + "`" + remark_on_grantee(*this);
}

class Authenticator::State {
public:
    State(const Runtime& runtime, const TokenAuthority& tokens, AuthenticatorOptions options)
        : runtime_{runtime},
          tokens_{tokens},
          options_{std::move(options)},
          passwords_{runtime, users_},
          bearer_budget_{runtime.clock, kBadBearersBurst, kBadBearerInterval} {
        issuers_.push_back({options_.bearer});
        for (const BearerPolicy& policy : options_.more_bearers) issuers_.push_back({policy});
    }

    const Executor& executor() const { return runtime_.executor; }

    void set_users(Users users) {
        {
            const MutexLock lock{users_mutex_};
            std::swap(users_, users);
        }
        passwords_.forget_removed_users();
        ++version_;
    }

    void set_bearer_keys(BearerKeys keys, std::size_t provider) {
        issuers_.at(provider).keys = std::move(keys);
        good_bearers_.clear();
        bad_bearers_.clear();
        ++version_;
    }

    void fetch_keys_with(KeyFetcher& fetcher, std::size_t provider) {
        TokenIssuer& issuer = issuers_.at(provider);
        issuer.fetcher = &fetcher;
        if (!issuer.keys) issuer.keys.emplace();
    }

    std::uint64_t version() const { return version_; }

    std::shared_ptr<const User> user_now(const std::string& name, const Proof& proof) const {
        const MutexLock lock{users_mutex_};
        std::shared_ptr<const User> user = with_roles(name, proof.roles);
        if (!user || !user->may_log_in_with(proof.method)) return nullptr;
        return proof.password.empty() || std::ranges::count(secrets_of(*user), proof.password) > 0 ? user : nullptr;
    }

    Task<Result<Identity>> authenticate(Credentials credentials, bool is_attempt) {
        const auto pass = gate_.enter();
        if (!pass) co_return Error{ErrorCode::kUnavailable, "the server is stopping"};
        Checked checked = co_await check(credentials);
        defer_in_gap(checked);
        if (is_attempt) record(checked, credentials.peer);
        co_return std::move(checked.result);
    }

    Task<ScramSalt> scram_salt(std::string name, ScramHash hash) const {
        const ScramSalt decoy{tokens_.decoy_for(name)};
        const auto user = users_.find(name);
        const ScramKeys* const keys = user ? user->scram_for(hash) : nullptr;
        co_return keys != nullptr ? keys->salt : decoy;
    }

    Task<Result<ScramLogin>> check_scram(std::string name, ScramProof proof, std::string peer) {
        const auto user = users_.find(name);
        ScramLogin login;
        // Every attempt checks two keys, so the time does not show which users exist.
        std::vector<ScramKeys> all = user ? user->scram : std::vector<ScramKeys>{};
        all.resize(2);
        for (const ScramKeys& keys : all) {
            if (auto last = keys.check(proof)) login = {std::move(*last), ticket_of(name, keys), {}};
        }
        const auto outcome = passwords_.count_proof(name, peer, !login.authorization.empty());
        Checked checked{metrics_.scram, shown_name(name), identity_of(outcome)};
        if (outcome.verdict == PasswordChecker::Verdict::kWrong) {
            checked.result = unauthenticated(
                "the user name or the password is wrong, or the password was not set with 'millrace user passwd "
                "--scram'");
        }
        defer_in_gap(checked);
        record(checked, peer);
        MR_CO_TRY(login.identity, std::move(checked.result));
        co_return login;
    }

    Task<std::vector<std::shared_ptr<const User>>> users() const {
        std::vector<std::shared_ptr<const User>> all;
        for (const auto& [name, user] : users_.all()) all.push_back(user);
        co_return all;
    }

    Task<bool> is_reserved(std::string id_resource) const { co_return users_.reserves(id_resource); }

    Task<void> close() {
        gate_.shut();
        co_await passwords_.close();
        co_await gate_.close();
    }

private:
    Task<Checked> check(const Credentials& credentials) {
        if (credentials.authorization.empty()) co_return by_certificate(credentials);
        if (credentials.authorization.starts_with(kScramScheme)) co_return by_ticket(credentials.authorization);
        auto header = AuthorizationHeader::parse(credentials.authorization);
        if (!header) co_return Checked{metrics_.none, "", header.error()};
        if (header->scheme == AuthorizationHeader::Scheme::kNode)
            co_return Checked{metrics_.node, "", by_node_token(header->secret, credentials)};
        if (header->scheme == AuthorizationHeader::Scheme::kBearer) {
            const Result<void> fetched = co_await fetch_key_of(header->secret, credentials.peer);
            if (!fetched) co_return Checked{metrics_.bearer, "", fetched.error()};
            co_return by_bearer(header->secret, credentials);
        }
        const auto outcome = co_await passwords_.check(header->user, std::move(header->secret), credentials.peer);
        Result<Identity> identity = identity_of(outcome);
        if (identity) {
            std::vector<std::string> secrets = secrets_of(*identity->user);
            if (outcome.index < secrets.size()) identity->proof.password = std::move(secrets[outcome.index]);
        }
        co_return Checked{metrics_.password, shown_name(header->user), std::move(identity)};
    }

    // Clients give up after kUnauthenticated, although their user may be among those that are missing for now.
    void defer_in_gap(Checked& checked) const {
        if (checked.result || users_.gap().empty() || &checked.method == &metrics_.none ||
            &checked.method == &metrics_.node || !checked.result.error().is(ErrorCode::kUnauthenticated))
            return;
        checked.result = Error{ErrorCode::kUnavailable, checked.result.error().detail() + ", or " + users_.gap()};
    }

    void record(const Checked& checked, const std::string& peer) {
        count_and_log(checked, peer);
        if (!checked.result || checked.result->node || !audit::is_on()) return;
        const std::string user{checked.result->name()};
        std::string connection = user + ":" + checked.method.name + ":" + peer;
        const MonotonicTime now = runtime_.clock.now();
        if (const MonotonicTime* last = login_lines_.find(connection); last != nullptr && now < *last + kLoginLineEvery)
            return;
        login_lines_.put(std::move(connection), now);
        audit::note(audit::Trail::kLogins,
                    {.user = user, .peer = peer, .action = "login", .detail = checked.method.name});
    }

    // An unknown name may be a password that was typed into the wrong field.
    std::string shown_name(const std::string& name) const { return users_.find(name) ? name : "(unknown)"; }

    std::string ticket_of(const std::string& name, const ScramKeys& keys) const {
        return std::string{kScramScheme} + name + ":" + encode_hex(digest_of(keys.stored[0] + keys.stored[1] + name));
    }

    Checked by_ticket(std::string_view ticket) const {
        std::string_view rest = ticket.substr(kScramScheme.size());
        const std::string name{take_until(rest, ':')};
        const auto user = users_.find(name);
        const auto fits = [&](const ScramKeys& keys) { return equal_in_constant_time(ticket_of(name, keys), ticket); };
        return {metrics_.scram, shown_name(name),
                user && std::ranges::any_of(user->scram, fits)
                    ? logged_in(user, {LoginMethod::kPassword})
                    : unauthenticated("the user name or the password is wrong")};
    }

    static Result<Identity> identity_of(const PasswordChecker::Outcome& outcome) {
        using enum PasswordChecker::Verdict;
        if (outcome.verdict == kRight && outcome.user) return logged_in(outcome.user, {LoginMethod::kPassword});
        if (outcome.verdict == kThrottled) return throttled_error();
        if (outcome.verdict == kBusy)
            return Error{ErrorCode::kUnavailable, "the server cannot check another password now; try again later"};
        return unauthenticated("the user name or the password is wrong");
    }

    Checked by_certificate(const Credentials& credentials) const {
        if (credentials.certificate_name.empty())
            return {metrics_.none, "",
                    unauthenticated("the server requires a user and password, a bearer token or a client "
                                    "certificate, and the call has none")};
        const auto user = users_.find(credentials.certificate_name);
        const auto method =
            credentials.certificate_is_own ? LoginMethod::kCertificate : LoginMethod::kForeignCertificate;
        return {metrics_.certificate, credentials.certificate_name,
                user ? logged_in(user, {method})
                     : unauthenticated("the certificate's common name is not a user of this server")};
    }

    Result<Identity> by_node_token(const std::string& token, const Credentials& credentials) const {
        const std::vector<std::string>& names = options_.node_names;
        if (!names.empty() && (credentials.certificate_name.empty() ||
                               std::ranges::find(names, credentials.certificate_name) == names.end()))
            return unauthenticated("a node token counts only together with a node's certificate");
        MR_TRY(const VerifiedToken verified, tokens_.verify(token));
        if (!verified.node) return unauthenticated("the token is not a node token");
        if (verified.expired(runtime_.clock.wall_now()))
            return unauthenticated("the node token has expired, or the nodes' clocks differ by more than 5 minutes");
        return Identity{true, nullptr, std::nullopt};
    }

    std::string digest_of(const std::string& token) const { return hmac_sha512(digest_key_, token).substr(0, 32); }

    const TokenIssuer& issuer_of(const std::string& token) const {
        if (issuers_.size() == 1) return issuers_.front();
        const std::string claimed = claimed_issuer(token);
        for (const TokenIssuer& issuer : issuers_)
            if (issuer.policy.issuer == claimed) return issuer;
        return issuers_.front().keys ? issuers_.front() : issuers_.back();
    }

    // A name belongs to the provider with the longest prefix that fits it.
    bool may_name(const TokenIssuer& issuer, const std::string& name) const {
        const std::size_t own = spelled_login_name(issuer.policy.name_prefix).size();
        return std::ranges::none_of(issuers_, [&](const TokenIssuer& other) {
            const std::string prefix = spelled_login_name(other.policy.name_prefix);
            return prefix.size() > own && spelled_login_name(name).starts_with(prefix);
        });
    }

    // Clients give up after kUnauthenticated. So the server refuses a token for its unknown key only when it has
    // fetched the keys since it first saw the token.
    Task<Result<void>> fetch_key_of(std::string token, std::string peer) {
        std::string digest = digest_of(token);
        if (good_bearers_.find(digest) != nullptr) co_return ok();
        const std::string network = network_of(peer);
        const std::uint64_t* const earlier = awaited_keys_.find(digest);
        if (earlier == nullptr && bearer_budget_.left(network) == 0) co_return ok();  // claims_of() answers
        const TokenIssuer& issuer = issuer_of(token);
        if (issuer.fetcher == nullptr || !issuer.keys->may_lack_key_of(token)) co_return ok();
        const std::uint64_t next = issuer.fetcher->ask();
        const std::uint64_t ticket = earlier != nullptr ? *earlier : next;
        if (earlier == nullptr) awaited_keys_.put(std::move(digest), ticket);
        const bool fetched = co_await issuer.fetcher->fetched(ticket);
        if (fetched || !issuer.keys->may_lack_key_of(token)) co_return ok();
        co_return Error{ErrorCode::kUnavailable,
                        "the server does not have the token's key, and is asking the provider; try again later"};
    }

    std::vector<std::string> roles_in_force(const GoodBearer& bearer) const {
        std::vector<std::string> roles = bearer.claims.roles;
        std::erase_if(roles,
                      [&](const std::string& name) { return !find_role(name) || !may_name(*bearer.issuer, name); });
        return roles;
    }

    std::shared_ptr<const User> find_role(const std::string& name) const {
        std::shared_ptr<const User> role = users_.find(name);
        return role && role->may_log_in_with(LoginMethod::kRole) ? role : nullptr;
    }

    // Adds the rules of the roles to those of the user. With a role, the user needs no line of its own.
    std::shared_ptr<const User> with_roles(const std::string& subject, const std::vector<std::string>& roles) const {
        std::shared_ptr<const User> own = users_.find(subject);
        // A missing user may have a denial, which would beat its roles.
        if (!own && !users_.gap().empty()) return nullptr;
        std::optional<User> sum;
        std::uint16_t number = 0;
        for (const std::string& name : roles) {
            const auto role = find_role(name);
            if (!role) continue;
            if (!sum) sum = own ? *own : User{spelled_login_name(subject), std::nullopt, {}};
            ++number;
            for (const Rule& rule : role->rules)
                sum->rules.push_back({rule.pattern, rule.permission, number, rule.acl});
        }
        if (!sum || !check_login_name(sum->name)) return own;
        return std::make_shared<const User>(std::move(*sum));
    }

    Checked by_bearer(const std::string& token, const Credentials& credentials) {
        const auto bearer = claims_of(token, credentials.peer);
        if (!bearer) return {metrics_.bearer, "", bearer.error()};
        const BearerClaims& claims = (*bearer)->claims;
        const BearerPolicy& policy = (*bearer)->issuer->policy;
        if (const auto in_time = claims.check_time(runtime_.clock.wall_now()); !in_time)
            return {metrics_.bearer, claims.subject, in_time.error()};
        const Proof proof{.method = LoginMethod::kToken, .roles = roles_in_force(**bearer)};
        if (auto user = with_roles(claims.subject, proof.roles); user && may_name(*(*bearer)->issuer, claims.subject))
            return {metrics_.bearer, claims.subject, logged_in(std::move(user), proof, claims.expires)};
        std::string why = "the token's subject ('" + policy.user_claim + "') is not a user of this server";
        if (!policy.roles_claim.empty()) why += ", and '" + policy.roles_claim + "' names none of its roles";
        return {metrics_.bearer, claims.subject, unauthenticated(std::move(why))};
    }

    // Verifies each token only once. Bad tokens have their own table, so that they cannot push good ones out.
    // The result is valid until the next call.
    Result<const GoodBearer*> claims_of(const std::string& token, const std::string& peer) {
        std::string digest = digest_of(token);
        if (const GoodBearer* known = good_bearers_.find(digest)) return known;
        if (const Error* known = bad_bearers_.find(digest)) return *known;
        const std::string network = network_of(peer);
        if (bearer_budget_.left(network) == 0) return throttled_error();
        const TokenIssuer& issuer = issuer_of(token);
        if (!issuer.keys) {
            return unauthenticated(
                issuers_.size() > 1
                    ? "the token has no issuer ('iss')"
                    : "the server accepts no bearer tokens, because it has no jwt-keys-file or jwt-keys-url");
        }
        auto claims = issuer.keys->verify(token, issuer.policy);
        if (claims) {
            if (claims->is_id_token) {
                MR_LOG_WARN("a user logs in with an ID token; do not use the id of a login client as jwt-audience",
                            {"user", claims->subject});
            }
            good_bearers_.put(digest, {*claims, &issuer}, 1 + claims->roles.size() / 16);
            return good_bearers_.find(digest);
        }
        bad_bearers_.put(std::move(digest), claims.error());
        bearer_budget_.charge(network);
        return claims.error();
    }

    const Runtime runtime_;
    const TokenAuthority& tokens_;
    const AuthenticatorOptions options_;
    const AuthenticatorMetrics metrics_;
    const std::string digest_key_ = secure_random_bytes(64);
    // Other threads read the users under this mutex. The executor, which alone changes them, reads them without it.
    mutable Mutex users_mutex_;
    Users users_;
    PasswordChecker passwords_;
    std::vector<TokenIssuer> issuers_;  // its size never changes
    Recent<std::string, GoodBearer> good_bearers_{kRememberedMax};
    Recent<std::string, Error> bad_bearers_{kRememberedMax};
    Recent<std::string, std::uint64_t> awaited_keys_{kRememberedMax};  // the fetch that decides on each token
    FailureBudget bearer_budget_;
    Recent<std::string, MonotonicTime> login_lines_{kRememberedMax};
    std::atomic<std::uint64_t> version_{0};
    Gate gate_;
};

Authenticator::Authenticator(Runtime runtime, const TokenAuthority& tokens, AuthenticatorOptions options)
    : state_{std::make_unique<State>(runtime, tokens, std::move(options))} {}

Authenticator::~Authenticator() = default;

void Authenticator::set_users(Users users) { state_->set_users(std::move(users)); }
void Authenticator::set_bearer_keys(BearerKeys keys, std::size_t provider) {
    state_->set_bearer_keys(std::move(keys), provider);
}
void Authenticator::fetch_keys_with(KeyFetcher& fetcher, std::size_t provider) {
    state_->fetch_keys_with(fetcher, provider);
}

Task<Result<Identity>> Authenticator::authenticate(Credentials credentials) {
    const Executor here = co_await this_executor();
    if (here == state_->executor()) co_return co_await state_->authenticate(std::move(credentials), true);
    auto at_home = [this, &credentials] { return state_->authenticate(std::move(credentials), true); };
    co_return co_await on(state_->executor(), at_home);
}

Task<Result<Identity>> Authenticator::check_again(Credentials credentials, Identity before) {
    if (before.user && !before.proof.password.empty()) {
        before.user = user_now(before.user->name, before.proof);
        if (!before.user) co_return unauthenticated("the user was removed, or its password has changed");
        co_return before;
    }
    co_return co_await on(state_->executor(), [&] { return state_->authenticate(std::move(credentials), false); });
}

Task<ScramSalt> Authenticator::scram_salt(std::string name, ScramHash hash) {
    co_return co_await on(state_->executor(), [&] { return state_->scram_salt(std::move(name), hash); });
}

Task<Result<ScramLogin>> Authenticator::check_scram(std::string name, ScramProof proof, std::string peer) {
    co_return co_await on(state_->executor(),
                          [&] { return state_->check_scram(std::move(name), std::move(proof), std::move(peer)); });
}

Task<std::vector<std::shared_ptr<const User>>> Authenticator::users() {
    co_return co_await on(state_->executor(), [this] { return state_->users(); });
}

Task<bool> Authenticator::is_reserved(std::string id_resource) {
    co_return co_await on(state_->executor(), [&] { return state_->is_reserved(std::move(id_resource)); });
}

std::shared_ptr<const User> Authenticator::user_now(const std::string& name, const Proof& proof) const {
    return state_->user_now(name, proof);
}

std::uint64_t Authenticator::version() const { return state_->version(); }

Task<void> Authenticator::close() { return state_->close(); }

void Authenticator::describe_metrics() {
    [[maybe_unused]] const AuthenticatorMetrics metrics;
    PasswordChecker::hashes_counter();
}

}  // namespace millrace::auth
