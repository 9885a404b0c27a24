// SPDX-License-Identifier: Apache-2.0
#include "server/security/providers.h"

#include <set>
#include <utility>

#include "common/base/text_file.h"
#include "server/os/files.h"
#include "server/os/secret_files.h"
#include "server/security/key_download.h"

namespace millrace::server {
namespace {

struct ProviderFile : config::SettingsSet {
    Result<void> read(const std::string& path) {
        MR_TRY(const std::string text, load_text_file(path));
        config::Sources sources{.profile_path = path};
        MR_TRY(sources.profile, config::parse_config_file(path, text));
        for (const config::FileEntry& entry : sources.profile) {
            if (entry.name.starts_with("jwt-") && entry.name != "jwt-providers" && find(entry.name) != nullptr)
                continue;
            return Error{ErrorCode::kInvalidArgument,
                         "line " + std::to_string(entry.line) + ": '" + entry.name + "' is not a provider's setting"};
        }
        MR_TRY_VOID(load(sources));
        if (settings.jwt_issuer->empty() || settings.jwt_audience->empty() || settings.jwt_name_prefix->empty())
            return Error{ErrorCode::kInvalidArgument,
                         "a provider's file needs jwt-issuer, jwt-audience and jwt-name-prefix"};
        // A user who can change one of these files can log in as any user of the provider.
        for (const std::string& file : {path, settings.jwt_keys_file->text, settings.jwt_keys_ca->text})
            MR_TRY_VOID(secrets::is_exposed(file));
        return settings.validate_provider();
    }

    SecuritySettings settings{*this};
};

Result<void> add_provider(const SecuritySettings& settings, Clock& clock, auth::AuthOptions& options) {
    auth::ProviderKeys keys{settings.jwt_keys_file->text};
    if (!settings.jwt_keys_url->empty()) {
        MR_TRY(keys.source, key_source_of(settings, clock));
    }
    const bool is_first = options.jwt_keys.empty();
    auth::BearerPolicy& policy =
        is_first ? options.authenticator.bearer : options.authenticator.more_bearers.emplace_back();
    policy = {.issuer = *settings.jwt_issuer,
              .audiences = split_names(*settings.jwt_audience),
              .user_claim = *settings.jwt_user_claim,
              // Earlier versions accepted ID tokens, and servers with a file of keys may have such users.
              .refuses_id_tokens = keys.source || !is_first,
              .audience_claim = *settings.jwt_audience_claim,
              .roles_claim = *settings.jwt_roles_claim,
              .name_prefix = *settings.jwt_name_prefix};
    options.jwt_keys.push_back(std::move(keys));
    return ok();
}

}  // namespace

Result<void> add_providers(const SecuritySettings& settings, Clock& clock, auth::AuthOptions& options) {
    MR_TRY_VOID(add_provider(settings, clock, options));
    std::set<std::string> issuers{*settings.jwt_issuer};
    std::set<std::string> prefixes{auth::spelled_login_name(*settings.jwt_name_prefix)};
    const auto add_file = [&](const std::string& path) -> Result<void> {
        ProviderFile file;
        MR_TRY_VOID(file.read(path));
        if (!issuers.insert(*file.settings.jwt_issuer).second ||
            !prefixes.insert(auth::spelled_login_name(*file.settings.jwt_name_prefix)).second)
            return Error{ErrorCode::kInvalidArgument, "another provider has the same jwt-issuer or jwt-name-prefix"};
        return add_provider(file.settings, clock, options);
    };
    for (const std::string& path : split_names(*settings.jwt_providers)) {
        if (auto added = add_file(path); !added)
            return std::move(added).error().while_doing("jwt-providers: '" + path + "'");
    }
    return ok();
}

}  // namespace millrace::server
