// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/retention.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"

namespace millrace::controller::retention {

namespace {

// The approximate limit on stream names held in memory.
constexpr std::size_t kNamesAtOnce = 4096;
// The longest interval between samples of the age clock.
constexpr std::chrono::minutes kPauseBetweenChecks{5};
// A controller that has just started asks the leader for the age clock this often.
constexpr std::chrono::seconds kPauseBetweenFirstChecks{1};
constexpr int kFirstChecks = 10;

}  // namespace

void Retention::start(std::chrono::nanoseconds period) {
    gate_.spawn(runtime_.executor, [this, period]() -> Task<void> {
        // The leader may be starting as well. Retry quickly, so that this neither costs a whole period nor logs a
        // warning.
        for (int look = 0; look < kFirstChecks && !stopped_ && !share_.leads(); ++look) {
            if (!share_.is_empty() && co_await set_clock()) break;
            if (!stopped_)
                co_await stopping_.wait_until(runtime_.clock, runtime_.clock.now() + kPauseBetweenFirstChecks);
        }
        while (!stopped_) {
            const MonotonicTime next = runtime_.clock.now() + period;
            co_await round();
            while (!stopped_ && runtime_.clock.now() < next) {
                co_await stopping_.wait_until(runtime_.clock,
                                              std::min(next, runtime_.clock.now() + kPauseBetweenChecks));
                // Ignore a failure; the next sample makes up for it.
                if (!stopped_) (void)co_await set_clock();
            }
        }
    });
}

Task<void> Retention::round() {
    const MonotonicTime began = runtime_.clock.now();
    auto tally = std::make_shared<Tally>();
    const Result<void> listed = co_await keep_all(tally);
    if (stopped_) co_return;
    metrics_.streams.set(static_cast<double>(tally->streams));
    metrics_.kept_for_readers.set(static_cast<double>(tally->kept_for_readers));
    metrics_.round_seconds.set(std::chrono::duration<double>(runtime_.clock.now() - began).count());
    tell(*tally, listed);
}

Task<Result<void>> Retention::set_clock() {
    if (share_.leads()) co_return co_await age_clock_.look();
    const std::chrono::milliseconds asked = runtime_.clock.uptime();
    Result<records::AgeClockRecord> sample = co_await share_.leaders_age_clock();
    if (sample) age_clock_.follow(std::move(*sample), runtime_.clock.uptime() - asked);
    // An earlier sample stays usable: the clock adds the uptime that has passed on this machine since then.
    if (age_clock_.is_set()) co_return ok();
    co_return std::move(sample).error().while_doing("asking the leader for the age clock");
}

Task<Result<void>> Retention::keep_all(std::shared_ptr<Tally> tally) {
    if (share_.is_empty()) co_return ok();
    MR_CO_TRY_VOID(co_await set_clock());
    MR_CO_TRY(const auto subscribers, co_await store_.subscribers());
    std::erase_if(warned_kept_, [&subscribers](const StreamName& stream) { return subscribers->of(stream).empty(); });
    MR_CO_TRY(const std::vector<std::string> parts, co_await store_.retention_parts());
    std::vector<StreamName> waiting;
    Result<void> listed = ok();
    for (const std::string& part : parts) {
        // Continue after an unreadable part. The order is fixed, so it would otherwise starve all later parts.
        const Result<std::vector<StreamName>> more = co_await store_.retention_streams(part);
        if (more)
            waiting.insert(waiting.end(), more->begin(), more->end());
        else if (listed)
            listed = more.error();
        if (stopped_) co_return ok();
        if (waiting.size() >= kNamesAtOnce) co_await keep_some(std::exchange(waiting, {}), tally);
    }
    co_await keep_some(std::move(waiting), tally);
    co_return listed;
}

Task<void> Retention::keep_some(std::vector<StreamName> streams, std::shared_ptr<Tally> tally) {
    (void)co_await for_each_at_once(std::move(streams), [this, tally](StreamName stream) -> Task<Result<void>> {
        if (stopped_ || !share_.holds(stream)) co_return ok();
        const Result<Keeper::KeptFor> kept = co_await keeper_.keep(stream);
        ++tally->streams;
        if (kept && *kept) {
            ++tally->kept_for_readers;
            warn_kept(stream, **kept);
        }
        if (kept || stopped_) co_return ok();
        metrics_.failures.add();
        ++tally->failed;
        if (!tally->error) {
            tally->first_failed = stream.to_string();
            tally->error = kept.error();
        }
        co_return ok();
    });
}

void Retention::tell(const Tally& tally, const Result<void>& listed) {
    if (listed && tally.failed == 0) return;
    if (!warnings_.line(runtime_.clock.now())) return;
    if (!listed) {
        MR_LOG_WARN("streams with retention cannot be listed", {"reason", listed.error().to_string()});
        return;
    }
    MR_LOG_WARN("retention is held up", {"streams", tally.failed}, {"such_as", *tally.first_failed},
                {"by", tally.error->to_string()});
}

void Retention::warn_kept(const StreamName& stream, const stream::ReaderGroupName& group) {
    if (!warned_kept_.insert(stream).second) return;
    MR_LOG_INFO("events are kept beyond their retention policy, because a reader group has not read them",
                {"stream", stream.to_string()}, {"group", group.to_string()});
}

void Retention::stop() {
    stopped_ = true;
    gate_.shut();
    stopping_.notify_all();
}

Task<void> Retention::close() {
    stop();
    co_await gate_.close();
}

}  // namespace millrace::controller::retention
