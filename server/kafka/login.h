// SPDX-License-Identifier: Apache-2.0
//
// Finds out who uses a connection, from SASL or a client certificate, and checks that again from time to time.
// Thread rule: the session's loop. Lifetime: the connection outlives it; its calls have ended before destruction.
#pragma once

#include <array>
#include <chrono>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/kafka/shared.h"

namespace millrace::kafka::port {

// A value; any thread.
struct Caller {
    bool may(Permission permission, std::string_view resource) const {
        return !identity || identity->may(permission, resource);
    }
    std::string_view name() const { return identity ? identity->name() : ""; }

    std::string scope;  // of all its topics and groups
    auth::Credentials credentials;
    std::optional<auth::Identity> identity{};  // empty if security is off
};

struct SaslToken {
    std::string authorization;  // as in an HTTP header
    std::string scope{};        // empty: the port's own
};

inline constexpr std::array<std::string_view, 2> kMechanisms{"PLAIN", "OAUTHBEARER"};
// kUnauthenticated names the fault, and never shows the token. REQUIRES: one of kMechanisms. Pure.
Result<SaslToken> parse_sasl_token(std::string_view mechanism, std::string_view token);

class Login {
public:
    static constexpr std::chrono::seconds kStrangerLife{20};

    Login(Loop& loop, transport::Connection& connection);
    Login(const Login&) = delete;
    Login& operator=(const Login&) = delete;
    ~Login();

    // Returns the caller of a request that needs a login. A client certificate logs in here.
    // Errors: those of Authenticator::authenticate().
    Task<Result<std::shared_ptr<const Caller>>> caller();

    // After a handshake of version 0, the token comes in a frame without a header.
    Code begin_sasl(const std::string& mechanism, Version version);
    bool awaits_token() const { return !mechanism_.empty(); }
    bool awaits_bare_token() const { return awaits_token() && is_bare_; }
    // Errors: as caller(). REQUIRES: awaits_token().
    Task<Result<void>> finish_sasl(Bytes token);
    // The time by which the client must log in again; 0 means never.
    std::chrono::milliseconds lifetime() const;

    // Completes with an error when the connection must end, and without one after stop().
    Task<Result<void>> watch();
    void stop();

private:
    Task<Result<void>> log_in(Caller next);
    void accept(Caller next);
    Error refused(Error error) const;

    Loop& loop_;
    const Options& options_ = loop_.shared.options;
    Clock& clock_ = loop_.runtime.clock;
    transport::Connection& connection_;
    std::shared_ptr<const Caller> caller_;  // null before the login
    std::optional<std::list<transport::Connection*>::iterator> among_strangers_;
    std::string mechanism_;  // set between a handshake and its token
    bool is_bare_ = false;
    MonotonicTime check_at_ = clock_.now() + kStrangerLife;
    bool is_stopped_ = false;
    Signal changed_;
};

}  // namespace millrace::kafka::port
