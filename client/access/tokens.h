// SPDX-License-Identifier: Apache-2.0
//
// The delegation tokens that a client shows to segment stores: one for each stream and permission. A token's first use
// in the second half of its life fetches the next one in the background, so a busy client never waits for a token.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "client/control/controller_client.h"
#include "common/model/permission.h"
#include "common/runtime/permits.h"
#include "common/wire/messages.h"

namespace millrace::client {

struct Token {
    std::string text;  // empty if the server has no security
    MonotonicTime renew_at = MonotonicTime::max();
    MonotonicTime expires_at = MonotonicTime::max();
    // A store refused this token's predecessor. If it refuses this one too before that time, the refusal is final.
    MonotonicTime last_try_until = MonotonicTime::min();
};
using TokenPtr = std::shared_ptr<const Token>;

// "exp" minus "iat" of a JWT, so that the client's wall clock does not matter. Empty if it lacks one of them.
std::optional<std::chrono::seconds> life_of_token(std::string_view token);
// Returns false if the message has no field for a token.
bool put_token(wire::Message& message, const Token& token);

struct TokenPolicy {
    // Whether the client has credentials. Without them, it asks for tokens only after a store has demanded one.
    bool expected = false;
    // Whether tokens may go to other machines: the connections use TLS, or the application allows plain text.
    bool may_travel = true;
};

class Tokens {
public:
    // A token for one permission on one stream, to be shown to one store.
    struct Need {
        const StreamName& stream;
        Permission permission;
        const Endpoint& store;
    };

    Tokens(Runtime runtime, ControllerClient& controller) : runtime_{runtime}, controller_{controller} {}

    void set_policy(TokenPolicy policy) { policy_ = policy; }

    // Returns the current token without waiting, or null if the caller must call get().
    TokenPtr at_hand(const Need& need);
    // Makes one brief attempt; is_worth_retry() says whether the caller should try again. Returns kClosed once
    // `stopping` returns true. The objects that `need` refers to outlive the call.
    Task<Result<TokenPtr>> get(Need need, std::function<bool()> stopping);
    // Makes every waiting get() recheck its `stopping`.
    void interrupt();

    // Forgets a token that a store has refused. The error is transient if a new token may help.
    Error refused(const Need& need, const TokenPtr& token, const wire::AuthTokenCheckFailed& refusal);

    // REQUIRES: the controller client is closed, which ends all fetches.
    Task<void> close() { return gate_.close(); }

private:
    using Key = std::pair<StreamName, Permission>;
    struct Cached {
        TokenPtr token;
        MonotonicTime fetch_at = MonotonicTime::min();  // moves on after a failed renewal
        bool refused = false;                           // a store has refused the last token
    };
    struct Fetch {
        std::optional<Result<TokenPtr>> answer;
        Signal changed;
    };

    bool may_show(const Token& token, const Endpoint& store) const;
    // Returns the fetch in progress for this key, or starts a new one.
    std::shared_ptr<Fetch> fetch(const Key& key);
    Task<Result<std::string>> ask(Key key);
    Result<TokenPtr> keep(const Key& key, Result<std::string> answer);

    Runtime runtime_;
    ControllerClient& controller_;
    TokenPolicy policy_;
    const TokenPtr none_ = std::make_shared<Token>();
    std::map<Key, Cached> cached_;
    std::size_t sweep_at_ = 0;  // the size of cached_ at which expired tokens are dropped
    std::map<Key, std::shared_ptr<Fetch>> fetches_;
    Permits asking_{64};  // a client of 10,000 streams must not flood the controller
    Gate gate_;
};

}  // namespace millrace::client
