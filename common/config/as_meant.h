// SPDX-License-Identifier: Apache-2.0
//
// Reads values that people write as they would in a shell, where no shell has seen them: in a config file, an env file,
// or after "=" in a flag. Pure, except for Surroundings::exists; any thread.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::config {

// Removes the blanks and line ends around a value, and one pair of straight or curly quotes.
std::string_view unwrapped(std::string_view text);

struct Surroundings {
    std::string home;                                     // empty if HOME is not set
    std::function<bool(const std::string& path)> exists;  // may be null
};

struct MeantPath {
    std::string path;
    std::string warning{};
};

// Replaces a leading "~" by the home directory, and with `unwrap` applies unwrapped() first. Earlier versions took a
// path letter by letter and may have stored data there, so a path that exists as written stays, with a warning. Errors:
// kInvalidArgument for "~user" and for variables. The detail does not quote the text.
Result<MeantPath> path_as_meant(const std::string& text, bool unwrap, const Surroundings& surroundings);

}  // namespace millrace::config
