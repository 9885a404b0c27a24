// SPDX-License-Identifier: Apache-2.0
//
// The tokens that the servers of a cluster sign and verify with a shared key (docs/formats/secrets.md#tokens). A
// delegation token lets a client use the segments of some streams. A node token shows that the caller is a server. Any
// thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/auth/users.h"
#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/model/permission.h"
#include "common/model/segment_name.h"
#include "common/runtime/clock.h"

namespace millrace::auth {

inline constexpr std::size_t kMaxTokenBytes = 16 << 10;
inline constexpr std::size_t kMaxKeyFileBytes = 1 << 20;
inline constexpr std::chrono::seconds kDefaultTokenLife{600};
// How far the signer's clock may be ahead of the verifier's.
inline constexpr std::chrono::seconds kMaxClockSkew{300};

// Access to the segments "<scope>/<stream>/...", those of transactions and large events included.
struct Grant {
    std::string scope;
    // The name as it appears in segment names: "orders", "_RGgroup", "_MARKorders" or "table_kvtable".
    std::string stream;
    Permission permission = Permission::kNone;
    // This is a flag and not a special name, because names come from clients.
    bool covers_everything = false;

    // For administrators: covers every segment, and the store as a whole.
    static Grant everything(Permission permission) { return {"", "", permission, true}; }
};

// How a user has logged in. It holds no secret.
struct Proof {
    LoginMethod method = LoginMethod::kPassword;
    std::string password{};            // a digest of the stored hash that has matched; may be empty
    std::vector<std::string> roles{};  // those of a bearer token that have lent their rules
};

// What a delegation token rests on. A store compares this with its own users, so a withdrawal ends the token at once,
// while other changes of the user disturb no client, in whichever order the nodes learn of them.
struct Basis {
    struct Need {
        Permission permission = Permission::kNone;
        Spelling spelling = Spelling::kExact;
    };
    // More of them would make the token too large. It then rests on all rules.
    static constexpr std::size_t kNeedsMax = 8;

    Proof proof;
    std::map<std::string, Need> needs{};  // by resource
    std::string rules{};                  // if not empty, the user's rules must keep this digest_of_rules()
    // The stream's epoch, and its first unused segment number. A later stream of that name has no lower numbers.
    std::optional<SegmentId> next_segment{};

    bool holds_for(const Rules& current) const;
};
std::string digest_of_rules(const Rules& rules);

// The contents of a token whose signature is right. The token may have expired.
struct VerifiedToken {
    bool node = false;  // a node token; its only grant is everything(kReadUpdate)
    std::string user;   // empty in a node token
    std::vector<Grant> grants;
    WallTime issued;
    WallTime expires;
    std::optional<Basis> basis{};  // a node token has none, nor has a token of version 0.7

    // Ignores the time. Only Grant::everything() covers a name that is not "<scope>/<stream>/<segment>", such as "".
    bool may(Permission permission, std::string_view segment) const;
    // Whether the segment may belong to a later stream of the same name, so that its user needs a new token.
    bool predates(Permission permission, std::string_view segment) const;
    // Also true if the token was issued more than kMaxClockSkew after `now`. So a clock that jumps cannot give a token
    // a long life.
    bool expired(WallTime now) const { return now >= expires || now + kMaxClockSkew < issued; }
};

// Returns the text of a key file with one new random key, including the line end.
std::string generate_token_key();

class TokenAuthority {
public:
    // Refuses every token, and signs none, until load_keys() has succeeded. `clock` must outlive this object.
    explicit TokenAuthority(const Clock& clock, std::chrono::seconds life = kDefaultTokenLife);

    // Replaces the keys with those in the text of a key file: one key per line, of at least 64 characters. The first
    // key signs, and all keys verify. After an error, which names the line, the old keys stay in force.
    Result<void> load_keys(std::string_view text);

    // Signs a delegation token. It expires after the configured life, or at `not_after` if that is earlier.
    // Errors: kInvalidArgument if a scope or stream has a character outside [A-Za-z0-9._-]; kFailedPrecondition
    // without keys.
    Result<std::string> issue(std::string_view user, const std::vector<Grant>& grants,
                              std::optional<WallTime> not_after = std::nullopt,
                              const std::optional<Basis>& basis = std::nullopt) const;
    // The end of the configured life, counted from now. A caller that signs later can pass it as `not_after`.
    WallTime end_of_life() const { return clock_.wall_now() + life_; }

    // Returns a node token with at least nine minutes left; empty without keys. The call is cheap, so ask for each
    // request. The token goes into the token field of a data-port frame as it is.
    std::string node_token() const;
    // "Node <token>", for the header `authorization` of a gRPC call to another node.
    std::string node_authorization() const { return "Node " + node_token(); }

    // Verifies a delegation token or a node token. The caller must check expired() at each use.
    // Errors: kUnauthenticated; its detail never shows the token.
    Result<VerifiedToken> verify(std::string_view token) const;

    // Returns 32 bytes that look random to a stranger, and that all servers with this key agree on.
    std::string decoy_for(std::string_view name) const;

private:
    using Keys = std::vector<std::string>;
    std::shared_ptr<const Keys> keys() const;

    const Clock& clock_;
    const std::chrono::seconds life_;
    mutable Mutex mutex_;
    std::shared_ptr<const Keys> keys_ MR_GUARDED_BY(mutex_);
    mutable std::string node_token_ MR_GUARDED_BY(mutex_);
    mutable WallTime node_token_issued_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::auth
