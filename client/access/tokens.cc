// SPDX-License-Identifier: Apache-2.0
#include "client/access/tokens.h"

#include <algorithm>
#include <charconv>

#include "client/access/loopback.h"
#include "client/control/call_into.h"
#include "client/segment/retry.h"
#include "common/base/base64.h"
#include "common/base/error_reasons.h"
#include "proto/controller/controller.pb.h"

namespace millrace::client {

namespace {

constexpr std::chrono::milliseconds kTokenUseMin{400};
constexpr std::chrono::milliseconds kRenewAgainAfter{200};
constexpr std::chrono::seconds kLastTryWithin{30};
constexpr std::int32_t kTokenExpired = 1;

// The other claims of a delegation token cannot contain a name in quotes, so a search suffices.
std::optional<std::int64_t> number_claim(std::string_view claims, std::string_view quoted_name) {
    for (std::size_t at = claims.find(quoted_name); at != claims.npos; at = claims.find(quoted_name, at + 1)) {
        const std::size_t digits = claims.find_first_not_of(" :", at + quoted_name.size());
        if (digits == claims.npos) break;
        std::int64_t number = 0;
        const auto parsed = std::from_chars(claims.data() + digits, claims.data() + claims.size(), number);
        if (parsed.ec == std::errc{} && number >= 0) return number;
    }
    return std::nullopt;
}

}  // namespace

std::optional<std::chrono::seconds> life_of_token(std::string_view token) {
    const std::size_t first = token.find('.');
    const std::size_t last = token.rfind('.');
    if (first == last) return std::nullopt;
    const auto claims = from_base64(token.substr(first + 1, last - first - 1), Base64::kUrl);
    if (!claims) return std::nullopt;
    const auto issued = number_claim(*claims, "\"iat\"");
    const auto expires = number_claim(*claims, "\"exp\"");
    if (!issued || !expires) return std::nullopt;
    constexpr std::int64_t kYearSeconds = 365 * 86'400;
    return std::chrono::seconds{std::clamp<std::int64_t>(*expires - *issued, 0, kYearSeconds)};
}

bool put_token(wire::Message& message, const Token& token) {
    std::string* const place = wire::token_in(message);
    if (place != nullptr) *place = token.text;
    return place != nullptr;
}

bool Tokens::may_show(const Token& token, const Endpoint& store) const {
    return policy_.may_travel || token.text.empty() || names_this_machine(store.host);
}

TokenPtr Tokens::at_hand(const Need& need) {
    if (!policy_.expected) return none_;
    const Key key{need.stream, need.permission};
    const auto found = cached_.find(key);
    if (found == cached_.end()) return nullptr;
    const TokenPtr token = found->second.token;
    const MonotonicTime now = runtime_.clock.now();
    if (!token || now >= token->expires_at || !may_show(*token, need.store)) return nullptr;
    if (now >= found->second.fetch_at && !gate_.closed()) fetch(key);
    return token;
}

Task<Result<TokenPtr>> Tokens::get(Need need, std::function<bool()> stopping) {
    if (TokenPtr token = at_hand(need)) co_return token;
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const auto fetching = fetch({need.stream, need.permission});
    while (!fetching->answer) {
        if (stopping()) co_return closing_error();
        co_await fetching->changed.wait();
    }
    const Result<TokenPtr>& answer = *fetching->answer;
    if (!answer || may_show(**answer, need.store)) co_return answer;
    co_return Error{ErrorCode::kUnauthenticated, "the client sends no token without TLS to segment store " +
                                                     need.store.to_string() +
                                                     "; turn TLS on, or allow credentials in plain text"}
        .because(ErrorReason::kUnsafePeer);
}

void Tokens::interrupt() {
    for (const auto& [key, fetching] : fetches_) fetching->changed.notify_all();
}

Error Tokens::refused(const Need& need, const TokenPtr& token, const wire::AuthTokenCheckFailed& refusal) {
    policy_.expected = true;
    const bool expired = refusal.error_code == kTokenExpired;
    // The store may have a new key, or security may have been turned on. So a token from the cache gets a successor.
    const bool is_final = !expired && runtime_.clock.now() < token->last_try_until;
    Cached& cached = cached_[{need.stream, need.permission}];
    if (!cached.token || cached.token == token) cached = {.token = nullptr, .refused = !expired};

    const std::string reason = refusal.server_stack_trace.substr(0, refusal.server_stack_trace.find('\n'));
    std::string detail = "segment store " + need.store.to_string() + " refused the token for " +
                         need.stream.to_string() + (reason.empty() ? "" : ": " + reason);
    if (expired) detail += "; if new tokens count as expired, compare the clocks of the servers";
    if (is_final) detail += "; check that all servers have the same security settings and token key";
    return {is_final ? ErrorCode::kUnauthenticated : ErrorCode::kUnavailable, std::move(detail)};
}

std::shared_ptr<Tokens::Fetch> Tokens::fetch(const Key& key) {
    if (const auto found = fetches_.find(key); found != fetches_.end()) return found->second;
    auto fetching = fetches_[key] = std::make_shared<Fetch>();
    gate_.spawn(runtime_.executor, [this, key, fetching]() -> Task<void> {
        auto answer = co_await ask(key);
        fetching->answer.emplace(keep(key, std::move(answer)));
        fetches_.erase(key);
        fetching->changed.notify_all();
    });
    return fetching;
}

Task<Result<std::string>> Tokens::ask(Key key) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    const Permits::Permit turn = co_await asking_.take();
    api::StreamInfo request;
    request.set_scope(key.first.scope);
    request.set_stream(key.first.stream);
    request.set_accessoperation(key.second == Permission::kRead ? api::StreamInfo::READ : api::StreamInfo::WRITE);
    api::DelegationToken reply;
    const auto called =
        co_await call_into(controller_, proto::kGetDelegationTokenMethod, controller_.briefly(), request, reply);
    // The question changes nothing, so its fate must not become that of the caller's request.
    if (!called) co_return Error{called.error()}.not_applied();
    co_return reply.delegationtoken();
}

Result<TokenPtr> Tokens::keep(const Key& key, Result<std::string> answer) {
    const MonotonicTime now = runtime_.clock.now();
    if (!answer) {
        // The old token serves while the controller is away, but not after the controller has refused its user.
        if (!is_worth_retry(answer.error())) cached_.erase(key);
        if (const auto found = cached_.find(key); found != cached_.end())
            found->second.fetch_at = now + kRenewAgainAfter;
        return std::move(answer).error();
    }
    if (cached_.size() >= sweep_at_) {
        std::erase_if(cached_, [&](const auto& entry) {
            const TokenPtr& old = entry.second.token;
            return old && (old->text.empty() || old->expires_at <= now);
        });
        sweep_at_ = std::max<std::size_t>(65'536, 2 * cached_.size());
    }
    const auto token = std::make_shared<Token>();
    token->text = std::move(*answer);
    if (const auto life = life_of_token(token->text)) {
        // "iat" is rounded down, so up to a second of the life has passed already.
        const auto usable = std::max<std::chrono::nanoseconds>(*life - std::chrono::seconds{1}, kTokenUseMin);
        token->renew_at = now + usable / 2;
        token->expires_at = now + usable;
    }
    Cached& cached = cached_[key];
    if (cached.refused) token->last_try_until = now + kLastTryWithin;
    cached = {.token = token, .fetch_at = token->renew_at};
    return cached.token;
}

}  // namespace millrace::client
