// SPDX-License-Identifier: Apache-2.0
#include "millrace/profile.h"

#include <cstdlib>
#include <filesystem>
#include <map>

#include "common/base/lines.h"
#include "common/base/text_file.h"
#include "common/config/as_meant.h"
#include "common/config/config_file.h"
#include "common/config/units.h"

namespace millrace {
namespace {

constexpr std::size_t kProfileBytesMax = 64 * 1024;

Result<void> apply_profile_entry(const config::FileEntry& entry, const std::filesystem::path& directory,
                                 ClientOptions& options) {
    const std::string& name = entry.name;
    const bool is_literal = entry.quoted || name == "password";
    const std::string value{is_literal ? std::string_view{entry.value} : config::unwrapped(entry.value)};
    const auto path = [&]() -> Result<std::string> {
        const char* const home = std::getenv("HOME");
        MR_TRY(const config::MeantPath meant, config::path_as_meant(value, false, {home != nullptr ? home : "", {}}));
        return (directory / meant.path).string();
    };
    ClientCredentials& credentials = options.credentials;
    const std::map<std::string_view, std::string*> texts{{"controller", &options.controller},
                                                         {"user", &credentials.user},
                                                         {"password", &credentials.password},
                                                         {"tls-server-name", &options.tls.server_name}};
    const std::map<std::string_view, std::string*> paths{{"token-file", &credentials.token_file},
                                                         {"tls-ca", &options.tls.ca_file},
                                                         {"tls-cert", &options.tls.certificate_file},
                                                         {"tls-key", &options.tls.key_file}};
    if (texts.contains(name)) {
        *texts.at(name) = value;
    } else if (paths.contains(name)) {
        MR_TRY(*paths.at(name), path());
    } else if (name == "password-file") {
        MR_TRY(const std::string file, path());
        // A server hashes the bytes of its admin-password file, whatever they begin with.
        MR_TRY(const std::string text, read_whole_file(file, kProfileBytesMax));
        credentials.password = first_line(text);
    } else if (name == "timeout" || name == "retry-timeout") {
        MR_TRY(const config::Duration time, config::parse_duration(value, config::TimeUnit::kSeconds));
        (name == "timeout" ? options.connect_timeout : options.retry_timeout) =
            std::chrono::ceil<std::chrono::milliseconds>(time);
    } else if (name == "allow-plaintext-credentials" || name == "compress") {
        const std::string word = lower_case(value);
        bool& flag = name == "compress" ? options.compress : credentials.allow_plaintext;
        flag = word == "true" || word == "on" || word == "yes" || word == "1";
        if (!flag && word != "false" && word != "off" && word != "no" && word != "0")
            return Error{ErrorCode::kInvalidArgument, name + " should be true or false"};
    } else if (name != "output" && name != "takeover-timeout") {
        // The file may be a password, so the error quotes nothing.
        return Error{ErrorCode::kInvalidArgument, "a profile has no such setting"};
    }
    return ok();
}

}  // namespace

Result<ClientOptions> load_profile(const std::string& path) {
    MR_TRY(const std::string text, load_text_file(path, kProfileBytesMax));
    // The parser's errors would quote a part of a file that holds only a password.
    if (text.find('=') == std::string::npos) {
        return Error{ErrorCode::kInvalidArgument, "'" + path + "' has no line such as 'user = NAME'"};
    }
    MR_TRY(const std::vector<config::FileEntry> entries, config::parse_config_file(path, text));
    // A link to a profile must find the files beside the real one.
    std::error_code ignored;
    const std::filesystem::path directory = std::filesystem::canonical(path, ignored).parent_path();
    ClientOptions options;
    for (const config::FileEntry& entry : entries) {
        if (entry.value.empty()) continue;
        Result<void> applied = apply_profile_entry(entry, directory, options);
        if (!applied) return std::move(applied).error().while_doing(path + ":" + std::to_string(entry.line));
    }
    return options;
}

}  // namespace millrace
