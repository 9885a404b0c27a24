// SPDX-License-Identifier: Apache-2.0
#include "server/os/data_directory.h"

#include <filesystem>

#include "server/os/secret_files.h"

namespace millrace::server {
namespace {

// Empty files in the data directory (docs/formats/README.md).
constexpr std::string_view kHadUsers = "had-users";
constexpr std::string_view kLoopbackByDefault = "loopback-by-default";

bool has_entry(const std::string& directory, std::string_view name) {
    return !directory.empty() && secrets::exists(secrets::path_in(directory, name));
}

}  // namespace

// The journal proves nothing, because it may be a fresh mount.
bool was_served(const std::string& directory) {
    return has_entry(directory, "segmentstore.format") || has_entry(directory, "identity");
}

WithoutSetting allowed_without_setting(const std::string& data_directory, const std::string& users_file) {
    if (has_entry(data_directory, kHadUsers) || secrets::exists(users_file)) return WithoutSetting::kNowhere;
    // Up to version 0.6 the setting had the default `off` on every address, and such servers must go on serving.
    const bool is_older = was_served(data_directory) && !has_entry(data_directory, kLoopbackByDefault);
    return is_older ? WithoutSetting::kAnywhere : WithoutSetting::kOnLoopback;
}

Result<void> mark_data_directory(const std::string& directory, bool has_users) {
    const std::string_view mark = has_users ? kHadUsers : kLoopbackByDefault;
    if (has_entry(directory, mark) || (!has_users && was_served(directory))) return ok();
    return secrets::create(directory, mark, "", secrets::Readers::kEverybody);
}

void close_existing_data(const std::string& data_directory, const std::string& storage_directory) {
    for (const char* name : {"journal", "metadata", "storage", "tables"}) {
        if (!data_directory.empty()) secrets::close_to_others(secrets::path_in(data_directory, name));
    }
    std::error_code error;
    for (std::filesystem::directory_iterator entry{storage_directory, error}, end; !error && entry != end;
         entry.increment(error)) {
        const std::string name = entry->path().filename();
        const bool is_container = name.size() == 8 && name.find_first_not_of("0123456789abcdef") == std::string::npos;
        if (is_container || name == "meta") secrets::close_to_others(entry->path());
    }
}

}  // namespace millrace::server
