// SPDX-License-Identifier: Apache-2.0
//
// Credits limit how many bytes are admitted and not yet committed, over all containers of a process. Sessions check
// them before they hand over an append, so that only appends for which memory and the log have room get an offset.
// Thread rule: one executor.
#pragma once

#include <algorithm>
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
        return taken_ < bytes_max_ && log_takes(1) && !(throttle_condition_ && throttle_condition_());
    }
    // Extra credit that lets a throttled connection still send an occasional frame.
    static constexpr std::size_t kReserveBytes = 16 * 1024 * 1024;
    bool reserve_available() const { return taken_ < bytes_max_ + kReserveBytes && log_takes(2); }
    // Admits small operations that eventually free space, such as deletions. They may use all but the last part of the
    // log, which tiering needs in order to free anything.
    bool available_to_free() const {
        return taken_ < bytes_max_ &&
               std::all_of(
                   limits_.begin(), limits_.end(),
                   [this](const Limit& limit) {
                       if (!limit.reserve) return limit.room() > taken_ + std::min(limit.kept_back / 4, kForTiering);
                       return limit.room() + limit.reserve() > taken_ + kForTiering;
                   });
    }
    bool log_short() const { return !log_takes(1); }

    void take(std::size_t bytes) { taken_ += bytes; }
    void give_back(std::size_t bytes) {
        MR_CHECK(bytes <= taken_);
        taken_ -= bytes;
        if (available()) changed_.notify_all();
    }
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
    };

    static constexpr std::uint64_t kForTiering = 1024 * 1024;

    // Whether every log has room for the admitted bytes plus `kept_back / part`.
    bool log_takes(std::uint64_t part) const {
        return std::all_of(limits_.begin(), limits_.end(),
                           [&](const Limit& limit) { return limit.room() > taken_ + limit.kept_back / part; });
    }

    const std::size_t bytes_max_;
    std::vector<Limit> limits_;
    std::function<bool()> throttle_condition_;
    std::size_t taken_ = 0;
    std::size_t troubled_ = 0;
    Signal changed_;
};

}  // namespace millrace::container
