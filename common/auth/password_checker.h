// SPDX-License-Identifier: Apache-2.0
//
// Checks passwords, which arrive with every call, without letting a guesser use up the processor or lock others out.
// docs/internals/decisions/security.md#authentication explains the design.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/auth/attempts.h"
#include "common/auth/users.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/telemetry/metrics.h"

namespace millrace::auth {

class PasswordChecker {
public:
    enum class Verdict : std::uint8_t {
        kRight,
        kWrong,      // also for an unknown user
        kThrottled,  // not checked: too many attempts from this source have failed
        kBusy,       // not checked: too many attempts are waiting, or close() has begun
    };
    struct Outcome {
        Verdict verdict = Verdict::kWrong;
        std::shared_ptr<const User> user;  // only for kRight
        std::size_t index = 0;             // of the right password, as matching_hash() counts
    };

    // The owner may assign to `users` at any time, and then calls forget_removed_users().
    PasswordChecker(Runtime runtime, const Users& users);

    Task<Outcome> check(std::string name, std::string password, std::string peer);
    // Applies the same limits to a SCRAM proof, which needs no slow hash.
    Outcome count_proof(const std::string& name, const std::string& peer, bool is_right);
    void forget_removed_users();
    Task<void> close();

    static telemetry::Counter& hashes_counter();

private:
    struct Attempt {
        std::string name;
        std::string password;
        std::string peer;
        std::string network;
        OneShot<Outcome> outcome;
    };
    struct RightPassword {
        std::string digest;
        std::string stored_keys;  // of the user's hashes at that time
    };
    using Queue = std::deque<std::shared_ptr<Attempt>>;

    std::string digest_of(const Attempt& attempt) const;
    bool is_known_right(const Attempt& attempt, const std::string& digest) const;
    Outcome right_outcome(const std::string& name, const std::string& digest) const;
    Outcome accept(const Attempt& attempt, const std::string& digest);
    Task<void> work();
    Task<void> take_turn(std::string source, Queue& queue);
    // Returns 0 for the password and 1 for the old one, or else the index of the SCRAM keys.
    Task<std::optional<std::size_t>> matching_hash(const Attempt& attempt);

    const Runtime runtime_;
    const Users& users_;
    telemetry::Counter& hashes_ = hashes_counter();
    // The key of all digests. A digest stands for a name, a password and the user's stored hash.
    const std::string digest_key_;

    std::map<std::string, std::array<RightPassword, 2>> right_;     // by user
    Recent<std::string, bool> wrong_{kRememberedMax};               // by digest and network
    Recent<std::string, std::string> connections_{kRememberedMax};  // right digests by user and peer
    Recent<std::string, bool> familiar_{kRememberedMax};            // by user and network, after a right password
    FailureBudget budget_;

    // A source is a network, or a user at a familiar network. An attempt stays in its queue until it has an outcome.
    std::map<std::string, Queue> queues_;
    std::deque<std::string> turns_;  // the keys of queues_; work() runs while there are any, and serves the first
    Gate gate_;
};

}  // namespace millrace::auth
