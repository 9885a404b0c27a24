// SPDX-License-Identifier: Apache-2.0
#include "server/events/sessions.h"

#include "common/runtime/with_network.h"

namespace millrace::server::events {
namespace {

constexpr std::chrono::seconds kSessionIdleMax{60};
constexpr std::chrono::seconds kSessionSweepEvery{20};
// Idle connections count against a scope's limit, and other clients of the scope may need them.
constexpr std::chrono::seconds kCountedIdleMax{1};
// A token for a store ends with the login that has fetched it.
constexpr std::chrono::seconds kLoginLifeMin{2};
// Above this number, a new session replaces an unused one.
constexpr std::size_t kSessionsKept = 256;

class SessionChannel final : public rpc::Channel {
public:
    SessionChannel(rest::LocalCalls& calls, const Session& session, Clock& clock)
        : calls_{calls}, session_{session}, clock_{clock} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline, rpc::Metadata metadata) override {
        while (true) {
            const std::shared_ptr<Login> login = best_login();
            const auth::Credentials& shown = login->credentials;
            metadata["authorization"] = shown.authorization;
            rpc::Request request{method, body, metadata, shown.peer, shown.certificate_name, shown.certificate_is_own};
            Result<std::string> reply = co_await calls_.call(std::move(request));
            // One request's outdated credentials must not fail the others.
            if (reply || !reply.error().is(ErrorCode::kUnauthenticated)) co_return reply;
            login->refused = true;
            if (best_login()->refused) co_return reply;
        }
    }
    Task<void> close() override { co_return; }

private:
    std::shared_ptr<Login> best_login() const {
        std::shared_ptr<Login> best;
        for (const std::shared_ptr<Login>& login : session_.logins) {
            if (login->refused) continue;
            if (!login->expires || *login->expires > clock_.wall_now() + kLoginLifeMin) return login;
            if (!best || login->expires > best->expires) best = login;
        }
        return best ? best : session_.last_login;
    }

    rest::LocalCalls& calls_;
    const Session& session_;
    Clock& clock_;
};

}  // namespace

// The home names no thread, so a writer sends only after the whole batch is staged.
Session::Session(Runtime runtime, rest::LocalCalls& calls, const SessionOptions& options)
    : network{runtime.network, options.inside, nullptr},
      client{with_network(runtime, &network), client::Home{runtime.executor, {}},
             std::make_unique<SessionChannel>(calls, *this, runtime.clock), Endpoint{"local", 0}, options.timeouts} {
    // Tokens go only to the cluster's own nodes.
    client.tokens.set_policy({.expected = options.needs_tokens, .may_travel = true});
}

Lease::Lease(Session& session_in, Gate::Pass pass, Login login) : session{session_in}, pass_{std::move(pass)} {
    session.last_login = std::make_shared<Login>(std::move(login));
    login_ = session.logins.insert(session.logins.begin(), session.last_login);
}

Lease::~Lease() {
    if (!login_) return;
    session.logins.erase(*login_);
    session.used_at = session.client.runtime.clock.now();
}

Result<Lease> Sessions::lease(const auth::Credentials& credentials, const std::optional<auth::Identity>& caller,
                              const std::string& scope, std::optional<std::uint64_t> connections_max) {
    if (gate_.closed()) return Error{ErrorCode::kClosed, "the server stops"};
    // With the whole line, a user whose rules or password have changed gets nothing that was fetched before.
    const All::key_type key{scope, caller && caller->user ? caller->user->to_line() : ""};
    auto found = sessions_.find(key);
    if (found == sessions_.end()) {
        make_room(scope, connections_max);
        found = sessions_.emplace(key, std::make_unique<Session>(runtime_, calls_, options_)).first;
    }
    Session& session = *found->second;
    if (!std::exchange(session.counts_connections, connections_max.has_value()) && connections_max)
        changed_.notify_all();
    if (!std::exchange(sweeping_, true)) gate_.spawn(runtime_.executor, [this] { return sweep(); });
    MR_TRY(Gate::Pass pass, session.users.enter());
    return Lease{session, std::move(pass), {credentials, caller ? caller->expires : std::nullopt}};
}

void Sessions::make_room(const std::string& scope, std::optional<std::uint64_t> connections_max) {
    const auto retire_one_of = [this](All::iterator begin, All::iterator end) {
        const auto rank = [](const auto& one) { return std::pair{one.second->users.inside(), one.second->used_at}; };
        const auto oldest = std::ranges::min_element(begin, end, {}, rank);
        if (oldest != end && oldest->second->users.inside() == 0) retire(oldest);
    };
    if (connections_max) {
        // A session has two connections to a store, so idle ones take at most a quarter of the limit.
        const auto begin = sessions_.lower_bound({scope, ""});
        const auto end = sessions_.lower_bound({scope + '\0', ""});
        if (static_cast<std::uint64_t>(std::distance(begin, end)) >= *connections_max / 8) retire_one_of(begin, end);
    }
    if (sessions_.size() >= kSessionsKept) retire_one_of(sessions_.begin(), sessions_.end());
}

Task<void> Sessions::sweep() {
    Clock& clock = runtime_.clock;
    for (MonotonicTime full_at = clock.now() + kSessionSweepEvery; !sessions_.empty();) {
        const bool hurries =
            std::ranges::any_of(sessions_, [](const auto& one) { return one.second->counts_connections; });
        co_await changed_.wait_until(clock, hurries ? std::min(full_at, clock.now() + kCountedIdleMax) : full_at);
        const MonotonicTime now = clock.now();
        const bool is_full = now >= full_at;
        if (is_full) full_at = now + kSessionSweepEvery;
        for (auto entry = sessions_.begin(); entry != sessions_.end();) {
            Session& session = *entry->second;
            if (is_full) {
                session.decoders.clear();
                session.appender.drop_writers_unused_since(now - kSessionIdleMax);
            }
            const MonotonicTime old = now - (session.counts_connections ? kCountedIdleMax : kSessionIdleMax);
            entry = session.users.inside() == 0 && session.used_at < old ? retire(entry) : std::next(entry);
        }
    }
    sweeping_ = false;
}

Sessions::All::iterator Sessions::retire(All::iterator entry) {
    gate_.spawn(runtime_.executor, [session = std::move(entry->second)]() -> Task<void> {
        co_await session->client.pool.close();
        co_await session->client.appends.close();
        co_await session->users.close();
        co_await session->tails.close();
        session->appender.close();
        co_await session->client.close();
    });
    return sessions_.erase(entry);
}

Task<void> Sessions::close() {
    while (!sessions_.empty()) retire(sessions_.begin());
    gate_.shut();
    changed_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::server::events
