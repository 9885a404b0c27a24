// SPDX-License-Identifier: Apache-2.0
//
// The seam between the loop of `millrace mirror` and the kinds of things that it copies
// (docs/internals/decisions/mirror.md). Thread rule: the executor of the target's client.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cli/mirror/account.h"
#include "client/client_core.h"

namespace millrace::mirror {

// Whether a repeat cannot help.
inline bool is_final(const Error& error) {
    return !client::is_worth_retry(error) || error.is(ErrorCode::kFailedPrecondition);
}

// After a failover, an old mirror meets the stream that the programs use now.
inline constexpr const char* kTargetMayBeLive =
    "Programs may be using it, as after a failover; then end this mirror. To mirror anew, choose another scope with "
    "--into, or delete it once nobody needs it";

// Precedes the cause.
inline constexpr const char* kPositionsWait =
    "groups and bookmarks stay behind, because a failover would skip their output: ";

// The state of one copy.
struct Progress {
    enum class State : std::uint8_t {
        kCopying,
        kFinished,  // it is an ordinary stream now
        kStopped,   // it cannot go on; `trouble` has the cause and the remedy
    };

    std::string name;  // in the target, as SCOPE/NAME
    State state = State::kCopying;
    std::uint64_t copied_bytes = 0;  // by this process
    std::uint64_t behind_bytes = 0;  // that the source is known to have beyond the copy
    std::uint64_t behind_records = 0;
    std::uint64_t skipped_offsets = 0;
    // Since then the copy lacks something, or has no contact with one of the two sides. Empty while it is up to date.
    std::optional<MonotonicTime> behind_since{};
    std::string trouble{};  // while it is copying: the error that it retries
};

struct Context {
    client::ClientCore& target;
    // Prints a sentence with the time.
    std::function<void(const std::string&)> say;
    bool copies_truncations = true;
    bool finishes = false;    // the command has --finish or --dry-run
    bool is_dry_run = false;  // the loop calls only refresh() and account(), once, and they change nothing
    std::set<Lack> accepted{};
    bool copies_registry = false;
};

// The loop makes one call at a time, except for progress() and close(). It repeats a failed call, and ends the
// command if the error is_final(). The fault of a single copy belongs in its Progress.
class Source {
public:
    virtual ~Source() = default;

    // Starts a copy in the background for each new match, and copies settings, truncations and positions. The loop
    // calls it every few seconds.
    virtual Task<Result<void>> refresh() = 0;
    // Asks the source anew. Returns true if each running copy holds all that the source has.
    virtual Task<Result<bool>> is_caught_up() = 0;
    // Copies the positions a last time, and lists what the running copies have and lack. The loop calls it once all
    // sources have been caught up, without a new byte, for two seconds.
    virtual Task<Result<void>> account(Account& account) = 0;
    // Makes each running copy an ordinary stream. It follows if the user accepts the accounts of all sources.
    virtual Task<Result<void>> finish() = 0;

    virtual std::vector<Progress> progress() const = 0;
    // Ends all calls and all copies. The loop has begun to close the target's client.
    virtual Task<void> close() = 0;
};

}  // namespace millrace::mirror
