// SPDX-License-Identifier: Apache-2.0
#include "server/settings/security_settings.h"

#include <initializer_list>

#include "common/base/text.h"

namespace millrace::server {
namespace {

using SettingList = std::initializer_list<const config::SettingBase*>;

Error misplaced(const config::SettingBase& setting, const std::string& why) {
    return {ErrorCode::kInvalidArgument, setting.culprit() + " " + why};
}
bool has_text(const config::SettingBase* setting) { return setting->given() && !setting->text().empty(); }

}  // namespace

std::vector<std::string> split_names(const std::string& list) {
    std::vector<std::string> names;
    for (const std::string_view part : split(list, ",")) {
        if (const std::string_view name = trimmed(part, " \t"); !name.empty()) names.emplace_back(name);
    }
    return names;
}

Result<void> SecuritySettings::validate_provider() const {
    const bool fetches_keys = has_text(&jwt_keys_url);
    for (const Text* setting :
         {&jwt_issuer, &jwt_audience, &jwt_user_claim, &jwt_audience_claim, &jwt_roles_claim, &jwt_name_prefix}) {
        if (has_text(setting) && !has_text(&jwt_keys_file) && !fetches_keys)
            return misplaced(*setting, "needs --jwt-keys-file or --jwt-keys-url");
    }
    for (const config::SettingBase* setting : SettingList{&jwt_keys_ca, &jwt_keys_token_file, &jwt_keys_refresh}) {
        if (has_text(setting) && !fetches_keys) return misplaced(*setting, "needs --jwt-keys-url");
    }
    if (fetches_keys && has_text(&jwt_keys_file)) return misplaced(jwt_keys_file, "does not go with --jwt-keys-url");
    // The URL may hold a password, so the message does not quote it.
    if ((fetches_keys || has_text(&jwt_keys_file)) && (jwt_issuer->empty() || split_names(*jwt_audience).empty())) {
        return Error{ErrorCode::kInvalidArgument,
                     (fetches_keys ? jwt_keys_url.flag() : jwt_keys_file.flag()) +
                         " needs --jwt-issuer and --jwt-audience, because a provider signs the tokens of other tenants "
                         "and applications with the same keys"};
    }
    return ok();
}

Result<void> SecuritySettings::validate() const {
    for (const config::SettingBase* setting :
         SettingList{&users_file, &token_key_file, &jwt_keys_file, &jwt_keys_url, &jwt_providers}) {
        if (has_text(setting) && !authenticates()) return misplaced(*setting, "has no effect without --security on");
    }
    MR_TRY_VOID(validate_provider());
    if (split_names(*tls_node_names).empty()) return misplaced(tls_node_names, "names no node");
    // An explicit `tls = off` overrides a file with certificates. tls-ca is exempt, because clients share that setting.
    if (tls->word == "auto" && !uses_tls() && !tls_cert->empty()) {
        return misplaced(tls_cert, "has no effect without --security on or --tls on");
    }
    if (!uses_tls()) return ok();
    if (tls_key->empty() && !tls_cert->empty()) return misplaced(tls_cert, "needs --tls-key");
    if (tls_cert->empty() && !tls_key->empty()) return misplaced(tls_key, "needs --tls-cert");
    if (!tls_cert->empty() && !tls_names->empty()) {
        return misplaced(tls_names, "cannot add names to the certificate of " + tls_cert.culprit());
    }
    return ok();
}

}  // namespace millrace::server
