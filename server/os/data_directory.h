// SPDX-License-Identifier: Apache-2.0
//
// Keeps a server's directories from other accounts, and keeps a forgotten setting from opening its data to everybody
// (docs/operate/security.md). Every function blocks. Any thread.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace millrace::server {

// Where a server may run if nothing states the setting `security`.
enum class WithoutSetting : std::uint8_t { kNowhere, kOnLoopback, kAnywhere };

// Whether this is the data directory of a server or a node.
bool was_served(const std::string& directory);

// Either path may be empty or missing.
WithoutSetting allowed_without_setting(const std::string& data_directory, const std::string& users_file);

// Stores what allowed_without_setting() must know at later starts. Call it before a new directory gets its first data.
Result<void> mark_data_directory(const std::string& directory, bool has_users);

// Closes the parts that an earlier version has left open to other accounts. The directories themselves keep their
// modes, because they may be shared, as /srv is. Either may be empty or missing.
void close_existing_data(const std::string& data_directory, const std::string& storage_directory);

}  // namespace millrace::server
