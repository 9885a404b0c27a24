// SPDX-License-Identifier: Apache-2.0
#include "common/auth/password_checker.h"

#include <algorithm>

#include "common/auth/crypto.h"

namespace millrace::auth {
namespace {

constexpr std::size_t kWrongPasswordsBurst = 10;
constexpr std::chrono::seconds kWrongPasswordInterval{5};
constexpr std::size_t kWaitingPerSourceMax = 128;
// Familiar sources may use twice as many places, so that strangers cannot take all of them.
constexpr std::size_t kWaitingSourcesMax = 64;

// A name contains no ':', so different pairs give different keys.
std::string user_at(const std::string& name, const std::string& place) { return name + ":@" + place; }

std::string stored_keys_of(const std::shared_ptr<const User>& user) {
    std::string stored = user && user->password ? user->password->key : "";
    if (user && user->old_password) stored += user->old_password->key;
    if (user && !user->password) {
        for (const ScramKeys& keys : user->scram) stored += keys.stored[0] + keys.stored[1];
    }
    stored.resize(128);
    return stored;
}

}  // namespace

telemetry::Counter& PasswordChecker::hashes_counter() {
    return telemetry::counter("millrace_auth_password_hashes_total", "Slow password hashes that the server computed.");
}

PasswordChecker::PasswordChecker(Runtime runtime, const Users& users)
    : runtime_{std::move(runtime)},
      users_{users},
      digest_key_{secure_random_bytes(64)},
      budget_{runtime_.clock, kWrongPasswordsBurst, kWrongPasswordInterval} {}

// The stored hash is part of the digest, so a changed or removed password outdates everything remembered about it.
std::string PasswordChecker::digest_of(const Attempt& attempt) const {
    const std::string stored = stored_keys_of(users_.find(attempt.name));
    return hmac_sha512(digest_key_, stored + attempt.name + ":" + attempt.password).substr(0, 32);
}

bool PasswordChecker::is_known_right(const Attempt& attempt, const std::string& digest) const {
    const auto found = right_.find(attempt.name);
    const auto is_same = [&](const RightPassword& known) { return equal_in_constant_time(known.digest, digest); };
    return found != right_.end() && std::ranges::any_of(found->second, is_same);
}

PasswordChecker::Outcome PasswordChecker::right_outcome(const std::string& name, const std::string& digest) const {
    const auto known = right_.find(name);
    const bool is_old = known != right_.end() && known->second[1].digest == digest;
    return {Verdict::kRight, users_.find(name), is_old ? 1u : 0u};
}

PasswordChecker::Outcome PasswordChecker::accept(const Attempt& attempt, const std::string& digest) {
    connections_.put(user_at(attempt.name, attempt.peer), digest);
    familiar_.put(user_at(attempt.name, attempt.network), true);
    return right_outcome(attempt.name, digest);
}

Task<PasswordChecker::Outcome> PasswordChecker::check(std::string name, std::string password, std::string peer) {
    if (gate_.closed()) co_return Outcome{Verdict::kBusy, nullptr};
    const auto attempt = std::make_shared<Attempt>();
    attempt->name = std::move(name);
    attempt->password = std::move(password);
    attempt->peer = std::move(peer);
    const std::string digest = digest_of(*attempt);

    // No limit applies to a connection that has shown the right password. One wrong password ends that privilege.
    const std::string connection = user_at(attempt->name, attempt->peer);
    if (const std::string* shown = connections_.find(connection)) {
        if (equal_in_constant_time(*shown, digest)) co_return right_outcome(attempt->name, digest);
        connections_.erase(connection);
    }
    // A client that repeats an outdated password is not guessing, so it costs its neighbours nothing.
    attempt->network = network_of(attempt->peer);
    if (wrong_.find(digest + attempt->network) != nullptr) co_return Outcome{Verdict::kWrong, nullptr};

    const std::string user_here = user_at(attempt->name, attempt->network);
    const bool familiar = familiar_.find(user_here) != nullptr;
    const std::string source = familiar ? user_here : attempt->network;
    const std::size_t left = budget_.left(source);
    if (left == 0) co_return Outcome{Verdict::kThrottled, nullptr};
    const auto queue = queues_.find(source);
    const std::size_t waiting = queue == queues_.end() ? 0 : queue->second.size();
    if (waiting >= kWaitingPerSourceMax || (waiting == 0 && queues_.size() >= kWaitingSourcesMax * (familiar ? 2 : 1)))
        co_return Outcome{Verdict::kBusy, nullptr};

    // A miss in the cache tells a guesser that the guess is wrong. So look only if the budget will pay for a miss.
    if (waiting < left && is_known_right(*attempt, digest)) co_return accept(*attempt, digest);

    if (queues_.empty()) gate_.spawn(runtime_.executor, [this] { return work(); });
    if (queue == queues_.end()) turns_.push_back(source);
    queues_[source].push_back(attempt);
    co_return co_await attempt->outcome.wait();
}

PasswordChecker::Outcome PasswordChecker::count_proof(const std::string& name, const std::string& peer, bool is_right) {
    const std::string network = network_of(peer);
    const std::string user_here = user_at(name, network);
    const std::string source = familiar_.find(user_here) != nullptr ? user_here : network;
    if (budget_.left(source) == 0) return {Verdict::kThrottled, nullptr};
    if (!is_right) {
        budget_.charge(source);
        return {Verdict::kWrong, nullptr};
    }
    familiar_.put(user_here, true);
    return {Verdict::kRight, users_.find(name)};
}

// Computes one hash at a time, so that the blocking pool keeps a thread for the metadata store.
Task<void> PasswordChecker::work() {
    while (!turns_.empty()) {
        const std::string source = turns_.front();
        Queue& queue = queues_.at(source);
        co_await take_turn(source, queue);
        turns_.pop_front();
        if (queue.empty())
            queues_.erase(source);
        else
            turns_.push_back(source);
    }
}

// Answers the source's attempts in order, until the queue is empty or an attempt needs a second hash.
Task<void> PasswordChecker::take_turn(std::string source, Queue& queue) {
    for (bool hashed = false; !queue.empty();) {
        const std::shared_ptr<Attempt> attempt = queue.front();
        const std::string digest = digest_of(*attempt);
        if (gate_.closed()) {
            attempt->outcome.set({Verdict::kBusy, nullptr});
        } else if (wrong_.find(digest + attempt->network) != nullptr) {
            attempt->outcome.set({Verdict::kWrong, nullptr});
        } else if (budget_.left(source) == 0) {
            attempt->outcome.set({Verdict::kThrottled, nullptr});
        } else if (is_known_right(*attempt, digest)) {
            attempt->outcome.set(accept(*attempt, digest));
        } else {
            if (std::exchange(hashed, true)) co_return;
            const std::string stored = stored_keys_of(users_.find(attempt->name));
            const std::optional<std::size_t> right = co_await matching_hash(*attempt);
            // The next pass of the loop answers, from the users of that moment.
            if (right) {
                // HMAC pads short keys and hashes long ones, so a password has several spellings. Without a charge, a
                // user who alternates them would get a slow hash for every call.
                RightPassword& known = right_[attempt->name][*right];
                if (known.stored_keys == stored) budget_.charge(source);
                known = {digest, stored};
            } else {
                wrong_.put(digest + attempt->network, true);
                budget_.charge(source);
            }
            continue;
        }
        queue.pop_front();
    }
}

// Every failure costs as many rounds as the file's slowest hash, so the time does not show which users exist.
Task<std::optional<std::size_t>> PasswordChecker::matching_hash(const Attempt& attempt) {
    hashes_.add();
    auto compute = [user = users_.find(attempt.name), password = attempt.password,
                    rounds = users_.most_rounds()]() -> std::optional<std::size_t> {
        if (user && user->password && user->password->matches(password)) return 0;
        if (user && user->old_password && user->old_password->matches(password)) return 1;
        for (std::size_t i = 0; user && !user->password && i < user->scram.size(); ++i)
            if (user->scram[i].matches(password)) return i;
        const std::uint32_t spent = user ? user->rounds() : 0;
        if (spent < rounds) pbkdf2_sha256(password, "a salt for nobody", rounds - spent, 32);
        return std::nullopt;
    };
    co_return co_await run_blocking(runtime_.blocking, std::move(compute));
}

void PasswordChecker::forget_removed_users() {
    std::erase_if(right_, [this](const auto& entry) { return users_.find(entry.first) == nullptr; });
}

Task<void> PasswordChecker::close() { co_await gate_.close(); }

}  // namespace millrace::auth
