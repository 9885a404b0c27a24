// SPDX-License-Identifier: Apache-2.0
//
// Finds out who is calling, from a password, a bearer token, a node token or a certificate. It limits, logs and counts
// failed attempts itself (docs/operate/users.md).
// Thread rule: the calls from authenticate() to version() run on any executor; all others on the runtime's executor.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/auth/bearer.h"
#include "common/auth/tokens.h"
#include "common/auth/users.h"
#include "common/runtime/runtime.h"

namespace millrace::auth {

class KeyFetcher;

struct Credentials {
    std::string authorization;     // the header's value: "Basic ...", "Bearer ..." or "Node ..."; may be empty
    std::string certificate_name;  // the common name of a verified client certificate; may be empty
    std::string peer;              // address and port, as gRPC ("ipv4:1.2.3.4:5") or Endpoint::to_string() writes them
    bool certificate_is_own = false;  // see tls::peer_is_own()
};

// The kind of access that a call needs to a group, a queue or a bookmark.
enum class GroupAccess : std::uint8_t {
    kLook,
    kJoin,    // also takes events, skips them, or commits
    kChange,  // resets, configures or deletes it
};

// Describes the caller of one call. Do not keep it for later calls, because the user may be removed.
struct Identity {
    bool node = false;                 // another server, which may do everything
    std::shared_ptr<const User> user;  // null for a node
    // When the bearer token expires. Pass it to TokenAuthority::issue() as `not_after`.
    std::optional<WallTime> expires;
    Proof proof{};

    std::string_view name() const { return user ? std::string_view{user->name} : "(node)"; }
    Permission permission_on(std::string_view resource, Spelling spelling = Spelling::kExact) const {
        if (node) return Permission::kReadUpdate;
        return user ? auth::permission_on(user->rules, resource, spelling) : Permission::kNone;
    }
    bool may(Permission permission, std::string_view resource, Spelling spelling = Spelling::kExact) const {
        return includes(permission_on(resource, spelling), permission);
    }
    // Explains that may() is false, with the command that grants the permission.
    std::string why_not(Permission permission, std::string_view resource) const;
    // A group is for its `owner`, and for those whose rules name it. Any reader may join a group without an owner, and
    // a caller who `changes_its_streams` may change it. Explains a refusal, and is otherwise empty.
    std::string why_not_owner(GroupAccess access, std::string_view resource, std::string_view owner,
                              bool changes_its_streams) const;
    bool administrator() const { return may(Permission::kReadUpdate, root_resource()); }
};

struct AuthenticatorOptions {
    BearerPolicy bearer;
    // If not empty, a node token counts only together with a certificate that has one of these common names. Leave it
    // empty when TLS is off.
    std::vector<std::string> node_names;
    // The identity providers from number 1 on; `bearer` is number 0. A token's issuer chooses among them.
    std::vector<BearerPolicy> more_bearers{};
};

struct ScramLogin {
    std::string last_message;  // for the client
    // Stands for the password in later calls of this authenticator, until that changes. It must stay in the process.
    std::string authorization;
    Identity identity;
};

class Authenticator {
public:
    // Knows no users and no bearer keys at first. `tokens` must outlive this object.
    Authenticator(Runtime runtime, const TokenAuthority& tokens, AuthenticatorOptions options = {});
    ~Authenticator();

    // Both take effect at once, also for calls that are waiting.
    void set_users(Users users);
    void set_bearer_keys(BearerKeys keys, std::size_t provider = 0);
    // From now on, a token with an unknown key asks `fetcher` for newer keys. It must live until close() has completed.
    void fetch_keys_with(KeyFetcher& fetcher, std::size_t provider = 0);

    // The header decides if there is one; otherwise the certificate does. A password costs a slow hash only the first
    // time. Errors, whose details are fit for the caller to read:
    // - kUnauthenticated: the credentials are missing or wrong;
    // - kUnavailable: too many attempts from this address have failed, too many checks are waiting, the token's key
    //   is being fetched, or close() has begun. The credentials were not checked.
    Task<Result<Identity>> authenticate(Credentials credentials);
    // The same for the server's own check of an open connection, which is no attempt to log in. `before` is the last
    // result, with which a changed password needs no slow hash.
    Task<Result<Identity>> check_again(Credentials credentials, Identity before);
    // A user who is unknown or has no SCRAM keys gets a salt too, so that the answer shows nothing.
    Task<ScramSalt> scram_salt(std::string name, ScramHash hash = ScramHash::kSha256);
    // Errors: as authenticate().
    Task<Result<ScramLogin>> check_scram(std::string name, ScramProof proof, std::string peer);
    // The user as it is now, or null if a login with this proof would fail now. It never waits.
    std::shared_ptr<const User> user_now(const std::string& name, const Proof& proof) const;
    // Sorted by name.
    Task<std::vector<std::shared_ptr<const User>>> users();
    // See Users::reserves().
    Task<bool> is_reserved(std::string id_resource);
    // Rises whenever the users or the bearer keys change.
    std::uint64_t version() const;

    // Fails the waiting calls, and completes when all calls have ended.
    Task<void> close();

    // Registers the metrics before the first call.
    static void describe_metrics();

private:
    class State;
    const std::unique_ptr<State> state_;
};

}  // namespace millrace::auth
