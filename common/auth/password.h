// SPDX-License-Identifier: Apache-2.0
//
// Salted, slow password hashes in Pravega's format, and new secrets (docs/formats/users.md). Any thread. Hashing takes
// tenths of a second, so a server calls it on a blocking pool.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::auth {

inline constexpr std::uint32_t kDefaultHashRounds = 600'000;
inline constexpr std::uint32_t kMaxHashRounds = 5'000'000;
inline constexpr std::size_t kMaxPasswordBytes = 1024;

// PBKDF2 with HMAC-SHA256.
struct PasswordHash {
    std::uint32_t rounds = 0;
    std::string salt;  // raw bytes
    std::string key;   // raw bytes

    // Hashes the password with a new random salt. REQUIRES: 1 <= rounds <= kMaxHashRounds.
    static PasswordHash of(std::string_view password, std::uint32_t rounds = kDefaultHashRounds);
    // Parses the second field of a line of the users file. kInvalidArgument never shows the text.
    static Result<PasswordHash> parse(std::string_view text);
    std::string to_string() const;

    // Compares in constant time.
    bool matches(std::string_view password) const;
};

// kInvalidArgument: no login could show this password.
Result<void> check_new_password(std::string_view password);

// Returns 24 random letters and digits from the system's secure generator.
std::string generate_password();

}  // namespace millrace::auth
