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
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/kafka/port_state.h"
#include "server/topics/caller.h"

namespace millrace::kafka::port {

struct SaslToken {
    std::string authorization;  // as in an HTTP header
    std::string scope{};        // empty: the port's own
};

inline constexpr std::array<std::string_view, 2> kMechanisms{"PLAIN", "OAUTHBEARER"};
// With these the server proves that it knows the user, so they need security.
inline constexpr std::array<std::string_view, 2> kScramMechanisms{"SCRAM-SHA-256", "SCRAM-SHA-512"};
// kUnauthenticated names the fault, and never shows the token. REQUIRES: one of kMechanisms. Pure.
Result<SaslToken> parse_sasl_token(std::string_view mechanism, std::string_view token);

class Login {
public:
    static constexpr std::chrono::seconds kStrangerLife{20};
    // The longest lock of a queue.
    static constexpr std::chrono::hours kExpiredLife{1};
    // For a change of the users or the keys. With the time to notice a changed file, this stays below two seconds.
    static constexpr std::chrono::milliseconds kLookEvery{750};

    Login(PortLoop& home, transport::Connection& connection);
    Login(const Login&) = delete;
    Login& operator=(const Login&) = delete;
    ~Login();

    // Returns the caller of a request that needs a login. A client certificate logs in here.
    // Errors: those of Authenticator::authenticate(); kClosed once the token has expired.
    Task<Result<std::shared_ptr<const Caller>>> caller();

    std::vector<std::string> mechanisms() const;
    // After a handshake of version 0, the token comes in a frame without a header.
    Code begin_sasl(const std::string& mechanism, Version version);
    bool awaits_token() const { return !mechanism_.empty(); }
    bool awaits_bare_token() const { return awaits_token() && is_bare_; }
    // Returns the answer for the client. SCRAM awaits a second token after its first.
    // Errors: as caller(). REQUIRES: awaits_token().
    Task<Result<std::string>> take_token(Bytes token);
    // The time by which the client must log in again; 0 means never.
    std::chrono::milliseconds lifetime() const;

    // Tells the audit log, but not at each request. REQUIRES: a login.
    void note_opened(const Topic& topic, Permission permission);

    // Completes when the connection must end, or after stop(). An error blames the client.
    Task<Result<void>> watch();
    void stop();

private:
    Task<Result<void>> log_in(Caller next);
    Task<Result<std::string>> take_scram_token(std::string mechanism, Bytes token);
    // `version` is the authenticator's, from before it checked the caller.
    Result<void> admit(Caller next, std::uint64_t version);
    void accept(Caller next, std::uint64_t version);
    bool has_expired() const;
    void become_stranger();
    Error refused(Error error) const;

    PortLoop& home_;
    Loop& loop_ = home_.loop;
    const Options& options_ = loop_.shared.options;
    Clock& clock_ = loop_.runtime.clock;
    transport::Connection& connection_;
    std::shared_ptr<const Caller> caller_;  // null before the login
    // Set before the login, and once the token has expired.
    std::optional<std::list<transport::Connection*>::iterator> among_strangers_;
    std::string mechanism_;  // set between a handshake and its token
    std::optional<auth::ScramDialogue> scram_;
    std::uint64_t checked_version_ = 0;
    bool is_bare_ = false;
    MonotonicTime check_at_ = clock_.now() + kStrangerLife;
    bool is_stopped_ = false;
    Signal changed_;
    std::set<std::pair<std::uint64_t, Permission>> opened_;  // by topic id
    MonotonicTime forget_opened_at_{};
};

}  // namespace millrace::kafka::port
