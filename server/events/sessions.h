// SPDX-License-Identifier: Apache-2.0
//
// Clients that outlast a request, one for each user and scope. A scope has connections of its own, because a store
// stops reading from a connection whose scope is over its limits.
// Thread rule: the controller's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>

#include "common/auth/authenticator.h"
#include "server/events/appender.h"
#include "server/events/tails.h"
#include "server/frontend/job_network.h"
#include "server/frontend/local_calls.h"

namespace millrace::server::events {

struct SessionOptions {
    std::function<Endpoint(const Endpoint&)> inside;  // see JobNetwork
    bool needs_tokens = false;
    client::Timeouts timeouts;
};

// The credentials of one request.
struct Login {
    auth::Credentials credentials;
    std::optional<WallTime> expires;
    bool refused = false;
};

struct Session {
    Session(Runtime runtime, rest::LocalCalls& calls, const SessionOptions& options);

    // Those of the leases, the newest first. A user may show many tokens, and each ends at its own time.
    std::list<std::shared_ptr<Login>> logins;
    std::shared_ptr<Login> last_login;  // for calls that outlast their lease
    rest::JobNetwork network;
    client::ClientCore client;
    Appender appender{client};
    Tails tails{client};
    // Take `decoding` first. A decoder is replaced now and then, because it remembers that a schema was missing.
    std::map<schema::DecodeOptions, std::shared_ptr<schema::EventDecoder>> decoders;
    Permits decoding{1};
    Permits parsing{2};  // so that its batches do not fill the queue that all sessions share
    Gate users;
    bool counts_connections = false;  // the scope has a limit on them
    MonotonicTime used_at;
};

// Keeps a session open.
class Lease {
public:
    Lease(Session& session_in, Gate::Pass pass, Login login);
    Lease(Lease&& other) noexcept
        : session{other.session}, pass_{std::move(other.pass_)}, login_{std::exchange(other.login_, std::nullopt)} {}
    ~Lease();

    Session& session;

private:
    Gate::Pass pass_;
    std::optional<std::list<std::shared_ptr<Login>>::iterator> login_;
};

class Sessions {
public:
    Sessions(Runtime runtime, rest::LocalCalls& calls, SessionOptions options)
        : runtime_{runtime}, calls_{calls}, options_{std::move(options)} {}

    // `caller` is what the credentials prove, and is empty with security off. The session may go on after they have
    // lost their force, so a long lease must check them again. `connections_max` is the scope's limit. Errors: kClosed.
    Result<Lease> lease(const auth::Credentials& credentials, const std::optional<auth::Identity>& caller,
                        const std::string& scope, std::optional<std::uint64_t> connections_max);
    // Fails the running calls, and waits for the leases.
    Task<void> close();

private:
    using All = std::map<std::pair<std::string, std::string>, std::unique_ptr<Session>>;  // by scope and user

    void make_room(const std::string& scope, std::optional<std::uint64_t> connections_max);
    Task<void> sweep();
    All::iterator retire(All::iterator entry);

    const Runtime runtime_;
    rest::LocalCalls& calls_;
    const SessionOptions options_;
    All sessions_;
    bool sweeping_ = false;
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::server::events
