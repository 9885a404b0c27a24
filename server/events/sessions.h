// SPDX-License-Identifier: Apache-2.0
//
// Clients that outlast a request, one for each set of credentials and scope. A scope has connections of its own,
// because a store stops reading from a connection whose scope is over its limits.
// Thread rule: the controller's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <tuple>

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

struct Session {
    Session(Runtime runtime, rest::LocalCalls& calls, const SessionOptions& options, auth::Credentials credentials_in);

    auth::Credentials credentials;
    rest::JobNetwork network;
    client::ClientCore client;
    Appender appender{client};
    Tails tails{client};
    // Take `decoding` first. The decoder is replaced now and then, because it remembers that a schema was missing.
    std::shared_ptr<schema::EventDecoder> decoder;
    Permits decoding{1};
    Gate users;
    MonotonicTime used_at;
};

// Keeps a session open.
struct Lease {
    Session& session;
    Gate::Pass pass;
};

class Sessions {
public:
    Sessions(Runtime runtime, rest::LocalCalls& calls, SessionOptions options)
        : runtime_{runtime}, calls_{calls}, options_{std::move(options)} {}

    // REQUIRES: the credentials are authenticated. Errors: kClosed.
    Result<Lease> lease(const auth::Credentials& credentials, const std::string& scope);
    // Fails the running calls, and waits for the leases.
    Task<void> close();

private:
    using All = std::map<std::tuple<std::string, std::string, std::string>, std::unique_ptr<Session>>;

    Task<void> sweep();
    All::iterator retire(All::iterator entry);

    const Runtime runtime_;
    rest::LocalCalls& calls_;
    const SessionOptions options_;
    All sessions_;
    bool sweeping_ = false;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::server::events
