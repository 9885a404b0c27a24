// SPDX-License-Identifier: Apache-2.0
//
// The server settings that locate its secrets, for commands that work on these files. Such a command therefore accepts
// the server's config file and environment.
#pragma once

#include <string>

#include "common/config/settings_set.h"
#include "server/settings/secret_names.h"

namespace millrace::server {

struct UsersFileSettings : config::SettingsSet {
    using File = config::Setting<config::Path>;

    File config_file{*this, "config", {}, "The server's config file", {.placeholder = "FILE"}};
    File data_dir{*this, "data-dir", {}, "The server's data directory", {.placeholder = "DIR"}};
    File secrets_dir{
        *this, "secrets-dir", {}, "The server's secrets; defaults to 'secrets' in data-dir", {.placeholder = "DIR"}};
    File users_file{
        *this, "users-file", {}, "The file of users; defaults to 'users' in secrets-dir", {.placeholder = "FILE"}};

    // kInvalidArgument: no setting names a place.
    Result<std::string> secrets_path() const {
        std::string directory = secrets::directory_of(secrets_dir->text, data_dir->text);
        if (!directory.empty()) return directory;
        return Error{ErrorCode::kInvalidArgument,
                     "name the server's secrets with --secrets-dir, --data-dir or --config"};
    }
    Result<std::string> users_path() const {
        if (!users_file->text.empty()) return users_file->text;
        if (const Result<std::string> directory = secrets_path()) return secrets::path_in(*directory, secrets::kUsers);
        return Error{ErrorCode::kInvalidArgument,
                     "name the file of users with --users-file, --secrets-dir, --data-dir or --config"};
    }
};

}  // namespace millrace::server
