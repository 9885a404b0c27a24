// SPDX-License-Identifier: Apache-2.0
//
// Encrypts and signs the stored users, because the metadata goes to ZooKeeper, long-term storage and backups
// (docs/formats/users.md#stored-users). Values; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace millrace::auth {

// Returns a users.key with one line for each line of a token key file. All nodes of a cluster have that file, so each
// can make the same key by itself.
std::string derived_users_key(std::string_view token_key_file);

class SealKeys {
public:
    // Reads lines in the format of token.key. The first key seals, and all keys open. Errors: kInvalidArgument.
    static Result<SealKeys> parse(std::string_view text);

    // REQUIRES: there is a key.
    std::string seal(std::string_view path, std::string_view text) const;
    // Errors: kCorrupt, also for a value of another path; kUnsupported; kFailedPrecondition if the key is missing.
    Result<std::string> open(std::string_view path, std::string_view value) const;
    // Whether the first key has sealed the value.
    bool is_current(std::string_view value) const;
    // In hex digits, in the order of the keys.
    std::vector<std::string> ids() const;

    bool operator==(const SealKeys&) const = default;

private:
    std::vector<std::string> keys_;  // each has the bytes of the key's id, and then those for AES
};

}  // namespace millrace::auth
