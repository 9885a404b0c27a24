// SPDX-License-Identifier: Apache-2.0
#include "common/auth/auth_service.h"

#include <utility>

#include "common/base/lines.h"
#include "common/telemetry/log.h"

namespace millrace::auth {
namespace {

// A failed copy or a full disk leaves an empty file, which would lock everybody out.
Result<void> refuse_emptied(std::string_view text) {
    if (text.find_first_not_of(" \t\r\n") != std::string_view::npos) return ok();
    return Error{ErrorCode::kInvalidArgument, "the file is empty. To remove all users, leave a comment in it"};
}

}  // namespace

AuthService::AuthService(const Runtime& runtime, const AuthOptions& options)
    : tokens_{runtime.clock, options.token_life}, authenticator_{runtime, tokens_, options.authenticator} {
    watchers_.emplace_back(runtime, "token key file", options.token_key_file, kMaxKeyFileBytes,
                           [this](std::string_view text) { return load_token_keys(text); });
    if (!options.users_key_file.empty()) {
        watchers_.emplace_back(runtime, "key of the stored users", options.users_key_file, kMaxKeyFileBytes,
                               std::bind_front(&AuthService::load_users_keys, this), /*may_be_missing=*/true);
    }
    if (!options.users_file.empty()) {
        watchers_.emplace_back(runtime, "users file", options.users_file, kMaxUsersFileBytes,
                               [this, path = options.users_file, on_users = options.on_users,
                                is_first = true](std::string_view text) mutable -> Result<void> {
                                   if (!is_first) MR_TRY_VOID(refuse_emptied(text));
                                   MR_TRY(Users users, Users::parse(text));
                                   for (const std::string& warning : users.warnings())
                                       MR_LOG_WARN("users file has a needless entry", {"path", path},
                                                   {"reason", warning});
                                   is_first = false;
                                   if (on_users) on_users(users);
                                   directory_.set_file(std::move(users));
                                   return ok();
                               });
    }
    for (std::size_t provider = 0; provider < options.jwt_keys.size(); ++provider) {
        if (options.jwt_keys[provider].file.empty()) continue;
        watchers_.emplace_back(runtime, "JWT keys file", options.jwt_keys[provider].file, kMaxKeyFileBytes,
                               [this, provider](std::string_view text) -> Result<void> {
                                   MR_TRY(BearerKeys keys, BearerKeys::parse(text));
                                   authenticator_.set_bearer_keys(std::move(keys), provider);
                                   return ok();
                               });
    }
}

Result<void> AuthService::load_token_keys(std::string_view text) {
    MR_TRY_VOID(tokens_.load_keys(text));
    derived_key_ = derived_users_key(text);
    return load_users_keys(std::string{users_key_});
}

// The derived keys come last, so they seal only as long as there is no file.
Result<void> AuthService::load_users_keys(std::string_view text) {
    const bool has_key = ContentLines{text}.next();
    if (!has_key && has_users_key()) return Error{ErrorCode::kInvalidArgument, "the file is missing or has no key"};
    MR_TRY(SealKeys keys, SealKeys::parse(std::string{text} + "\n" + derived_key_));
    users_key_ = has_key ? text : "";
    directory_.set_keys(std::move(keys));
    return ok();
}

Task<Result<std::unique_ptr<AuthService>>> AuthService::start(Runtime runtime, AuthOptions options) {
    std::unique_ptr<AuthService> service{new AuthService{runtime, options}};
    for (FileWatcher& watcher : service->watchers_) {
        auto started = co_await watcher.start();
        if (started) continue;
        co_await service->close();
        co_return std::move(started).error();
    }
    for (std::size_t provider = 0; provider < options.jwt_keys.size(); ++provider) {
        std::optional<KeySource>& source = options.jwt_keys[provider].source;
        if (!source) continue;
        Authenticator& authenticator = service->authenticator_;
        KeyFetcher& fetcher = service->fetchers_.emplace_back(
            runtime, std::move(*source),
            [&authenticator, provider](BearerKeys keys) { authenticator.set_bearer_keys(std::move(keys), provider); });
        authenticator.fetch_keys_with(fetcher, provider);
        fetcher.start();
    }
    co_return service;
}

Task<void> AuthService::close() {
    for (KeyFetcher& fetcher : fetchers_) co_await fetcher.close();
    co_await authenticator_.close();
    for (FileWatcher& watcher : watchers_) co_await watcher.close();
}

std::string AuthService::trouble() const {
    std::string all;
    for (const KeyFetcher& fetcher : fetchers_)
        if (!fetcher.trouble().empty()) all += (all.empty() ? "" : "; ") + fetcher.trouble();
    for (const FileWatcher& watcher : watchers_)
        if (!watcher.trouble().empty()) all += (all.empty() ? "" : "; ") + watcher.trouble();
    return all;
}

}  // namespace millrace::auth
