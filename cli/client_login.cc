// SPDX-License-Identifier: Apache-2.0
#include "cli/client_login.h"

#include <algorithm>

#include <CLI/CLI.hpp>

#include "cli/input/secret_file.h"
#include "cli/settings_options.h"
#include "client/access/connector.h"
#include "client/access/login.h"
#include "common/base/error_reasons.h"

namespace millrace::cli {
namespace {

// Returns whether `one` applies rather than `other`. The stronger source wins.
Result<bool> prevails(const config::SettingBase& one, const config::SettingBase& other) {
    if (!one.given() || one.origin() != other.origin()) return one.origin() > other.origin();
    return Error{ErrorCode::kInvalidArgument, one.culprit() + " and " + other.culprit() + ": give only one of the two"};
}

Result<std::string> find_password(const ClientSettings& client) {
    MR_TRY(const bool from_file, prevails(client.password_file, client.password));
    if (from_file) return read_secret_line(client.password_file->text);
    if (!client.password->empty()) return client.password->reveal();
    if (auto typed = ask_for_secret("Password for " + *client.user + " at " + client.controller.text() + ": ")) {
        return *typed;
    }
    return Error{ErrorCode::kInvalidArgument,
                 "user '" + *client.user + "' needs a password; give --password-file FILE or MILLRACE_PASSWORD"};
}

Result<void> read_credentials(const ClientSettings& client, ClientCredentials& credentials) {
    if (!credentials.user.empty()) {
        MR_TRY(credentials.password, find_password(client));
    } else if (can_read_again(credentials.token_file)) {
        return check_private(credentials.token_file, true);
    } else if (!credentials.token_file.empty()) {
        MR_TRY(std::string token, read_secret_line(std::exchange(credentials.token_file, {})));
        credentials.token = [token = std::move(token)]() -> Result<std::string> { return token; };
    } else if (client.password_file.given()) {
        return Error{ErrorCode::kInvalidArgument, client.password_file.culprit() + ": give --user too"};
    }
    return ok();
}

}  // namespace

void add_login_options(CLI::App& command, CommandLine& line) {
    const ClientSettings& client = line.client;
    for (const config::SettingBase* setting : client.all()) {
        if (!is_login_setting(setting->name()) || setting->secret()) continue;
        if (setting == &client.allow_plaintext) {
            add_setting_switch(command, line, *setting);
        } else {
            add_setting_flag(command, line, *setting);
        }
        command.get_option(setting->flag())->group(kLoginGroup);
    }
}

bool is_login_setting(std::string_view name) {
    static const std::vector<std::string> names = [] {
        const ClientSettings client;
        std::vector<std::string> all = client.names();
        all.erase(all.begin(), std::ranges::find(all, client.profile.name()));
        return all;
    }();
    return std::ranges::find(names, name) != names.end();
}

bool takes_profile(const CLI::App& command) { return command.get_option_no_throw("--profile") != nullptr; }

std::optional<std::string> secret_among(const std::vector<std::string>& arguments) {
    for (const std::string& argument : arguments) {
        const std::string name = argument.substr(0, argument.find('='));
        if (name != "--password" && name != "--token") continue;
        return "there is no " + name + ", because other users can see a command line; give " + name + "-file FILE.";
    }
    return std::nullopt;
}

Result<void> prepare_connection(ClientSettings& client) {
    ClientOptions& options = client.options;
    options.controller = client.controller.text();
    options.connect_timeout = std::chrono::ceil<std::chrono::milliseconds>(*client.timeout);
    options.retry_timeout = std::chrono::ceil<std::chrono::milliseconds>(*client.retry_timeout);
    options.compress = *client.compress;
    options.tls = {client.profile_needs_tls, *client.tls_ca, *client.tls_cert, *client.tls_key,
                   *client.tls_server_name};
    if (!client.tls_cert->empty()) {
        MR_TRY_VOID(check_private(client.tls_key->empty() ? *client.tls_cert : *client.tls_key, true));
    } else if (!client.tls_key->empty()) {
        return Error{ErrorCode::kInvalidArgument, client.tls_key.culprit() + ": give --tls-cert too"};
    }

    ClientCredentials& credentials = options.credentials;
    credentials.allow_plaintext = *client.allow_plaintext;
    MR_TRY(const bool by_token, prevails(client.token_file, client.user));
    if (by_token) {
        credentials.token_file = client.token_file->text;
    } else {
        credentials.user = *client.user;
    }
    if (const auto exposed = client::exposed_to(options, client.controller.get())) {
        return Error{ErrorCode::kInvalidArgument, "credentials go to " + exposed->to_string() +
                                                      " only with TLS; give --controller tls://" +
                                                      exposed->to_string() + ", or --allow-plaintext-credentials"};
    }
    // A bad TLS file is a wrong setting for every command, and nobody should type a password before learning of it.
    if (client::uses_tls(options)) MR_TRY_VOID(Client::create({.controller = options.controller, .tls = options.tls}));
    return read_credentials(client, credentials);
}

std::string login_advice(const CommandLine& line, const Error& error) {
    const ClientOptions& options = line.client.options;
    if (line.settings != &line.client || !error.is(ErrorCode::kUnauthenticated)) return {};
    if (!line.client.profile_passed_over.empty()) {
        return line.client.profile_passed_over + ", so its credentials were not used.";
    }
    // Credentials would not help with a server that has no TLS, or a bad certificate.
    if (error.is(ErrorReason::kUnsafePeer)) return {};
    if (!client::has_secret(options.credentials) && options.tls.certificate_file.empty()) {
        return "To log in, give --profile FILE, or --user NAME and --tls-ca FILE. A server with 'security = on' has "
               "written admin.profile into its secrets-dir.";
    }
    return "Check the credentials and the TLS settings; 'millrace settings' shows where each comes from.";
}

}  // namespace millrace::cli
