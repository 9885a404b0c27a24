// SPDX-License-Identifier: Apache-2.0
#include "common/auth/auth_service.h"

#include <utility>

#include "common/telemetry/log.h"

namespace millrace::auth {
namespace {

void name_changed_rules(const Users& users) {
    for (const auto& [name, user] : users.all()) {
        for (const Rule& rule : user->rules) {
            const std::string effect = changed_effect(rule, user->rules);
            if (effect.empty() || !log_line::enabled(log_line::Level::kInfo)) continue;
            // Each line has a site of its own, because the rate limit must drop none.
            log_line::Site site{.level = log_line::Level::kInfo, .event = "a rule covers more than in version 0.5"};
            log_line::write(site, nullptr, {{"user", name}, {"rule", rule.to_string()}, {"change", effect}});
        }
    }
}

}  // namespace

AuthService::AuthService(const Runtime& runtime, const AuthOptions& options)
    : tokens_{runtime.clock, options.token_life}, authenticator_{runtime, tokens_, options.authenticator} {
    watchers_.emplace_back(runtime, "token key file", options.token_key_file, kMaxKeyFileBytes,
                           [this](std::string_view text) { return tokens_.load_keys(text); });
    if (!options.users_file.empty()) {
        watchers_.emplace_back(runtime, "users file", options.users_file, kMaxUsersFileBytes,
                               [this, path = options.users_file, on_users = options.on_users,
                                is_first = true](std::string_view text) mutable -> Result<void> {
                                   MR_TRY(Users users, Users::parse(text));
                                   for (const std::string& warning : users.warnings())
                                       MR_LOG_WARN("users file has a needless entry", {"path", path},
                                                   {"reason", warning});
                                   if (std::exchange(is_first, false)) name_changed_rules(users);
                                   if (on_users) on_users(users);
                                   authenticator_.set_users(std::move(users));
                                   return ok();
                               });
    }
    if (!options.jwt_keys_file.empty()) {
        watchers_.emplace_back(runtime, "JWT keys file", options.jwt_keys_file, kMaxKeyFileBytes,
                               [this](std::string_view text) -> Result<void> {
                                   MR_TRY(BearerKeys keys, BearerKeys::parse(text));
                                   authenticator_.set_bearer_keys(std::move(keys));
                                   return ok();
                               });
    }
}

Task<Result<std::unique_ptr<AuthService>>> AuthService::start(Runtime runtime, AuthOptions options) {
    if (!options.jwt_keys_file.empty() && options.authenticator.bearer.audience.empty())
        co_return Error{ErrorCode::kInvalidArgument,
                        "jwt-keys-file needs jwt-audience; without it, a token for any other application would log in"};
    std::unique_ptr<AuthService> service{new AuthService{runtime, options}};
    for (FileWatcher& watcher : service->watchers_) {
        auto started = co_await watcher.start();
        if (started) continue;
        co_await service->close();
        co_return std::move(started).error();
    }
    if (options.jwt_keys_source) {
        Authenticator& authenticator = service->authenticator_;
        service->fetcher_.emplace(runtime, std::move(*options.jwt_keys_source), [&authenticator](BearerKeys keys) {
            authenticator.set_bearer_keys(std::move(keys));
        });
        authenticator.fetch_keys_with(*service->fetcher_);
        service->fetcher_->start();
    }
    co_return service;
}

Task<void> AuthService::close() {
    if (fetcher_) co_await fetcher_->close();
    co_await authenticator_.close();
    for (FileWatcher& watcher : watchers_) co_await watcher.close();
}

std::string AuthService::trouble() const {
    std::string all = fetcher_ ? fetcher_->trouble() : "";
    for (const FileWatcher& watcher : watchers_)
        if (!watcher.trouble().empty()) all += (all.empty() ? "" : "; ") + watcher.trouble();
    return all;
}

}  // namespace millrace::auth
