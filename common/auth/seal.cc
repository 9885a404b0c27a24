// SPDX-License-Identifier: Apache-2.0
#include "common/auth/seal.h"

#include <openssl/evp.h>

#include <algorithm>
#include <memory>

#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/base/lines.h"

namespace millrace::auth {
namespace {

constexpr char kSealVersion = 1;
constexpr std::size_t kSealIdBytes = 8;
constexpr std::size_t kSealNonceBytes = 12;
constexpr std::size_t kSealHeadBytes = 1 + kSealIdBytes + kSealNonceBytes;
constexpr std::size_t kSealTagBytes = 16;

// Runs AES-256-GCM over `text` in place. Encrypting fills in the tag, and decrypting returns whether it is right.
bool run_gcm(bool encrypts, std::string_view key, std::string_view head, std::string_view path, std::string& text,
             std::string& tag) {
    const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> owner{EVP_CIPHER_CTX_new(),
                                                                                EVP_CIPHER_CTX_free};
    EVP_CIPHER_CTX* const gcm = owner.get();
    int length = 0;
    const auto add = [&](unsigned char* out, std::string_view in) {
        return EVP_CipherUpdate(gcm, out, &length, unsigned_bytes(in), static_cast<int>(in.size())) == 1;
    };
    const auto move_tag = [&](int way) { return EVP_CIPHER_CTX_ctrl(gcm, way, kSealTagBytes, tag.data()) == 1; };
    return EVP_CipherInit_ex(gcm, EVP_aes_256_gcm(), nullptr, unsigned_bytes(key.substr(kSealIdBytes)),
                             unsigned_bytes(head.substr(1 + kSealIdBytes)), encrypts ? 1 : 0) == 1 &&
           add(nullptr, head) && add(nullptr, path) && add(writable_bytes(text), text) &&
           (encrypts || move_tag(EVP_CTRL_GCM_SET_TAG)) &&
           EVP_CipherFinal_ex(gcm, writable_bytes(text), &length) == 1 && (!encrypts || move_tag(EVP_CTRL_GCM_GET_TAG));
}

bool names_key(std::string_view value, std::string_view key) {
    return !value.empty() && value.substr(1).starts_with(key.substr(0, kSealIdBytes));
}

}  // namespace

std::string derived_users_key(std::string_view token_key_file) {
    std::string text;
    for (ContentLines lines{token_key_file}; lines.next();)
        text += encode_hex(hmac_sha512(lines.content(), "derive users.key")) + "\n";
    return text;
}

Result<SealKeys> SealKeys::parse(std::string_view text) {
    SealKeys parsed;
    for (ContentLines lines{text}; lines.next();) {
        if (lines.content().size() < 64)
            return malformed(lines.place() + ": a key needs at least 64 characters; 'openssl rand -hex 64' makes one");
        parsed.keys_.push_back(hmac_sha512(lines.content(), "seal users").substr(0, kSealIdBytes + 32));
    }
    return parsed;
}

std::string SealKeys::seal(std::string_view path, std::string_view text) const {
    const std::string head = kSealVersion + keys_.at(0).substr(0, kSealIdBytes) + secure_random_bytes(kSealNonceBytes);
    std::string body{text};
    std::string tag(kSealTagBytes, '\0');
    const bool is_sealed = run_gcm(true, keys_.front(), head, path, body, tag);
    MR_CHECK(is_sealed);
    return head + body + tag;
}

Result<std::string> SealKeys::open(std::string_view path, std::string_view value) const {
    if (value.size() < kSealHeadBytes + kSealTagBytes) return Error{ErrorCode::kCorrupt, "the value is too short"};
    if (value.front() != kSealVersion) return Error{ErrorCode::kUnsupported, "the value has an unknown version"};
    const auto key = std::ranges::find_if(keys_, [value](const std::string& one) { return names_key(value, one); });
    if (key == keys_.end()) return Error{ErrorCode::kFailedPrecondition, "this server's users.key lacks their key"};
    std::string body{value.substr(kSealHeadBytes, value.size() - kSealHeadBytes - kSealTagBytes)};
    std::string tag{value.substr(value.size() - kSealTagBytes)};
    if (run_gcm(false, *key, value.substr(0, kSealHeadBytes), path, body, tag)) return body;
    return Error{ErrorCode::kCorrupt, "the value is damaged"};
}

std::vector<std::string> SealKeys::ids() const {
    std::vector<std::string> all;
    for (const std::string& key : keys_) all.push_back(encode_hex(key.substr(0, kSealIdBytes)));
    return all;
}

bool SealKeys::is_current(std::string_view value) const { return !keys_.empty() && names_key(value, keys_.front()); }

}  // namespace millrace::auth
