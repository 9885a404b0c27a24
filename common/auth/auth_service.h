// SPDX-License-Identifier: Apache-2.0
//
// A server's token authority and authenticator, kept up to date with their files.
// Thread rule: the runtime's executor; tokens() and authenticator() have their own rules.
// Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/auth/authenticator.h"
#include "common/auth/directory.h"
#include "common/auth/file_watcher.h"
#include "common/auth/key_fetcher.h"

namespace millrace::auth {

// Where an identity provider's keys come from. With neither, the server accepts none of its tokens.
struct ProviderKeys {
    std::string file;
    std::optional<KeySource> source{};
};

struct AuthOptions {
    std::string users_file;  // empty for a server that only verifies tokens
    std::string token_key_file;
    std::string users_key_file{};        // may be empty, or name no file; the keys then follow from the token keys
    std::vector<ProviderKeys> jwt_keys;  // by the provider's number in `authenticator`
    std::chrono::seconds token_life = kDefaultTokenLife;
    AuthenticatorOptions authenticator;
    std::function<void(const Users&)> on_users{};  // sees each version of the users file that comes into force
};

class AuthService {
public:
    // Reads all files. An error names the file and the line, and leaves nothing to close.
    static Task<Result<std::unique_ptr<AuthService>>> start(Runtime runtime, AuthOptions options);
    Task<void> close();

    const TokenAuthority& tokens() const { return tokens_; }
    Authenticator& authenticator() { return authenticator_; }
    Directory& directory() { return directory_; }
    bool has_users_key() const { return !users_key_.empty(); }

    // Says which files or fetched keys are not in force, and why; for /health. Empty if all are.
    std::string trouble() const;

private:
    AuthService(const Runtime& runtime, const AuthOptions& options);

    Result<void> load_token_keys(std::string_view text);
    Result<void> load_users_keys(std::string_view text);

    TokenAuthority tokens_;
    Authenticator authenticator_;
    Directory directory_{[this](Users users) { authenticator_.set_users(std::move(users)); }};
    std::string users_key_;    // the text of its file
    std::string derived_key_;  // see derived_users_key()
    std::list<FileWatcher> watchers_;
    std::list<KeyFetcher> fetchers_;
};

}  // namespace millrace::auth
