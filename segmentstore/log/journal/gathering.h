// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a bookie's journal waits briefly for more entries before it syncs. A steady trickle from many
// containers would otherwise cost a sync, several thread switches and a reply for nearly every entry.
//
// Waiting harms writers that send their next entry only after an acknowledgement. They fall silent during the wait, so
// the journal goes on waiting only while most waits bring an entry in their second half. The length of a wait varies at
// random, or two bookies could take turns at releasing such a writer, and each would see the other's effect as traffic.
// Thread rule: the journal's executor.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

#include "common/runtime/backoff.h"
#include "common/runtime/clock.h"

namespace millrace::log {

class Gathering {
public:
    // Such a batch shares its sync well enough. A load that fills it within a wait needs no waits.
    static constexpr std::size_t kEnoughEntries = 12;
    static constexpr std::size_t kEnoughBytes = 256 * 1024;

    // No entry waits for more than `longest`; 0 turns the waits off.
    Gathering(Clock& clock, Random& random, std::chrono::nanoseconds longest)
        : clock_{clock}, random_{random}, longest_{longest} {}

    // `is_first`: no other record is queued.
    void note_arrival(bool is_first) {
        if (longest_.count() == 0) return;
        last_arrival_ = clock_.now();
        if (is_first) first_arrival_ = last_arrival_;
    }

    // Returns the end of a wait, if the journal should begin one. `was_idle`: the queued entries did not arrive during
    // a sync, as those of a lone writer never do.
    std::optional<MonotonicTime> begin(bool was_idle) {
        if (longest_.count() == 0) return std::nullopt;
        const MonotonicTime now = clock_.now();
        if (credit_ == 0 && (was_idle || now < rests_until_)) return std::nullopt;
        const auto length = std::chrono::nanoseconds{
            static_cast<std::int64_t>(static_cast<double>(longest_.count()) * (1 - kVariation * random_.unit()))};
        second_half_ = first_arrival_ + length / 2;
        // A slow disk gathers entries by itself.
        if (now >= first_arrival_ + length) return std::nullopt;
        return first_arrival_ + length;
    }

    // `had_enough`: the batch filled up before the end of the wait.
    void end(bool had_enough) {
        const bool paid_off = !had_enough && last_arrival_ >= second_half_;
        credit_ = std::clamp(credit_ + (paid_off ? 1 : -kPenalty), 0, kCreditMax);
        if (credit_ == kCreditMax) rests_.reset();
        if (credit_ == 0) rests_until_ = clock_.now() + rests_.next();
    }

private:
    static constexpr double kVariation = 0.4;
    // Three waits in four must pay off.
    static constexpr int kPenalty = 3;
    static constexpr int kCreditMax = 16;

    Clock& clock_;
    Random& random_;
    const std::chrono::nanoseconds longest_;
    MonotonicTime first_arrival_{};
    MonotonicTime last_arrival_{};
    MonotonicTime second_half_{};
    int credit_ = 0;
    Backoff rests_{std::chrono::milliseconds{50}, std::chrono::seconds{2}};
    MonotonicTime rests_until_ = MonotonicTime::min();
};

}  // namespace millrace::log
