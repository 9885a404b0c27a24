// SPDX-License-Identifier: Apache-2.0
#include "common/auth/authenticator.h"

#include <algorithm>

#include "common/auth/attempts.h"
#include "common/auth/crypto.h"
#include "common/auth/key_fetcher.h"
#include "common/auth/password_checker.h"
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
    MethodMetrics bearer{"bearer"};
    MethodMetrics certificate{"certificate"};
    MethodMetrics node{"node"};
};

Error throttled_error() {
    return {ErrorCode::kUnavailable,
            "too many attempts to authenticate from this address have failed; try again later"};
}

// REQUIRES: the caller has proved the user's name with `method`.
Result<Identity> logged_in(std::shared_ptr<const User> user, LoginMethod method, std::optional<WallTime> expires = {}) {
    if (user->may_log_in_with(method)) return Identity{false, std::move(user), expires};
    return unauthenticated("user '" + user->name + "' may not log in with the method '" +
                           std::string{login_method_name(method)} +
                           "'. The operator chooses the methods with 'millrace user login'");
}

// `user` goes into the log, so it must be a name that the users file or a verified signature vouches for.
Result<Identity> recorded(const MethodMetrics& method, std::string_view user, const Credentials& credentials,
                          Result<Identity> result) {
    if (result) {
        method.accepted.add();
    } else if (result.error().is(ErrorCode::kUnauthenticated)) {
        method.refused.add();
        MR_LOG_WARN("authentication failed", {"method", method.name}, {"user", user}, {"peer", credentials.peer},
                    {"reason", result.error().detail()});
    } else {
        method.deferred.add();
        MR_LOG_WARN("authentication deferred", {"method", method.name}, {"peer", credentials.peer},
                    {"reason", result.error().detail()});
    }
    if (!result) {
        audit::refused({.user = std::string{user}, .peer = credentials.peer, .action = "login", .detail = method.name},
                       result.error().detail());
    }
    return result;
}

}  // namespace

class Authenticator::State {
public:
    State(const Runtime& runtime, const TokenAuthority& tokens, AuthenticatorOptions options)
        : runtime_{runtime},
          tokens_{tokens},
          options_{std::move(options)},
          passwords_{runtime, users_},
          bearer_budget_{runtime.clock, kBadBearersBurst, kBadBearerInterval} {}

    const Executor& executor() const { return runtime_.executor; }

    void set_users(Users users) {
        users_ = std::move(users);
        passwords_.forget_removed_users();
    }

    void set_bearer_keys(BearerKeys keys) {
        bearer_keys_ = std::move(keys);
        good_bearers_.clear();
        bad_bearers_.clear();
    }

    void fetch_keys_with(KeyFetcher& fetcher) {
        fetcher_ = &fetcher;
        if (!bearer_keys_) bearer_keys_.emplace();
    }

    Task<Result<Identity>> authenticate(Credentials credentials) {
        const auto pass = gate_.enter();
        if (!pass) co_return Error{ErrorCode::kUnavailable, "the server is stopping"};
        if (credentials.authorization.empty()) co_return by_certificate(credentials);
        auto header = AuthorizationHeader::parse(credentials.authorization);
        if (!header) co_return recorded(metrics_.none, "", credentials, header.error());
        if (header->scheme == AuthorizationHeader::Scheme::kNode)
            co_return recorded(metrics_.node, "", credentials, by_node_token(header->secret, credentials));
        if (header->scheme == AuthorizationHeader::Scheme::kBearer) {
            if (fetcher_ != nullptr) {
                const Result<void> fetched = co_await fetch_key_of(header->secret, credentials.peer);
                if (!fetched) co_return recorded(metrics_.bearer, "", credentials, fetched.error());
            }
            co_return by_bearer(header->secret, credentials);
        }

        const auto outcome = co_await passwords_.check(header->user, std::move(header->secret), credentials.peer);
        // An unknown name may be a password that was typed into the wrong field.
        const std::string_view shown = users_.find(header->user) ? std::string_view{header->user} : "(unknown)";
        co_return recorded(metrics_.password, shown, credentials, identity_of(outcome));
    }

    Task<void> close() {
        gate_.shut();
        co_await passwords_.close();
        co_await gate_.close();
    }

private:
    static Result<Identity> identity_of(const PasswordChecker::Outcome& outcome) {
        using enum PasswordChecker::Verdict;
        if (outcome.verdict == kRight && outcome.user) return logged_in(outcome.user, LoginMethod::kPassword);
        if (outcome.verdict == kThrottled) return throttled_error();
        if (outcome.verdict == kBusy)
            return Error{ErrorCode::kUnavailable, "the server cannot check another password now; try again later"};
        return unauthenticated("the user name or the password is wrong");
    }

    Result<Identity> by_certificate(const Credentials& credentials) const {
        if (credentials.certificate_name.empty())
            return recorded(metrics_.none, "", credentials,
                            unauthenticated("the server requires a user and password, a bearer token or a client "
                                            "certificate, and the call has none"));
        const auto user = users_.find(credentials.certificate_name);
        const auto method =
            credentials.certificate_is_own ? LoginMethod::kCertificate : LoginMethod::kForeignCertificate;
        return recorded(metrics_.certificate, credentials.certificate_name, credentials,
                        user ? logged_in(user, method)
                             : unauthenticated("the certificate's common name is not a user of this server"));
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

    // Clients give up after kUnauthenticated. So the server refuses a token for its unknown key only when it has
    // fetched the keys since it first saw the token.
    Task<Result<void>> fetch_key_of(std::string token, std::string peer) {
        std::string digest = digest_of(token);
        if (good_bearers_.find(digest) != nullptr) co_return ok();
        const std::string network = network_of(peer);
        const std::uint64_t* const earlier = awaited_keys_.find(digest);
        if (earlier == nullptr && bearer_budget_.left(network) == 0) co_return ok();  // claims_of() answers
        if (!bearer_keys_->may_lack_key_of(token)) co_return ok();
        const std::uint64_t next = fetcher_->ask();
        const std::uint64_t ticket = earlier != nullptr ? *earlier : next;
        if (earlier == nullptr) awaited_keys_.put(std::move(digest), ticket);
        const bool fetched = co_await fetcher_->fetched(ticket);
        if (fetched || !bearer_keys_->may_lack_key_of(token)) co_return ok();
        co_return Error{ErrorCode::kUnavailable,
                        "the server does not have the token's key, and is asking the provider; try again later"};
    }

    Result<Identity> by_bearer(const std::string& token, const Credentials& credentials) {
        const auto claims = claims_of(token, credentials.peer);
        if (!claims) return recorded(metrics_.bearer, "", credentials, claims.error());
        const auto user = users_.find(claims->subject);
        Result<Identity> result = user ? logged_in(user, LoginMethod::kToken, claims->expires)
                                       : unauthenticated("the token's subject ('" + options_.bearer.user_claim +
                                                         "') is not a user of this server");
        if (const auto in_time = claims->check_time(runtime_.clock.wall_now()); !in_time) result = in_time.error();
        return recorded(metrics_.bearer, claims->subject, credentials, std::move(result));
    }

    // Verifies each token only once. Bad tokens have their own table, so that they cannot push good ones out.
    Result<BearerClaims> claims_of(const std::string& token, const std::string& peer) {
        if (!bearer_keys_)
            return unauthenticated(
                "the server accepts no bearer tokens, because it has no jwt-keys-file or jwt-keys-url");
        std::string digest = digest_of(token);
        if (const BearerClaims* known = good_bearers_.find(digest)) return *known;
        if (const Error* known = bad_bearers_.find(digest)) return *known;
        const std::string network = network_of(peer);
        if (bearer_budget_.left(network) == 0) return throttled_error();
        auto claims = bearer_keys_->verify(token, options_.bearer);
        if (claims) {
            if (claims->is_id_token) {
                MR_LOG_WARN("a user logs in with an ID token; do not use the id of a login client as jwt-audience",
                            {"user", claims->subject});
            }
            good_bearers_.put(std::move(digest), *claims);
        } else {
            bad_bearers_.put(std::move(digest), claims.error());
            bearer_budget_.charge(network);
        }
        return claims;
    }

    const Runtime runtime_;
    const TokenAuthority& tokens_;
    const AuthenticatorOptions options_;
    const AuthenticatorMetrics metrics_;
    const std::string digest_key_ = secure_random_bytes(64);
    Users users_;
    PasswordChecker passwords_;
    std::optional<BearerKeys> bearer_keys_;
    Recent<std::string, BearerClaims> good_bearers_{kRememberedMax};
    Recent<std::string, Error> bad_bearers_{kRememberedMax};
    KeyFetcher* fetcher_ = nullptr;
    Recent<std::string, std::uint64_t> awaited_keys_{kRememberedMax};  // the fetch that decides on each token
    FailureBudget bearer_budget_;
    Gate gate_;
};

Authenticator::Authenticator(Runtime runtime, const TokenAuthority& tokens, AuthenticatorOptions options)
    : state_{std::make_unique<State>(runtime, tokens, std::move(options))} {}

Authenticator::~Authenticator() = default;

void Authenticator::set_users(Users users) { state_->set_users(std::move(users)); }
void Authenticator::set_bearer_keys(BearerKeys keys) { state_->set_bearer_keys(std::move(keys)); }
void Authenticator::fetch_keys_with(KeyFetcher& fetcher) { state_->fetch_keys_with(fetcher); }

Task<Result<Identity>> Authenticator::authenticate(Credentials credentials) {
    const Executor here = co_await this_executor();
    if (here == state_->executor()) co_return co_await state_->authenticate(std::move(credentials));
    auto at_home = [this, &credentials] { return state_->authenticate(std::move(credentials)); };
    co_return co_await on(state_->executor(), at_home);
}

Task<void> Authenticator::close() { return state_->close(); }

void Authenticator::describe_metrics() {
    [[maybe_unused]] const AuthenticatorMetrics metrics;
    PasswordChecker::hashes_counter();
}

}  // namespace millrace::auth
