// SPDX-License-Identifier: Apache-2.0
#include "common/auth/scram.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>

#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kScramTagBytes = 8;
constexpr std::size_t kScramMessageBytesMax = 4096;

const EVP_MD* scram_digest(std::size_t hash) { return hash == 0 ? EVP_sha256() : EVP_sha512(); }
std::size_t scram_bytes(std::size_t hash) { return hash == 0 ? 32 : 64; }

std::string scram_hmac(std::size_t hash, std::string_view key, std::string_view message) {
    std::string digest(scram_bytes(hash), '\0');
    const unsigned char* made = HMAC(scram_digest(hash), unsigned_bytes(key), static_cast<int>(key.size()),
                                     unsigned_bytes(message), message.size(), writable_bytes(digest), nullptr);
    MR_CHECK(made != nullptr);
    return digest;
}

std::string scram_hash(std::size_t hash, std::string_view bytes) {
    std::string digest(scram_bytes(hash), '\0');
    const int made =
        EVP_Digest(unsigned_bytes(bytes), bytes.size(), writable_bytes(digest), nullptr, scram_digest(hash), nullptr);
    MR_CHECK(made == 1);
    return digest;
}

std::string salted_password(std::size_t hash, std::string_view password, const ScramSalt& salt) {
    std::string salted(scram_bytes(hash), '\0');
    const int made = PKCS5_PBKDF2_HMAC(password.empty() ? "" : password.data(), static_cast<int>(password.size()),
                                       unsigned_bytes(salt.bytes), static_cast<int>(salt.bytes.size()),
                                       static_cast<int>(salt.rounds), scram_digest(hash),
                                       static_cast<int>(salted.size()), writable_bytes(salted));
    MR_CHECK(made == 1);
    return salted;
}

void put_keys(ScramKeys& keys, std::size_t hash, std::string_view salted) {
    keys.stored[hash] = scram_hash(hash, scram_hmac(hash, salted, "Client Key"));
    keys.server[hash] = scram_hmac(hash, salted, "Server Key");
}

// Takes the next attribute off the message. Returns "" unless it has this label.
std::string_view take_attribute(std::string_view& message, std::string_view label) {
    const std::string_view attribute = take_until(message, ',');
    return attribute.starts_with(label) ? attribute.substr(label.size()) : "";
}

// Returns "" if an escape is wrong.
std::string unescaped_name(std::string_view text) {
    std::string name;
    for (std::size_t at = 0; at < text.size(); ++at) {
        if (text[at] != '=') {
            name += text[at];
            continue;
        }
        const std::string_view code = text.substr(at + 1, 2);
        if (code != "2C" && code != "3D") return {};
        name += code == "2C" ? ',' : '=';
        at += 2;
    }
    return name;
}

}  // namespace

ScramSalt ScramSalt::random() { return {secure_random_bytes(32)}; }

ScramKeys ScramKeys::of(std::string_view password, const PasswordHash& its_hash, ScramSalt salt) {
    ScramKeys keys{its_hash.key.substr(0, kScramTagBytes), std::move(salt)};
    for (std::size_t hash = 0; hash < keys.stored.size(); ++hash)
        put_keys(keys, hash, salted_password(hash, password, keys.salt));
    return keys;
}

ScramKeys ScramKeys::of_salted(ScramHash hash, std::string_view salted, ScramSalt salt) {
    ScramKeys keys{"", std::move(salt)};
    put_keys(keys, static_cast<std::size_t>(hash), salted);
    return keys;
}

Result<ScramKeys> ScramKeys::parse(std::string_view text, std::optional<ScramHash> only) {
    const auto next = [&text] { return decode_hex(take_until(text, ':')).value_or(""); };
    ScramKeys keys;
    if (!only) keys.tag = next();
    keys.salt.rounds = parse_number<std::uint32_t>(take_until(text, ':')).value_or(0);
    keys.salt.bytes = next();
    bool fits = (only || keys.tag.size() == kScramTagBytes) && keys.salt.rounds >= 4096 &&
                keys.salt.rounds <= kMaxHashRounds && !keys.salt.bytes.empty() && keys.salt.bytes.size() <= 256;
    for (std::size_t hash = 0; hash < keys.stored.size(); ++hash) {
        if (only && hash != static_cast<std::size_t>(*only)) continue;
        keys.stored[hash] = next();
        keys.server[hash] = next();
        fits = fits && keys.stored[hash].size() == scram_bytes(hash) && keys.server[hash].size() == scram_bytes(hash);
    }
    if (fits && text.empty()) return keys;
    return malformed("the entry 'scram=' is damaged; remove it, and run 'millrace user passwd --scram'");
}

std::string ScramKeys::to_string() const {
    std::string text = (tag.empty() ? "" : encode_hex(tag) + ":") + std::to_string(salt.rounds);
    text += ":" + encode_hex(salt.bytes);
    for (std::size_t hash = 0; hash < stored.size(); ++hash)
        if (!stored[hash].empty()) text += ":" + encode_hex(stored[hash]) + ":" + encode_hex(server[hash]);
    return text;
}

ScramKeys ScramKeys::part(ScramHash hash) const {
    const auto at = static_cast<std::size_t>(hash);
    ScramKeys keys{"", salt};
    keys.stored[at] = stored[at];
    keys.server[at] = server[at];
    return keys;
}

bool ScramKeys::matches(std::string_view password) const {
    const std::size_t hash = has(ScramHash::kSha256) ? 0 : 1;
    ScramKeys shown;
    put_keys(shown, hash, salted_password(hash, password, salt));
    return equal_in_constant_time(shown.stored[hash], stored[hash]);
}

bool ScramKeys::belongs_to(const std::optional<PasswordHash>& password) const {
    return password && !tag.empty() && password->key.starts_with(tag);
}

std::optional<std::string> ScramKeys::check(const ScramProof& proof) const {
    const auto hash = static_cast<std::size_t>(proof.hash);
    std::string client_key = scram_hmac(hash, stored[hash], proof.transcript);
    if (proof.bytes.size() != client_key.size()) return std::nullopt;
    for (std::size_t i = 0; i < client_key.size(); ++i)
        client_key[i] = static_cast<char>(client_key[i] ^ proof.bytes[i]);
    if (!equal_in_constant_time(scram_hash(hash, client_key), stored[hash])) return std::nullopt;
    return "v=" + to_base64(scram_hmac(hash, server[hash], proof.transcript));
}

Result<ScramDialogue> ScramDialogue::begin(ScramHash hash, std::string_view client_first) {
    if (client_first.size() > kScramMessageBytesMax) return unauthenticated("a SCRAM message may have 4 KiB");
    std::string_view rest = client_first;
    if (const std::string_view binding = take_until(rest, ','); binding != "n" && binding != "y")
        return unauthenticated("SCRAM's first message must begin with 'n,'; the server offers no channel binding");
    const std::string_view acts_for = take_until(rest, ',');
    ScramDialogue dialogue;
    dialogue.hash_ = hash;
    dialogue.header_ = client_first.substr(0, client_first.size() - rest.size());
    dialogue.transcript_ = rest;
    const std::string_view name = take_attribute(rest, "n=");
    dialogue.name_ = unescaped_name(name);
    dialogue.client_nonce_ = take_attribute(rest, "r=");
    if (dialogue.name_.empty() || dialogue.client_nonce_.empty() ||
        !std::ranges::all_of(dialogue.client_nonce_, [](char c) { return c >= ' ' && c <= '~'; }))
        return unauthenticated("SCRAM's first message must have a name and a printable nonce");
    if (!acts_for.empty() && acts_for != "a=" + std::string{name})
        return unauthenticated("a user cannot log in for another user");
    return dialogue;
}

std::string ScramDialogue::challenge(const ScramSalt& salt, std::string_view nonce) {
    nonce_ = client_nonce_ + std::string{nonce};
    std::string message = "r=" + nonce_ + ",s=" + to_base64(salt.bytes) + ",i=" + std::to_string(salt.rounds);
    transcript_ += "," + message;
    return message;
}

Result<ScramProof> ScramDialogue::finish(std::string_view client_final) const {
    const std::size_t at = client_final.rfind(",p=");
    std::optional<std::string> proof;
    if (at != std::string_view::npos) proof = from_base64(client_final.substr(at + 3));
    if (!proof) return unauthenticated("SCRAM's last message must end with a proof in base64");
    std::string_view rest = client_final.substr(0, at);
    std::string transcript = transcript_ + "," + std::string{rest};
    if (take_attribute(rest, "c=") != to_base64(header_))
        return unauthenticated("SCRAM's last message must repeat the header of the first");
    // librdkafka before 2.6.1 sends its own part twice.
    if (const std::string_view nonce = take_attribute(rest, "r="); nonce != nonce_ && nonce != client_nonce_ + nonce_)
        return unauthenticated("SCRAM's last message has the nonce of another login");
    return ScramProof{hash_, std::move(transcript), std::move(*proof)};
}

}  // namespace millrace::auth
