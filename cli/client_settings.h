// SPDX-License-Identifier: Apache-2.0
//
// Settings of all client commands, from flags, the environment, a config file or a profile.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "client/control/controller_list.h"
#include "common/config/settings_set.h"
#include "millrace/client.h"

namespace millrace::cli {

// A list of controllers, read by the client library's rules.
class ControllersSetting final : public config::SettingBase {
public:
    ControllersSetting(config::SettingsSet& owner, std::string name, const Endpoint& initial, std::string about)
        : SettingBase{owner, std::move(name), std::move(about), false, false}, initial_{initial}, value_{initial} {}

    const std::vector<Endpoint>& get() const { return value_; }

    std::string placeholder() const override { return "HOST:PORT"; }
    std::string type() const override { return "list of host:port"; }
    std::string allowed() const override { return {}; }
    std::string default_text() const override { return initial_.to_string(); }
    std::string text() const override { return (tls_ ? "tls://" : "") + client::spell_controllers(value_); }

private:
    Result<void> assign(std::string_view text) override {
        MR_TRY(value_, client::parse_controllers(text));
        tls_ = client::asks_for_tls(text);
        return ok();
    }
    bool conceals(std::string_view text) const override { return client::may_hold_password(text); }

    const Endpoint initial_;
    std::vector<Endpoint> value_;
    bool tls_ = false;
};

struct ClientSettings : config::SettingsSet {
    using Duration = config::Duration;
    static constexpr Duration kSecond = std::chrono::seconds{1};

    config::Section section{*this, "Client commands"};
    config::Setting<config::Path> config_file{
        *this, "config", {}, "Config file with one 'name = value' per line", {.placeholder = "FILE"}};
    ControllersSetting controller{
        *this, "controller", Endpoint{"127.0.0.1", 9090},
        "Address of the controller, after tls:// for TLS; for a cluster, up to 32 comma-separated addresses"};
    config::Setting<Duration> timeout{*this,
                                      "timeout",
                                      10 * kSecond,
                                      "How long to try to reach a server that does not answer",
                                      {.min = kSecond / 1000, .max = 3600 * kSecond}};
    config::Setting<Duration> retry_timeout{
        *this,
        "retry-timeout",
        Duration{0},
        "How long to keep reconnecting after a connection is lost; 0 means no limit",
        {.max = 3600 * kSecond}};
    config::Setting<bool> compress{*this, "compress", false, "Compress events on their way to and from the server"};
    config::Setting<Duration> takeover_timeout{*this,
                                               "takeover-timeout",
                                               10 * kSecond,
                                               "How soon the other readers of a group take over if this reader dies",
                                               {.min = kSecond, .max = 3600 * kSecond}};
    config::Setting<config::Choice> output{
        *this, "output", config::Choice{"table"}, "Output format", {.words = {"table", "json"}}};

    config::Section security_section{*this, "Client security"};
    config::Setting<config::Path> profile{
        *this,
        "profile",
        {},
        "File with the controller, credentials and TLS settings; the default is ~/.config/millrace/profile",
        {.placeholder = "FILE"}};
    config::Setting<std::string> user{
        *this, "user", {}, "User to log in as", {.placeholder = "NAME", .allow_empty = false}};
    config::Setting<config::Secret> password{
        *this, "password", {}, "The user's password; only in MILLRACE_PASSWORD or a profile"};
    config::Setting<config::Path> password_file{
        *this, "password-file", {}, "File whose first line is the user's password", {.placeholder = "FILE"}};
    config::Setting<config::Path> token_file{
        *this, "token-file", {}, "File with a bearer token, instead of a user and a password", {.placeholder = "FILE"}};
    // Servers have settings with the next three names, and there an empty value means none.
    config::Setting<std::string> tls_ca{*this,
                                        "tls-ca",
                                        {},
                                        "Certificate authorities to trust instead of the system's; turns TLS on",
                                        {.placeholder = "FILE"}};
    config::Setting<std::string> tls_cert{
        *this, "tls-cert", {}, "Client certificate; turns TLS on", {.placeholder = "FILE"}};
    config::Setting<std::string> tls_key{
        *this, "tls-key", {}, "Private key for tls-cert, if it is in a separate file", {.placeholder = "FILE"}};
    config::Setting<std::string> tls_server_name{
        *this,
        "tls-server-name",
        {},
        "Name to expect in the certificates of the servers, instead of their hosts; turns TLS on",
        {.placeholder = "NAME"}};
    config::Setting<bool> allow_plaintext{*this, "allow-plaintext-credentials", false,
                                          "Send passwords and tokens to other machines without TLS"};

    // The decisions of load_client_settings() about the profile.
    bool profile_needs_tls = false;
    std::string profile_passed_over;  // a sentence that says why the profile's credentials are not in use
    // Made by prepare_connection(), once, because a pipe or a person gives a password only once.
    ClientOptions options;
};

}  // namespace millrace::cli
