// SPDX-License-Identifier: Apache-2.0
#include "common/auth/password.h"

#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kSaltBytes = 32;
constexpr std::size_t kStoredKeyBytes = 64;  // Pravega accepts no other length
// PBKDF2 computes each 32 bytes of the key separately. A guesser needs only the first 32, so computing the rest would
// double the server's work and protect nothing.
constexpr std::size_t kComparedKeyBytes = 32;

}  // namespace

PasswordHash PasswordHash::of(std::string_view password, std::uint32_t rounds) {
    MR_CHECK(rounds >= 1 && rounds <= kMaxHashRounds);
    PasswordHash hash{rounds, secure_random_bytes(kSaltBytes), ""};
    hash.key = pbkdf2_sha256(password, hash.salt, rounds, kStoredKeyBytes);
    return hash;
}

Result<PasswordHash> PasswordHash::parse(std::string_view text) {
    const std::string decoded = decode_hex(text).value_or("");
    std::string_view rest = decoded;
    const std::string_view rounds = take_until(rest, ':');
    PasswordHash hash;
    hash.salt = decode_hex(take_until(rest, ':')).value_or("");
    hash.key = decode_hex(rest).value_or("");
    if (hash.salt.empty() || hash.salt.size() > 256 || hash.key.size() != kStoredKeyBytes)
        return malformed("the second field is not a password hash; 'millrace user passwd' writes one");
    hash.rounds = parse_number<std::uint32_t>(rounds).value_or(0);
    if (hash.rounds < 1 || hash.rounds > kMaxHashRounds)
        return malformed("a password hash must have 1 to 5,000,000 rounds");
    return hash;
}

std::string PasswordHash::to_string() const {
    return encode_hex(std::to_string(rounds) + ":" + encode_hex(salt) + ":" + encode_hex(key));
}

bool PasswordHash::matches(std::string_view password) const {
    return equal_in_constant_time(pbkdf2_sha256(password, salt, rounds, kComparedKeyBytes),
                                  std::string_view{key}.substr(0, kComparedKeyBytes));
}

Result<void> check_new_password(std::string_view password) {
    if (password.empty()) return malformed("the password is empty");
    if (password.size() > kMaxPasswordBytes) return malformed("the password is longer than 1,024 bytes");
    if (password.find('\0') != password.npos)
        return malformed("the password contains a zero byte; save it as UTF-8 text");
    return ok();
}

std::string generate_password() {
    std::string password;
    while (password.size() < 24) {
        for (const char c : encode_base64url(secure_random_bytes(24)))
            if (c != '-' && c != '_') password += c;
    }
    password.resize(24);
    return password;
}

}  // namespace millrace::auth
