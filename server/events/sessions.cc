// SPDX-License-Identifier: Apache-2.0
#include "server/events/sessions.h"

#include "common/runtime/with_network.h"

namespace millrace::server::events {
namespace {

constexpr std::chrono::seconds kSessionIdleMax{60};
constexpr std::chrono::seconds kSessionSweepEvery{20};
// Above this number, a new session replaces an unused one.
constexpr std::size_t kSessionsKept = 256;

class SessionChannel final : public rpc::Channel {
public:
    SessionChannel(rest::LocalCalls& calls, const auth::Credentials& credentials)
        : calls_{calls}, credentials_{credentials} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline, rpc::Metadata metadata) override {
        metadata["authorization"] = credentials_.authorization;
        return calls_.call({std::move(method), std::move(body), std::move(metadata), credentials_.peer,
                            credentials_.certificate_name});
    }
    Task<void> close() override { co_return; }

private:
    rest::LocalCalls& calls_;
    const auth::Credentials& credentials_;
};

}  // namespace

// The home names no thread, so a writer sends only after the whole batch is staged.
Session::Session(Runtime runtime, rest::LocalCalls& calls, const SessionOptions& options,
                 auth::Credentials credentials_in)
    : credentials{std::move(credentials_in)},
      network{runtime.network, options.inside, nullptr},
      client{with_network(runtime, &network), client::Home{runtime.executor, {}},
             std::make_unique<SessionChannel>(calls, credentials), Endpoint{"local", 0}, options.timeouts} {
    // Tokens go only to the cluster's own nodes.
    client.tokens.set_policy({.expected = options.needs_tokens, .may_travel = true});
}

Result<Lease> Sessions::lease(const auth::Credentials& credentials, const std::string& scope) {
    if (gate_.closed()) return Error{ErrorCode::kClosed, "the server stops"};
    All::key_type key{credentials.authorization, credentials.certificate_name, scope};
    if (!options_.needs_tokens) key = {"", "", scope};
    auto found = sessions_.find(key);
    if (found == sessions_.end()) {
        if (sessions_.size() >= kSessionsKept) {
            const auto rank = [](const auto& one) {
                return std::pair{one.second->users.inside(), one.second->used_at};
            };
            const auto oldest = std::ranges::min_element(sessions_, {}, rank);
            if (oldest->second->users.inside() == 0) retire(oldest);
        }
        found = sessions_.emplace(key, std::make_unique<Session>(runtime_, calls_, options_, credentials)).first;
    }
    if (!std::exchange(sweeping_, true)) gate_.spawn(runtime_.executor, [this] { return sweep(); });
    Session& session = *found->second;
    session.credentials.peer = credentials.peer;
    session.used_at = runtime_.clock.now();
    MR_TRY(Gate::Pass pass, session.users.enter());
    return Lease{session, std::move(pass)};
}

Task<void> Sessions::sweep() {
    while (!sessions_.empty()) {
        co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kSessionSweepEvery);
        const MonotonicTime old = runtime_.clock.now() - kSessionIdleMax;
        for (auto entry = sessions_.begin(); entry != sessions_.end();) {
            Session& session = *entry->second;
            session.decoder = nullptr;
            session.appender.drop_writers_unused_since(old);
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
    closing_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::server::events
