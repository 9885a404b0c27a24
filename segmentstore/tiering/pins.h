// SPDX-License-Identifier: Apache-2.0
//
// What a container keeps for the moments of backups (docs/formats/backup.md#the-moment). A pause of its snapshots keeps
// the log's tail until the backup has read it, and a pin keeps the objects. Both end by themselves.
// Thread rule: the container's executor.
#pragma once

#include <algorithm>
#include <map>
#include <optional>

#include "common/runtime/clock.h"
#include "segmentstore/state/snapshot.h"
#include "segmentstore/tiering/steps.h"

namespace millrace::tiering {

class Pins {
public:
    static constexpr std::chrono::nanoseconds kPauseMax = std::chrono::seconds{60};
    static constexpr std::size_t kMomentsMax = 16;

    // These times fit into the margin that Mover leaves in an erasure.
    Pins(Clock& clock, const TieringOptions& options)
        : clock_{clock},
          pause_{std::min(kPauseMax, options.erase_within / 16)},
          life_{std::max(pause_, options.grace)} {}

    // Returns false if there are too many moments.
    bool pause(std::uint64_t moment) {
        const MonotonicTime now = clock_.now();
        std::erase_if(pins_, [now](const auto& one) { return one.second.until <= now; });
        if (pins_.size() < kMomentsMax) pins_.try_emplace(moment, Pin{now, now + pause_});
        return pins_.contains(moment);
    }
    // Succeeds once after pause().
    bool pin(std::uint64_t moment, const container::Anchor& anchor) {
        const auto found = pins_.find(moment);
        if (found == pins_.end() || found->second.anchor) return false;
        found->second = {clock_.now(), clock_.now() + life_, anchor};
        return true;
    }
    void resume(std::uint64_t moment) {
        if (const auto found = pins_.find(moment); found != pins_.end()) found->second.paused_at.reset();
    }
    void end(std::uint64_t moment) { pins_.erase(moment); }

    // Writers may be waiting for an urgent snapshot, so it waits less.
    MonotonicTime paused_until(bool is_urgent) const {
        MonotonicTime until = MonotonicTime::min();
        for (const auto& [moment, pin] : pins_) {
            if (pin.paused_at) until = std::max(until, *pin.paused_at + (is_urgent ? pause_ / 6 : pause_));
        }
        return until;
    }
    MonotonicTime kept_until(const container::ObjectTable::Object& dead) const {
        MonotonicTime until = MonotonicTime::min();
        for (const auto& [moment, pin] : pins_) {
            if (pin.anchor && (dead.snapshot ? pin.anchor->names(dead.id) : dead.dead_since > pin.anchor->lsn))
                until = std::max(until, pin.until);
        }
        return until;
    }

private:
    struct Pin {
        std::optional<MonotonicTime> paused_at;
        MonotonicTime until;
        std::optional<container::Anchor> anchor{};
    };

    Clock& clock_;
    const std::chrono::nanoseconds pause_;
    const std::chrono::nanoseconds life_;
    std::map<std::uint64_t, Pin> pins_;
};

}  // namespace millrace::tiering
