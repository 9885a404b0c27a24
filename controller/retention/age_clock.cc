// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/age_clock.h"

#include <chrono>
#include <cmath>
#include <cstdlib>
#include <string>
#include <utility>

#include "common/base/check.h"
#include "common/telemetry/log.h"

namespace millrace::controller::retention {

namespace {

constexpr std::int64_t ms(std::chrono::milliseconds duration) { return duration.count(); }

constexpr std::int64_t kRecordEveryMs = ms(std::chrono::minutes{10});
constexpr std::int64_t kEvenForMs = ms(std::chrono::hours{1});
// Ignore smaller jumps: time servers make such corrections routinely, and they do not matter for retention.
constexpr std::int64_t kJumpMs = ms(std::chrono::seconds{10});
// 2025-01-01. A machine without a clock battery boots in 1970, or at the build date of its system.
constexpr std::int64_t kBeforeThisProgramMs = 1'735'689'600'000;
constexpr int kOffTimesMax = 64;
constexpr int kJumpsMax = 16;
// A node shows its clock at least this often.
constexpr std::int64_t kSkewLastsMs = ms(std::chrono::minutes{5});

void note_jump(records::AgeClockRecord& record, std::int64_t by_ms, std::int64_t wall_ms) {
    auto& jumps = *record.mutable_jumps();
    if (by_ms < 0) {
        // Only a return to the time before a jump shows that jump to have been the error.
        if (jumps.empty() || jumps.rbegin()->until_ms() <= wall_ms) return;
        by_ms += jumps.rbegin()->by_ms();
        jumps.RemoveLast();
        if (by_ms < kJumpMs) return;
    }
    records::ClockJumpRecord& jump = *jumps.Add();
    jump.set_until_ms(wall_ms);
    jump.set_by_ms(by_ms);
    if (jumps.size() <= kJumpsMax) return;
    jumps[1].set_by_ms(jumps[0].by_ms() + jumps[1].by_ms());
    jumps.DeleteSubrange(0, 1);
}

}  // namespace

Task<Result<void>> AgeClock::look() {
    if (source_ != Source::kOwn) MR_CO_TRY_VOID(co_await begin());
    const std::int64_t uptime = uptime_ms();
    const std::int64_t wall = wall_ms();
    const std::int64_t passed = uptime - now_.uptime_ms();
    now_.set_uptime_ms(uptime);
    now_.set_time_ms(now_.time_ms() + passed);
    now_.set_wall_ms(now_.wall_ms() + passed);

    const std::int64_t jumped = wall - (seen_wall_ms_ + passed);
    seen_wall_ms_ = wall;
    bool record = now_.time_ms() - recorded_ms_ >= kRecordEveryMs;
    if (std::abs(jumped) >= kJumpMs) {
        // Round, because both clocks are truncated to milliseconds and a jump can appear 1 ms shorter.
        MR_LOG_WARN("the wall clock jumped", {"by_seconds", std::lround(static_cast<double>(jumped) / 1000)},
                    {"retention", "the ages of events do not change"});
        note_jump(now_, jumped, wall);
        even_since_ms_ = uptime;
        record = true;
    }
    if (now_.unmeasured_run() == 0) {
        now_.set_wall_ms(std::max(now_.wall_ms(), wall));
    } else if (uptime - even_since_ms_ >= kEvenForMs) {
        measure(wall);
        record = true;
    }
    if (!record) co_return ok();
    const std::int64_t recorded = now_.time_ms();
    // A failed write does not stop retention; the next look() retries it.
    if (co_await store_.update_age_clock(now_)) recorded_ms_ = recorded;
    co_return ok();
}

void AgeClock::follow(records::AgeClockRecord sample, std::chrono::milliseconds delay) {
    now_ = std::move(sample);
    now_.set_uptime_ms(uptime_ms());
    lag_ms_ = delay.count();
    source_ = Source::kLeader;
}

// Either clock may be the one that is behind.
void AgeClock::compare(std::int64_t other_wall_ms) {
    if (source_ != Source::kOwn || other_wall_ms <= 0) return;
    const std::int64_t by_ms = std::abs(wall_ms() - other_wall_ms);
    if (by_ms < kJumpMs) return;
    auto& skews = *now_.mutable_skews();
    while (!skews.empty() && skews.rbegin()->by_ms() <= by_ms) skews.RemoveLast();
    if (skews.size() < kJumpsMax) skews.Add()->set_by_ms(by_ms);
    skews.rbegin()->set_until_ms(now_ms() + kSkewLastsMs);
    recorded_ms_ = 0;
}

std::optional<records::AgeClockRecord> AgeClock::sample() const {
    if (source_ != Source::kOwn) return std::nullopt;
    records::AgeClockRecord sample = now_;
    sample.set_time_ms(running_ms());
    return sample;
}

void AgeClock::stamp(records::RetentionCutRecord& cut) const {
    // A stamp that is too early would make the cut look older than it is.
    cut.set_time_ms(running_ms() + lag_ms_);
    cut.set_run(now_.run());
}

bool AgeClock::from_future(const records::RetentionCutRecord& cut) const {
    // Check only cuts of older versions (run 0). After a power failure this clock resumes from its last persisted
    // value, so its own cuts may legitimately be ahead of it.
    return cut.run() == 0 && cut.time_ms() > running_ms();
}

std::int64_t AgeClock::now_ms() const { return running_ms() + off_ms_until(now_.run()); }

std::int64_t AgeClock::time_ms(const records::RetentionCutRecord& cut) const {
    // A later leader stamped the cut, and its clock may be behind the one that this controller still follows.
    if (source_ == Source::kLeader && cut.run() > now_.run()) return now_ms();
    return cut.time_ms() + off_ms_until(cut.run());
}

std::int64_t AgeClock::safe_wall_ms(std::int64_t time_ms) const {
    records::AgeClockRecord known = now_;
    const std::int64_t unseen = wall_ms() - (seen_wall_ms_ + uptime_ms() - now_.uptime_ms());
    if (source_ == Source::kOwn && std::abs(unseen) >= kJumpMs) note_jump(known, unseen, wall_ms());
    time_ms = std::max<std::int64_t>(time_ms, 0);
    std::int64_t skew_ms = 0;
    for (const records::ClockJumpRecord& skew : known.skews()) {
        if (!is_set() || std::min(time_ms, wall_ms()) - wall_ms() + now_ms() <= skew.until_ms())
            skew_ms = std::max(skew_ms, skew.by_ms());
    }
    for (auto jump = known.jumps().rbegin(); jump != known.jumps().rend(); ++jump) {
        if (time_ms <= jump->until_ms()) time_ms -= std::clamp<std::int64_t>(jump->by_ms(), 0, time_ms);
    }
    return time_ms - std::min(skew_ms, time_ms);
}

std::int64_t AgeClock::running_ms() const {
    MR_CHECK(is_set());
    return now_.time_ms() + uptime_ms() - now_.uptime_ms();
}

std::int64_t AgeClock::off_ms_until(std::uint32_t run) const {
    std::int64_t off_ms = 0;
    for (const records::OffTimeRecord& off : now_.off()) {
        if (off.run() <= run) off_ms += off.off_ms();
    }
    return off_ms;
}

Task<Result<void>> AgeClock::begin() {
    Result<records::AgeClockRecord> stored = co_await store_.age_clock();
    if (!stored && !stored.error().is(ErrorCode::kCorrupt)) co_return std::move(stored).error();
    if (!stored) MR_LOG_WARN("the ages of events are estimated again", {"reason", stored.error().to_string()});
    // The stored record is up to ten minutes old. A follower that has become the leader knows a more recent value of
    // the previous leader's clock.
    const bool followed = source_ == Source::kLeader && stored && stored->run() == now_.run();
    const std::int64_t unrecorded_ms = followed ? std::max<std::int64_t>(running_ms() - stored->time_ms(), 0) : 0;
    source_ = Source::kNone;
    now_ = stored ? std::move(*stored) : records::AgeClockRecord{};
    const std::int64_t uptime = uptime_ms();
    const std::int64_t wall = wall_ms();
    const std::string boot = clock_.boot_id();
    if (now_.run() != 0 && !boot.empty() && now_.boot_id() == boot && now_.uptime_ms() <= uptime) {
        recorded_ms_ = now_.time_ms();
        // Report a forward jump that happened while no server ran. A backward jump may have been reported already.
        seen_wall_ms_ = std::min(now_.wall_ms(), wall - (uptime - now_.uptime_ms()));
    } else {
        if (now_.run() == 0) {
            // The newest cut shows when a server last ran.
            MR_CO_TRY(const records::RetentionCutRecord latest, co_await store_.latest_retention_cut(wall));
            now_.set_run(latest.run());
            now_.set_time_ms(latest.time_ms());
            now_.set_wall_ms(latest.time_ms());
        }
        now_.set_run(now_.run() + 1);
        now_.set_time_ms(now_.time_ms() + unrecorded_ms);
        now_.set_wall_ms(now_.wall_ms() + unrecorded_ms);
        if (now_.time_ms() == 0) {  // no cuts exist yet, so the downtime does not matter
            now_.set_time_ms(wall);
            now_.set_wall_ms(wall);
        } else if (now_.unmeasured_run() == 0) {
            now_.set_unmeasured_run(now_.run());
            MR_LOG_INFO(
                "the downtime counts towards the age of events only after the wall clock has run steadily for an hour");
        }
        now_.set_boot_id(boot);
        now_.set_uptime_ms(uptime);
        seen_wall_ms_ = wall;
    }
    even_since_ms_ = uptime;
    source_ = Source::kOwn;
    lag_ms_ = 0;
    co_return ok();
}

void AgeClock::measure(std::int64_t wall_ms) {
    const std::int64_t off_ms = now_.wall_ms() < kBeforeThisProgramMs ? 0 : wall_ms - now_.wall_ms();
    if (off_ms > 0) {
        records::OffTimeRecord& off = *now_.add_off();
        off.set_run(now_.unmeasured_run());
        off.set_off_ms(off_ms);
        MR_LOG_INFO("the downtime was added to the age of events", {"seconds", off_ms / 1000});
    } else {
        MR_LOG_WARN(
            "the wall clock does not show how long the server was down, so the downtime does not count towards the age "
            "of events");
    }
    if (now_.off_size() > kOffTimesMax) {
        // Merge the two oldest downtimes. Cuts taken between them then appear younger than they are, which is safe.
        now_.mutable_off(0)->set_off_ms(now_.off(0).off_ms() + now_.off(1).off_ms());
        now_.mutable_off()->DeleteSubrange(1, 1);
    }
    now_.set_wall_ms(std::max(now_.wall_ms(), wall_ms));
    now_.set_unmeasured_run(0);
}

}  // namespace millrace::controller::retention
