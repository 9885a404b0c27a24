// SPDX-License-Identifier: Apache-2.0
//
// The server's side of SCRAM (RFC 5802 and 7677), without channel binding, and the keys that the users file stores for
// it (docs/formats/users.md). Values and pure functions; any thread.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/auth/password.h"

namespace millrace::auth {

enum class ScramHash : std::uint8_t { kSha256, kSha512 };

struct ScramSalt {
    std::string bytes;
    // A client computes these for each connection. Kafka allows 4,096 to 16,384.
    std::uint32_t rounds = 8192;

    static ScramSalt random();
    bool operator==(const ScramSalt&) const = default;
};

// The proof in the client's last message, and the text that it signs.
struct ScramProof {
    ScramHash hash = ScramHash::kSha256;
    std::string transcript;
    std::string bytes;
};

// These keys check a proof, but do not suffice to make one.
struct ScramKeys {
    // Ties them to a PasswordHash, so that they end with it. Keys from Kafka's tools have no tag, and only one hash.
    std::string tag;
    ScramSalt salt;
    std::array<std::string, 2> stored{};  // by ScramHash
    std::array<std::string, 2> server{};

    static ScramKeys of(std::string_view password, const PasswordHash& its_hash, ScramSalt salt);
    static ScramKeys of_salted(ScramHash hash, std::string_view salted, ScramSalt salt);
    // With `only`, the text has no tag and one hash. kInvalidArgument never shows the text.
    static Result<ScramKeys> parse(std::string_view text, std::optional<ScramHash> only = std::nullopt);
    std::string to_string() const;

    bool has(ScramHash hash) const { return !stored.at(static_cast<std::size_t>(hash)).empty(); }
    // The keys of one hash, without the tag.
    ScramKeys part(ScramHash hash) const;
    // Costs the salt's rounds.
    bool matches(std::string_view password) const;
    bool belongs_to(const std::optional<PasswordHash>& password) const;
    // Returns the server's last message if the proof is right.
    std::optional<std::string> check(const ScramProof& proof) const;
};

// One login. All errors are kUnauthenticated, and show no part of a message.
class ScramDialogue {
public:
    static Result<ScramDialogue> begin(ScramHash hash, std::string_view client_first);
    const std::string& name() const { return name_; }
    // Returns the server's first message. REQUIRES: the nonce is new, printable and has no comma.
    std::string challenge(const ScramSalt& salt, std::string_view nonce);
    // REQUIRES: challenge() has run.
    Result<ScramProof> finish(std::string_view client_final) const;

private:
    ScramHash hash_ = ScramHash::kSha256;
    std::string header_;
    std::string name_;
    std::string client_nonce_;
    std::string nonce_;  // of both sides
    std::string transcript_;
};

}  // namespace millrace::auth
