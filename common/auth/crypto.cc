// SPDX-License-Identifier: Apache-2.0
#include "common/auth/crypto.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/text.h"

namespace millrace::auth {

std::string secure_random_bytes(std::size_t count) {
    std::string bytes(count, '\0');
    const int made = RAND_bytes(writable_bytes(bytes), static_cast<int>(count));
    MR_CHECK(made == 1);
    return bytes;
}

std::string hmac_sha512(std::string_view key, std::string_view message) {
    std::string digest(64, '\0');
    const unsigned char* made = HMAC(EVP_sha512(), unsigned_bytes(key), static_cast<int>(key.size()),
                                     unsigned_bytes(message), message.size(), writable_bytes(digest), nullptr);
    MR_CHECK(made != nullptr);
    return digest;
}

std::string pbkdf2_sha256(std::string_view password, std::string_view salt, std::uint32_t rounds, std::size_t bytes) {
    std::string key(bytes, '\0');
    const int made = PKCS5_PBKDF2_HMAC(password.empty() ? "" : password.data(), static_cast<int>(password.size()),
                                       unsigned_bytes(salt), static_cast<int>(salt.size()), static_cast<int>(rounds),
                                       EVP_sha256(), static_cast<int>(bytes), writable_bytes(key));
    MR_CHECK(made == 1);
    return key;
}

bool equal_in_constant_time(std::string_view a, std::string_view b) {
    return a.size() == b.size() && CRYPTO_memcmp(unsigned_bytes(a), unsigned_bytes(b), a.size()) == 0;
}

std::string encode_hex(std::string_view bytes) { return to_hex(as_bytes(bytes)); }

std::optional<std::string> decode_hex(std::string_view text) {
    if (text.size() % 2 != 0) return std::nullopt;
    std::string bytes(text.size() / 2, '\0');
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        const int high = hex_value(text[2 * i]);
        const int low = hex_value(text[2 * i + 1]);
        if (high < 0 || low < 0) return std::nullopt;
        bytes[i] = static_cast<char>(high * 16 + low);
    }
    return bytes;
}

std::optional<std::string> decode_base64(std::string_view text) {
    for (int i = 0; i < 2 && text.ends_with('='); ++i) text.remove_suffix(1);
    std::string url{text};
    std::ranges::replace(url, '+', '-');
    std::ranges::replace(url, '/', '_');
    return decode_base64url(url);
}

}  // namespace millrace::auth
