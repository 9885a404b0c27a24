// SPDX-License-Identifier: Apache-2.0
#include "cli/client_profile.h"

#include <algorithm>
#include <filesystem>
#include <initializer_list>

#include "cli/client_login.h"
#include "cli/input/secret_file.h"
#include "cli/settings_options.h"
#include "client/access/loopback.h"
#include "common/base/text_file.h"
#include "common/config/nearest.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

using ProfileEntries = std::vector<config::FileEntry>;

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
    return std::ranges::find(names, name) != names.end();
}

const std::string* profile_value(const ProfileEntries& entries, std::string_view name) {
    const auto found = std::ranges::find(entries, name, &config::FileEntry::name);
    return found == entries.end() || found->value.empty() ? nullptr : &found->value;
}

// Empty if the user has no profile.
std::string default_profile(const config::Sources& sources) {
    std::string directory;
    for (const auto& [name, value] : sources.environment) {
        if (name == "XDG_CONFIG_HOME" && value.starts_with('/')) directory = value;
        if (name == "HOME" && directory.empty() && !value.empty()) directory = value + "/.config";
    }
    const std::string path = directory + "/millrace/profile";
    std::error_code ignored;
    return !directory.empty() && std::filesystem::exists(path, ignored) ? path : "";
}

Result<ProfileEntries> read_profile(const std::string& path, const std::string& home) {
    MR_TRY(const std::string text, load_text_file(path));
    std::vector<std::string> known = ClientSettings{}.names();
    std::erase_if(known, [](const std::string& name) { return name == "config" || name == "profile"; });
    auto parsed = config::parse_config_file(path, text);
    // The file may be a password or a token, of which the errors below would quote a part.
    const bool names_a_setting =
        std::ranges::any_of(known, [&](const auto& name) { return text.find(name) != text.npos; });
    if (!names_a_setting && !(parsed && parsed->empty())) {
        return Error{ErrorCode::kInvalidArgument, "'" + path + "' has no line such as 'user = NAME'"};
    }
    MR_TRY(ProfileEntries entries, std::move(parsed));
    MR_TRY_VOID(check_private(path, profile_value(entries, "password") != nullptr));
    // A link to a profile must find the files beside the real one.
    std::error_code ignored;
    const std::filesystem::path directory = std::filesystem::canonical(path, ignored).parent_path();
    for (config::FileEntry& entry : entries) {
        if (std::ranges::count(known, entry.name) == 0) {
            return Error{ErrorCode::kInvalidArgument, path + ":" + std::to_string(entry.line) +
                                                          ": a profile has no setting '" + config::shown(entry.name) +
                                                          "'." + config::hint_for(entry.name, known)};
        }
        const bool is_path = is_one_of(entry.name, {"password-file", "token-file", "tls-ca", "tls-cert", "tls-key"});
        // fit_profile() compares these values before they are loaded.
        if (!entry.quoted && is_one_of(entry.name, {"controller", "user"}))
            entry.value = std::string{config::unwrapped(entry.value)};
        if (!is_path || entry.value.empty()) continue;
        const auto exists = [&](const std::string& name) { return std::filesystem::exists(directory / name, ignored); };
        // Loading the entry reports what is wrong with it.
        if (const auto meant = config::path_as_meant(entry.value, !entry.quoted, {home, exists})) {
            entry.value = meant->path.empty() ? "" : (directory / meant->path).string();
            entry.quoted = true;
        }
    }
    return entries;
}

bool covers_controllers(const std::string& listed, const std::vector<Endpoint>& wanted) {
    const auto known = client::parse_controllers(listed);
    // Loading the entry reports what is wrong with it.
    if (!known) return true;
    return std::ranges::all_of(wanted, [&](const Endpoint& one) {
        return std::ranges::any_of(*known, [&](const Endpoint& other) {
            const bool both_local = client::names_this_machine(one.host) && client::names_this_machine(other.host);
            return one.port == other.port && (one.host == other.host || both_local);
        });
    });
}

bool have_same_contents(const std::string& one, const std::string& other) {
    const auto first = read_small_file(one);
    const auto second = read_small_file(other);
    return first && second && *first == *second;
}

// Whether the environment or the config file also configures a server.
bool describes_a_server(const config::Sources& sources, const ClientSettings& given) {
    ProfileEntries file;
    if (given.config_file.given()) {
        file = config::parse_config_file("", sources.read_file(given.config_file->text).value()).value();
    }
    for (const char* name : {"data-dir", "secrets-dir", "security", "tls", "zookeeper"}) {
        const auto is_set = [&](const auto& entry) {
            return entry.first == config::variable_name(name) && !entry.second.empty();
        };
        if (profile_value(file, name) != nullptr || std::ranges::any_of(sources.environment, is_set)) return true;
    }
    return false;
}

// Says which servers the profile is for, if the other sources name different ones. Otherwise returns an empty string.
std::string other_purpose(const ProfileEntries& profile, const ClientSettings& given) {
    const std::string* const listed = profile_value(profile, "controller");
    if (listed != nullptr && (!given.controller.given() || covers_controllers(*listed, given.controller.get())))
        return {};
    if (listed == nullptr && given.profile.origin() == config::Origin::kFlag) return {};
    if (const std::string* const authority = profile_value(profile, "tls-ca")) {
        if (given.tls_ca.given() && !have_same_contents(*authority, *given.tls_ca)) {
            return "the servers of '" + *authority + "', not for those of '" + *given.tls_ca + "'";
        }
        // A named profile with a CA applies to every server that this CA has certified, at any address.
        if (given.profile.given()) return {};
    }
    return listed == nullptr ? "" : config::shown(*listed) + ", not for " + given.controller.text();
}

// Removes the entries of the profile that do not apply to the controller and the user that the other sources name.
Result<void> fit_profile(config::Sources& sources, const ClientSettings& given, ClientSettings& client) {
    ProfileEntries& profile = sources.profile;
    if (const std::string purpose = other_purpose(profile, given); !purpose.empty()) {
        client.profile_passed_over = "The profile '" + sources.profile_path + "' is for " + purpose;
        if (given.profile.given()) {
            return Error{ErrorCode::kInvalidArgument,
                         client.profile_passed_over + "; name another profile, or /dev/null for none"};
        }
        std::erase_if(profile, [](const auto& entry) { return is_login_setting(entry.name); });
        return ok();
    }
    const std::string* const listed = profile_value(profile, "controller");
    client.profile_needs_tls = listed != nullptr && client::asks_for_tls(*listed);
    const std::string* const user = profile_value(profile, "user");
    const bool other_user =
        given.user.given() && (user != nullptr ? *user != *given.user : profile_value(profile, "tls-cert") != nullptr);
    const bool own_certificate =
        !given.tls_cert->empty() && (given.tls_cert.origin() == config::Origin::kFlag || sources.not_shared.empty());
    if (other_user || given.token_file.given() || own_certificate) {
        if (profile_value(profile, "tls-cert") != nullptr) client.profile_needs_tls = true;
        std::erase_if(profile, [](const auto& entry) {
            return is_one_of(entry.name, {"user", "password", "password-file", "token-file", "tls-cert", "tls-key"});
        });
    }
    return ok();
}

}  // namespace

Result<void> load_client_settings(CommandLine& line) {
    config::Sources sources = sources_for(line, line.client, false);
    // The config file may be a pipe.
    sources.read_file = [text = std::optional<Result<std::string>>{}](const std::string& path) mutable {
        if (!text) text = load_text_file(path);
        return *text;
    };
    ClientSettings given;
    MR_TRY_VOID(given.load(sources));
    if (given.password.origin() == config::Origin::kFile) {
        return Error{
            ErrorCode::kInvalidArgument,
            given.password.origin_text() + ": a config file holds no password; use password-file or a profile"};
    }

    sources.profile_path = given.profile.given() ? given.profile->text : default_profile(sources);
    if (!sources.profile_path.empty()) {
        auto entries = read_profile(sources.profile_path, sources.surroundings().home);
        if (!entries) return std::move(entries).error().while_doing("profile");
        sources.profile = std::move(*entries);
    }
    // A server's certificate must not replace the credentials that are meant for the client.
    const bool has_login =
        given.user.given() || given.token_file.given() || std::ranges::any_of(sources.profile, [](const auto& entry) {
            return is_one_of(entry.name, {"user", "token-file", "tls-cert"});
        });
    const bool by_flag = given.tls_cert.origin() == config::Origin::kFlag;
    if ((has_login || by_flag) && describes_a_server(sources, given)) sources.not_shared = {"tls-cert", "tls-key"};
    MR_TRY_VOID(fit_profile(sources, given, line.client));

    MR_TRY_VOID(line.client.load(sources));
    for (const std::string& warning : line.client.warnings()) remark(line, warning);
    if (line.client.user->find(':') != std::string::npos) {
        return Error{ErrorCode::kInvalidArgument, "the user's name (" + line.client.user.origin_text() +
                                                      ") has a ':'; give the password with --password-file"};
    }
    return ok();
}

}  // namespace millrace::cli
