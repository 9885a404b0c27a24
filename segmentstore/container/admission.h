// SPDX-License-Identifier: Apache-2.0
//
// Credits limit how many bytes are admitted and not yet committed, over all containers of a process. Handlers check
// them before they admit an append, so that only appends for which memory and the log have room get an offset.
// Thread rule: one executor. A store with several loops has one object on each; see share().
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/runtime/signal.h"

namespace millrace::container {

class AdmissionCredits {
public:
    explicit AdmissionCredits(std::size_t bytes_max) : bytes_max_{bytes_max} {}

    // Makes the limits count the credits of other loops too. All of them add their bytes to `total`. This loop may
    // always take `own_bytes` of memory, so it never waits for another loop's commits, of which it gets no notice.
    void share(std::atomic<std::size_t>& total, std::size_t own_bytes) {
        total_ = &total;
        own_bytes_ = own_bytes;
    }
    bool is_shared() const { return total_ != nullptr; }

    // Hold a claim from the first check for a request until the request has taken its credits, and do not suspend
    // meanwhile. The checks then all see the other loops and the log as they were at the claim. The other loops see
    // the request's bytes at once, so two loops cannot both use the last room. Without share(), a claim does nothing.
    class [[nodiscard]] Claim {
    public:
        Claim(AdmissionCredits& credits, std::size_t bytes)
            : credits_{credits.is_shared() && !credits.claimed_ ? &credits : nullptr} {
            if (credits_ != nullptr) credits_->begin_claim(bytes);
        }
        Claim(Claim&& other) noexcept : credits_{std::exchange(other.credits_, nullptr)} {}
        Claim& operator=(Claim&&) = delete;
        ~Claim() {
            if (credits_ != nullptr) credits_->end_claim();
        }

    private:
        AdmissionCredits* credits_;
    };

    // Adds a limit. `room()` is how many bytes the log can take now. Appends may not use the last `kept_back` of them,
    // because operations that free space need the log, too: truncations, deletions, and tiering after them. These
    // operations may also use `reserve()`. The caller must notify changed() when there is more room.
    void limit_log(std::function<std::uint64_t()> room, std::uint64_t kept_back,
                   std::function<std::uint64_t()> reserve = nullptr) {
        limits_.push_back({std::move(room), kept_back, std::move(reserve)});
    }

    // Appends wait while the condition holds, even if there is room. The caller must notify changed() when it ends.
    void throttle_while(std::function<bool()> condition) { throttle_condition_ = std::move(condition); }

    bool available() const {
        return memory_takes(0) && log_takes(1) && !(throttle_condition_ && throttle_condition_());
    }
    // Extra credit that lets a throttled connection still send an occasional frame.
    static constexpr std::size_t kReserveBytes = 16 * 1024 * 1024;
    bool reserve_available() const { return memory_takes(kReserveBytes) && log_takes(2); }
    // Admits small operations that eventually free space, such as deletions. They may use all but the last part of the
    // log, which tiering needs in order to free anything. A larger one says how many `bytes` must be free.
    bool available_to_free(std::size_t bytes = 0) const {
        const auto has_room = [this, all = all_taken() + bytes](const Limit& limit) {
            if (!limit.reserve) return room_of(limit) > all + std::min(limit.kept_back / 4, kForTiering);
            return room_of(limit) + (claimed_ ? limit.claimed_reserve : limit.reserve()) > all + kForTiering;
        };
        return memory_takes(0) && std::all_of(limits_.begin(), limits_.end(), has_room);
    }
    bool log_short() const { return !log_takes(1); }

    void take(std::size_t bytes) {
        taken_ += bytes;
        publish();
    }
    void give_back(std::size_t bytes) {
        MR_CHECK(bytes <= taken_);
        taken_ -= bytes;
        publish();
        if (available()) changed_.notify_all();
    }
    // The bytes that this loop has taken.
    std::size_t taken() const { return taken_; }
    std::size_t bytes_max() const { return bytes_max_; }

    // The number of containers that are full or have ever stopped. While it is 0, callers need not check each one.
    std::size_t troubled() const { return troubled_; }
    void change_troubled(bool troubled) {
        MR_CHECK(troubled || troubled_ > 0);
        troubled ? ++troubled_ : --troubled_;
    }

    // Notified when there may be room, and when a container becomes full or stops. Waiters loop over their condition.
    Signal& changed() { return changed_; }

private:
    struct Limit {
        std::function<std::uint64_t()> room;
        std::uint64_t kept_back = 0;
        std::function<std::uint64_t()> reserve;
        // Their values when the current claim began.
        std::uint64_t claimed_room = 0;
        std::uint64_t claimed_reserve = 0;
    };

    static constexpr std::uint64_t kForTiering = 1024 * 1024;

    // Writing the shared total for each small append would slow all loops down, so it moves in steps of this size.
    static constexpr std::size_t kPublishStep = 64 * 1024;

    void publish() {
        if (!is_shared()) return;
        const std::size_t rounded = taken_ / kPublishStep * kPublishStep;
        // The difference may wrap around, which subtracts.
        if (rounded != published_) *total_ += rounded - std::exchange(published_, rounded);
    }
    // A commit reduces the room first and the total afterwards. Reading them in the other order is therefore safe.
    void begin_claim(std::size_t bytes) {
        claimed_bytes_ = bytes >= kPublishStep ? bytes : 0;
        claimed_others_ = (claimed_bytes_ > 0 ? total_->fetch_add(claimed_bytes_) : total_->load()) - published_;
        for (Limit& limit : limits_) {
            limit.claimed_room = limit.room();
            limit.claimed_reserve = limit.reserve ? limit.reserve() : 0;
        }
        claimed_ = true;
    }
    void end_claim() {
        if (claimed_bytes_ > 0) *total_ -= claimed_bytes_;
        claimed_ = false;
    }
    std::uint64_t room_of(const Limit& limit) const { return claimed_ ? limit.claimed_room : limit.room(); }
    std::size_t all_taken() const {
        if (!is_shared()) return taken_;
        return taken_ + (claimed_ ? claimed_others_ : total_->load() - published_);
    }
    bool memory_takes(std::size_t extra) const { return all_taken() < bytes_max_ + extra || taken_ < own_bytes_; }

    // Whether every log has room for the admitted bytes plus `kept_back / part`.
    bool log_takes(std::uint64_t part) const {
        return std::all_of(limits_.begin(), limits_.end(),
                           [&](const Limit& limit) { return room_of(limit) > all_taken() + limit.kept_back / part; });
    }

    const std::size_t bytes_max_;
    std::vector<Limit> limits_;
    std::function<bool()> throttle_condition_;
    std::size_t taken_ = 0;
    std::atomic<std::size_t>* total_ = nullptr;
    std::size_t published_ = 0;  // this loop's part of *total_
    std::size_t own_bytes_ = 0;
    bool claimed_ = false;
    std::size_t claimed_bytes_ = 0;
    std::size_t claimed_others_ = 0;  // the bytes of the other loops when the claim began
    std::size_t troubled_ = 0;
    Signal changed_;
};

}  // namespace millrace::container
