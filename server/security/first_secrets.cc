// SPDX-License-Identifier: Apache-2.0
#include "server/security/first_secrets.h"

#include <utility>

#include "common/auth/seal.h"
#include "common/auth/tokens.h"
#include "common/auth/users.h"
#include "common/base/text_file.h"
#include "common/tls/certificates.h"
#include "server/os/files.h"
#include "server/os/secret_files.h"
#include "server/settings/secret_names.h"

namespace millrace::server::secrets {
namespace {

class Maker {
public:
    Maker(const std::string& directory, const Wanted& wanted) : directory_{directory}, wanted_{wanted} {}

    // The first file that is missing, or nothing.
    std::string_view missing() const {
        if (lacks_authority()) return kCa;
        if (wanted_.users && !has(kUsers)) return kUsers;
        if (wanted_.token_key && !has(kTokenKey)) return kTokenKey;
        if (wanted_.restores_admin && lacks_profile()) return kAdminProfile;
        return wanted_.token_key && !has(kUsersKey) ? kUsersKey : "";
    }

    // The order matters: admin.profile and token.key follow the users file, so they prove that it once existed.
    Result<std::vector<std::string>> make(WallTime now) {
        if (lacks_authority()) MR_TRY_VOID(make_authority(now));
        if (wanted_.zookeeper_password && !has(kZooKeeperPassword) && !has(kUsers) && !has(kTokenKey))
            MR_TRY_VOID(add(kZooKeeperPassword, auth::generate_password() + "\n"));
        if (wanted_.users && !has(kUsers)) MR_TRY_VOID(make_users());
        if (lacks_profile()) MR_TRY_VOID(add(kAdminProfile, profile(now)));
        if (wanted_.token_key && !has(kTokenKey)) MR_TRY_VOID(add(kTokenKey, auth::generate_token_key()));
        if (wanted_.token_key && !has(kUsersKey)) {
            MR_TRY(const std::string token_key, load_text_file(path_in(directory_, kTokenKey)));
            MR_TRY_VOID(add(kUsersKey, auth::derived_users_key(token_key)));
        }
        return std::move(made_);
    }

private:
    bool has(std::string_view name) const { return exists(path_in(directory_, name)); }
    bool lacks_authority() const { return wanted_.authority && !has(kCa) && !has(kNode); }
    bool lacks_profile() const { return wanted_.users && has(kAdminPassword) && !has(kAdminProfile); }

    Result<void> add(std::string_view name, const std::string& contents) {
        made_.emplace_back(name);
        return create(directory_, name, contents);
    }

    // Stages the certificate first, so that a crash cannot leave a key without one.
    Result<void> make_authority(WallTime now) {
        if (!has(kCaKey)) {
            // The random part tells the authorities of two installations apart in messages.
            MR_TRY(const tls::KeyPair authority,
                   tls::make_authority(kAuthorityPrefix + auth::generate_password().substr(0, 8), now));
            MR_TRY_VOID(stage(directory_, kCa, authority.certificate, Readers::kEverybody));
            MR_TRY_VOID(add(kCaKey, authority.key));
        }
        made_.emplace_back(kCa);
        Result<void> published = publish(directory_, kCa);
        if (published || !published.error().is(ErrorCode::kNotFound)) return published;
        return Error{ErrorCode::kFailedPrecondition,
                     "'" + directory_ +
                         "' has ca.key but no ca.pem. Put ca.pem back; any client has a copy. Or remove ca.key to get "
                         "a new authority, which all clients must then trust"};
    }

    Result<void> make_users() {
        if (!wanted_.restores_admin && (has(kAdminProfile) || has(kTokenKey))) {
            return Error{ErrorCode::kFailedPrecondition,
                         "'" + path_in(directory_, kUsers) +
                             "' is missing. Put it back, or run 'millrace secrets init " + directory_ +
                             "' to begin again with only the user admin"};
        }
        if (!has(kAdminPassword)) MR_TRY_VOID(add(kAdminPassword, auth::generate_password() + "\n"));
        MR_TRY(const std::string password, read_password(path_in(directory_, kAdminPassword)));
        const auth::User admin{
            std::string{auth::kFirstUser}, auth::PasswordHash::of(password), {{"prn::*", Permission::kReadUpdate}}};
        return add(kUsers, admin.to_line() + "\n");
    }

    // Empty for a certificate from a public authority, which a client accepts only without a CA file.
    std::string given_authority(WallTime now) const {
        if (wanted_.given_certificate.empty() || wanted_.given_authorities.empty()) return {};
        const Result<std::string> certificate = load_text_file(wanted_.given_certificate);
        const Result<std::string> authorities = load_text_file(wanted_.given_authorities);
        if (!certificate || !authorities || !tls::verify(*certificate, *authorities, now)) return {};
        return absolute_path(wanted_.given_authorities);
    }

    std::string profile(WallTime now) const {
        std::string text = "# Use it with --profile or MILLRACE_PROFILE. Paths are relative to this file.\n";
        if (!wanted_.controller.empty()) {
            text += std::string{"controller = "} + (wanted_.uses_tls ? "tls://" : "") + wanted_.controller + "\n";
        }
        text += "user = admin\npassword-file = " + std::string{kAdminPassword} + "\n";
        std::string authority = given_authority(now);
        if (authority.empty() && has(kCa)) authority = kCa;
        return wanted_.uses_tls && !authority.empty() ? text + "tls-ca = " + authority + "\n" : text;
    }

    const std::string& directory_;
    const Wanted& wanted_;
    std::vector<std::string> made_;
};

}  // namespace

Result<std::vector<std::string>> make_missing(const std::string& directory, const Wanted& wanted, WallTime now) {
    Maker maker{directory, wanted};
    const std::string_view missing = maker.missing();
    if (missing.empty()) return std::vector<std::string>{};
    MR_TRY_VOID(make_private_directory(directory));
    const Result<Descriptor> locked = lock(directory);
    Result<std::vector<std::string>> made =
        locked ? maker.make(now)
               : Error{locked.error()}.while_doing("'" + path_in(directory, missing) + "' is missing");
    // A server can do without this file, and an older directory may be read-only or on a full disk.
    if (!made && missing == kUsersKey && !wanted.restores_admin) return std::vector<std::string>{};
    return made;
}

}  // namespace millrace::server::secrets
