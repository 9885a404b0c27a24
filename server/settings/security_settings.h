// SPDX-License-Identifier: Apache-2.0
//
// The section "Security" of a server's settings (docs/operate/security.md).
#pragma once

#include <string>
#include <vector>

#include "common/auth/tokens.h"
#include "common/config/settings_set.h"

namespace millrace::server {

struct SecuritySettings {
    using File = config::Setting<config::Path>;
    using Text = config::Setting<std::string>;

    explicit SecuritySettings(config::SettingsSet& set) : owner{set} {}

    config::SettingsSet& owner;
    config::Section section{owner, "Security"};
    config::Setting<config::Choice> mode{
        owner,
        "security",
        config::Choice{"off"},
        "Require authentication, permissions and TLS; the server makes any secrets "
        "that it lacks. State it if the server listens beyond loopback or has had users",
        {.words = {"off", "on"}}};
    File secrets_dir{owner,
                     "secrets-dir",
                     {},
                     "Directory of certificates, keys and users; defaults to 'secrets' in data-dir. All nodes of a "
                     "cluster need the same secrets",
                     {.placeholder = "DIR"}};
    config::Setting<config::Choice> tls{owner,
                                        "tls",
                                        config::Choice{"auto"},
                                        "Whether all ports use TLS; auto follows the setting security",
                                        {.words = {"auto", "on", "off"}}};
    Text tls_cert{owner,
                  "tls-cert",
                  "",
                  "The server's certificate chain (PEM); defaults to node.pem in secrets-dir, or else to a certificate "
                  "that the server issues itself",
                  {.placeholder = "FILE"}};
    Text tls_key{owner, "tls-key", "", "The private key of tls-cert (PEM)", {.placeholder = "FILE"}};
    Text tls_ca{owner,
                "tls-ca",
                "",
                "The authorities (PEM) that sign the certificates of users and nodes; defaults to ca.pem in "
                "secrets-dir",
                {.placeholder = "FILE"}};
    Text tls_names{owner,
                   "tls-names",
                   "",
                   "More host names and addresses, separated by commas, for the certificate that the server issues "
                   "itself",
                   {.placeholder = "HOSTS"}};
    Text tls_node_names{owner,
                        "tls-node-names",
                        "millrace-node",
                        "The common names, separated by commas, that mark a certificate as a node's",
                        {.placeholder = "NAMES", .allow_empty = false}};
    File users_file{owner,
                    "users-file",
                    {},
                    "Users, their password hashes and their permissions; defaults to 'users' in secrets-dir",
                    {.placeholder = "FILE"}};
    File token_key_file{owner,
                        "token-key-file",
                        {},
                        "The key that signs delegation tokens; defaults to token.key in secrets-dir",
                        {.placeholder = "FILE"}};
    config::Setting<config::Duration> token_life{
        owner,
        "token-life-seconds",
        auth::kDefaultTokenLife,
        "How long a delegation token is valid, and so how long a removed user can still read and write",
        {.min = std::chrono::seconds{2}, .max = std::chrono::hours{24}}};
    File jwt_keys_file{owner,
                       "jwt-keys-file",
                       {},
                       "The keys that verify bearer tokens (JWT); without it or jwt-keys-url, the server accepts none",
                       {.placeholder = "FILE"}};
    Text jwt_keys_url{owner,
                      "jwt-keys-url",
                      "",
                      "Where the identity provider publishes these keys (its jwks_uri)",
                      {.placeholder = "URL"}};
    File jwt_keys_ca{owner,
                     "jwt-keys-ca",
                     {},
                     "The authorities (PEM) to trust for jwt-keys-url instead of the system's",
                     {.placeholder = "FILE"}};
    File jwt_keys_token_file{owner,
                             "jwt-keys-token-file",
                             {},
                             "A bearer token to send to jwt-keys-url, as the API server of Kubernetes demands",
                             {.placeholder = "FILE"}};
    config::Setting<config::Duration> jwt_keys_refresh{
        owner,
        "jwt-keys-refresh-seconds",
        std::chrono::minutes{5},
        "How often the server fetches jwt-keys-url, and so how long a withdrawn key still works",
        {.min = std::chrono::seconds{1}, .max = std::chrono::hours{24}}};
    Text jwt_user_claim{owner,
                        "jwt-user-claim",
                        "sub",
                        "The claim of a bearer token that names the user; people must not be able to choose its value",
                        {.placeholder = "NAME", .allow_empty = false}};
    Text jwt_issuer{owner, "jwt-issuer", "", "The issuer (iss) that bearer tokens must have"};
    Text jwt_audience{owner, "jwt-audience", "",
                      "The audiences (aud), separated by commas, of which a bearer token must name one"};
    Text jwt_audience_claim{owner,
                            "jwt-audience-claim",
                            "aud",
                            "The claim that holds the audience, such as Cognito's client_id",
                            {.placeholder = "NAME", .allow_empty = false}};
    Text jwt_roles_claim{
        owner,
        "jwt-roles-claim",
        "",
        "The claim whose groups or roles add their rules to a token's user, such as groups or realm_access.roles",
        {.placeholder = "NAME"}};
    Text jwt_name_prefix{owner, "jwt-name-prefix", "",
                         "A text that goes before the names of this provider's users and roles"};
    Text jwt_providers{owner,
                       "jwt-providers",
                       "",
                       "More identity providers: files, separated by commas, that each hold the other jwt settings",
                       {.placeholder = "FILES"}};
    File limits_file{
        owner, "limits-file", {}, "Limits for scopes; they apply with or without security", {.placeholder = "FILE"}};

    // REQUIRES: loaded.
    bool authenticates() const { return mode->word == "on"; }
    bool uses_tls() const { return tls->word == "on" || (tls->word == "auto" && authenticates()); }
    // Refuses settings that contradict each other, or that suggest a protection which is off.
    Result<void> validate() const;
    // The part of validate() that concerns one identity provider.
    Result<void> validate_provider() const;
};

// Splits at commas, and drops blanks and empty parts.
std::vector<std::string> split_names(const std::string& list);

}  // namespace millrace::server
