// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/scaler.h"

#include <algorithm>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/service/decisions.h"
#include "controller/store/partitions.h"
#include "controller/store/records.h"

namespace millrace::controller::scaling {

namespace {

constexpr std::int32_t kEpochsForManualScales = 1000;
// A round starts once every store has reported, so that it has one report from each. The scaler waits at most this long
// for a missing report.
constexpr std::chrono::milliseconds kRoundTimeout{1500};
// Reread periodically, because the report of a policy change may get lost.
constexpr std::chrono::minutes kReadRecordEvery{1};
constexpr std::chrono::seconds kRetryStreamAfter{5};
// If no report on a group of streams arrives for this long, another controller has taken the group over.
constexpr std::chrono::minutes kForgetGroupAfter{1};
// A round ignores the reports with further sets of groups.
constexpr std::size_t kMeasuredMax = 64;
// The limit on bands in the histories of all streams. This many take about 16 MiB.
constexpr std::size_t kHistoryBands = 512 * 1024;
// A round leaves the event loop to appends for a moment, once it has handled this many segments.
constexpr std::size_t kSegmentsPerTurn = 5'000;
constexpr std::chrono::milliseconds kRestBetweenTurns{1};

}  // namespace

Scaler::Scaler(Runtime runtime, store::StreamStore& store, workflow::Engine& engine, Options options,
               std::uint32_t containers, std::function<bool(const StreamName&)> pauses_merges)
    : runtime_{runtime},
      store_{store},
      engine_{engine},
      options_{options},
      containers_{containers},
      pauses_merges_{std::move(pauses_merges)} {
    gate_.spawn(runtime_.executor, [this] { return run(); });
}

void Scaler::report(const cluster::LoadReport& report) {
    if (held_reports_) return held_reports_->push_back(report);
    const MonotonicTime now = runtime_.clock.now();
    const double seconds = std::chrono::duration<double>{report.interval}.count();
    pace_ = report.pace;
    if (std::exchange(groups_, report.groups) != report.groups || !report.streams.empty()) idle_rounds_ = 0;
    auto same = std::ranges::find(measured_, report.groups, &Measured::groups);
    if (same == measured_.end()) {
        if (measured_.size() >= kMeasuredMax) return;
        same = measured_.insert(same, {report.groups, std::vector<double>(containers_)});
    }
    for (const ContainerId container : report.containers) {
        if (container.number() < containers_) same->seconds[container.number()] += seconds;
    }
    for (const auto& [name, load] : report.streams) {
        if (streams_.size() >= kStreamsMax && !streams_.contains(name)) continue;
        Watched& watched = streams_[name];
        watched.group = cluster::name_group_of(name);
        watched.reported_at = watched.covered_at = now;
        watched.load.add(load);
    }
    reported_.notify_all();
}

Task<void> Scaler::run() {
    MonotonicTime next = runtime_.clock.now();
    while (!gate_.closed()) {
        co_await reported_.wait();
        if (runtime_.clock.now() < next && !all_have_reported()) continue;
        next = runtime_.clock.now() + pace_ * kRoundTimeout;
        forget_old();
        co_await for_streams(stale_streams(), &Scaler::read_record);
        std::vector<std::string> planned = co_await end_round();
        co_await for_streams(std::move(planned), &Scaler::start_scale);
        update_metrics();
    }
}

bool Scaler::all_have_reported() const {
    return std::ranges::any_of(measured_, [](const Measured& one) { return std::ranges::min(one.seconds) > 0; });
}

std::vector<double> Scaler::measured_for(std::uint32_t group) const {
    std::vector<double> seconds(containers_);
    for (const Measured& one : measured_) {
        if (one.groups[group]) std::ranges::transform(seconds, one.seconds, seconds.begin(), std::plus{});
    }
    return seconds;
}

void Scaler::forget_old() {
    const MonotonicTime now = runtime_.clock.now();
    cluster::NameGroups covered;
    for (const Measured& one : measured_) covered |= one.groups;
    for (auto& [name, watched] : streams_) {
        if (covered[watched.group]) watched.covered_at = now;
    }
    const bool over_send_limit = streams_.size() > kStreamsMax / 2;
    std::erase_if(streams_, [&](const auto& entry) {
        const Watched& watched = entry.second;
        if (now - watched.covered_at > kForgetGroupAfter) return true;
        const bool is_old = now - watched.reported_at > std::chrono::milliseconds{LoadHistory::kKeepMs};
        return is_old || (over_send_limit && watched.load.is_dormant());
    });
}

std::vector<std::string> Scaler::stale_streams() const {
    const MonotonicTime now = runtime_.clock.now();
    std::vector<std::string> names;
    for (const auto& [name, watched] : streams_) {
        const bool is_due = !watched.load.is_dormant() && watched.reported_at - watched.read_at > kReadRecordEvery;
        if ((watched.load.is_stale() || is_due) && now >= watched.retry_at) names.push_back(name.to_string());
    }
    return names;
}

Task<std::vector<std::string>> Scaler::end_round() {
    std::size_t bands = 1;
    // A column itself costs as much as two bands.
    for (const auto& [name, watched] : streams_)
        bands += 2 + std::min(watched.load.rates().size(), cluster::Heatmap::kBandsMax);
    const std::size_t columns = std::clamp<std::size_t>(kHistoryBands / bands, 4, cluster::Heatmap::kColumnsMax);

    const MonotonicTime now = runtime_.clock.now();
    const std::int64_t ms = now_ms();
    std::vector<std::string> planned;
    std::size_t segments = 0;
    held_reports_.emplace();
    for (auto& [name, watched] : streams_) {
        if (watched.load.is_dormant()) continue;
        if (segments >= kSegmentsPerTurn) {
            segments = 0;
            co_await sleep_for(runtime_.clock, kRestBetweenTurns);
        }
        segments += watched.load.rates().size();
        const std::size_t hot_keys = watched.load.hot_keys();
        const bool is_usual = measured_.size() == 1 && measured_.front().groups[watched.group];
        const std::vector<double> summed = is_usual ? std::vector<double>{} : measured_for(watched.group);
        const bool may_merge = !pauses_merges_ || !pauses_merges_(name);
        watched.plan =
            watched.load.end_round(is_usual ? measured_.front().seconds : summed, ms, columns, pace_, may_merge);
        if (watched.plan && now >= watched.retry_at) planned.push_back(name.to_string());
        if (watched.load.hot_keys() > hot_keys) {
            MR_LOG_INFO("a segment stays above its target, because one routing key has nearly all of its load",
                        {"stream", name.to_string()});
        }
    }
    measured_.clear();
    const bool are_dormant =
        std::ranges::all_of(streams_, [](const auto& one) { return one.second.load.is_dormant(); });
    idle_rounds_ = are_dormant ? std::min(idle_rounds_ + 1, kIdleRounds) : 0;
    const std::vector<cluster::LoadReport> held = *std::exchange(held_reports_, std::nullopt);
    for (const cluster::LoadReport& late : held) report(late);
    co_return planned;
}

void Scaler::update_metrics() {
    std::size_t shown = 0;
    std::size_t hot_keys = 0;
    for (auto& [name, watched] : streams_) {
        const StreamLoad& load = watched.load;
        hot_keys += load.hot_keys();
        if (!load.has_policy() || load.is_dormant() || ++shown > StreamMetrics::kStreamsMax) {
            watched.metrics.reset();
            continue;
        }
        if (!watched.metrics) watched.metrics = std::make_unique<StreamMetrics>(name.to_string());
        watched.metrics->show(load.rates(), load.highest_load());
    }
    metrics_.hot_keys.set(static_cast<double>(hot_keys));
}

// A failure ends the step for this round, because it usually means that the metadata store is unavailable. The stream
// that failed is skipped for some rounds, so a damaged record cannot stop the others.
Task<void> Scaler::for_streams(std::vector<std::string> names, Step step) {
    if (names.empty()) co_return;
    const Result<void> done =
        co_await for_each_at_once(std::move(names), [this, step](std::string text) -> Task<Result<void>> {
            if (gate_.closed()) co_return ok();
            MR_CO_TRY(const StreamName name, StreamName::parse(text));
            Result<void> result = co_await (this->*step)(name);
            if (result) co_return result;
            if (result.error().is(ErrorCode::kNotFound)) {
                streams_.erase(name);
                co_return ok();
            }
            metrics_.failures.add();
            Watched& watched = streams_.at(name);
            watched.load.mark_stale();
            watched.retry_at = runtime_.clock.now() + kRetryStreamAfter;
            co_return std::move(result).error().while_doing("stream " + text);
        });
    if (done || gate_.closed() || !warnings_.line(runtime_.clock.now())) co_return;
    MR_LOG_WARN("automatic scaling is held up", {"reason", done.error().to_string()});
}

Task<Result<void>> Scaler::read_record(StreamName name) {
    streams_.at(name).load.begin_read();
    MR_CO_TRY(const store::StoredStream stream, co_await store_.load(name));
    Watched& watched = streams_.at(name);
    watched.read_at = runtime_.clock.now();
    watched.load.follow(name, stream.record, options_, containers_, now_ms());
    co_return ok();
}

Task<Result<void>> Scaler::start_scale(StreamName name) {
    MR_CO_TRY(store::StoredStream stream, co_await store_.load(name));
    Watched& watched = streams_.at(name);
    watched.load.mark_stale();
    records::StreamRecord now = stream.record;
    if (service::busy(now) || now.state() != records::StreamRecord::ACTIVE || !watched.load.matches(now))
        co_return ok();

    if (stream.current_epoch() >= stream.last_epoch - kEpochsForManualScales) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "its history is nearly full, so it no longer scales automatically. Truncate it, or give it a "
                        "retention policy"};
    }
    const auto outcome =
        store::plan_scale_of(name, stream, watched.plan->request, runtime_.clock.wall_now().time_since_epoch().count());
    if (const auto* refused = std::get_if<stream::ScaleRefused>(&outcome))
        co_return Error{ErrorCode::kFailedPrecondition, refused->why};
    store::begin_scale(now, std::get<stream::ScalePlan>(outcome));
    if (!now.has_topic()) co_return co_await store_scale(name, std::move(stream), std::move(now), *watched.plan);
    if (gate_.closed() || !holding_.insert(name).second) co_return ok();
    // The other streams must not wait for this one's transactions.
    gate_.spawn(runtime_.executor,
                [this, name, stream = std::move(stream), now = std::move(now), plan = *watched.plan]() -> Task<void> {
                    Result<void> done = co_await engine_.hold_transactions(name, now);
                    if (done) done = co_await store_scale(name, stream, now, plan);
                    holding_.erase(name);
                    if (const auto found = streams_.find(name); found != streams_.end())
                        found->second.load.mark_stale();
                    if (done || gate_.closed()) co_return;
                    metrics_.failures.add();
                    if (warnings_.line(runtime_.clock.now()))
                        MR_LOG_WARN("automatic scaling is held up", {"reason", done.error().to_string()});
                });
    co_return ok();
}

Task<Result<void>> Scaler::store_scale(StreamName name, store::StoredStream was, records::StreamRecord now, Plan plan) {
    const int segments = now.current().segments_size() + now.scale().created_size() - now.scale().sealed_size();
    const Result<void> stored = co_await store_.update(name, std::move(was), std::move(now), service::Intent::kBegins);
    // Kick even after a failure, because the write may have taken effect.
    engine_.kick(name);
    if (!stored) co_return service::decide_again(stored.error()) ? ok() : stored;
    metrics_.splits.add(plan.splits);
    metrics_.merges.add(plan.merges);
    MR_LOG_INFO("stream scales to follow its load", {"stream", name.to_string()}, {"splits", plan.splits},
                {"merges", plan.merges}, {"segments", segments});
    co_return ok();
}

Task<Result<cluster::Heatmap>> Scaler::heatmap(StreamName name) {
    MR_CO_TRY(const store::StoredStream stream, co_await store_.load(name));
    const auto found = streams_.find(name);
    if (found == streams_.end() || found->second.load.nonce() != stream.record.nonce()) co_return cluster::Heatmap{};
    co_return found->second.load.history().heatmap(now_ms(), runtime_.clock.wall_now().time_since_epoch().count());
}

cluster::Rates Scaler::rates() const {
    // Without reports, a stream is idle or has moved to another controller.
    const MonotonicTime fresh_from = runtime_.clock.now() - pace_ * std::chrono::seconds{3};
    cluster::Rates rates;
    for (const auto& [name, watched] : streams_) {
        if (watched.reported_at < fresh_from) continue;
        cluster::Rates::Stream stream{.stream = name};
        for (const cluster::Heatmap::Band& band : watched.load.rates()) {
            if (band.bytes_per_second > 0) {
                stream.busy.push_back({watched.load.segment(stream.segments), double{band.events_per_second},
                                       double{band.bytes_per_second}});
            }
            stream.events_per_second += double{band.events_per_second};
            stream.bytes_per_second += double{band.bytes_per_second};
            ++stream.segments;
        }
        cluster::mark_hot_segment(stream);
        if (stream.bytes_per_second > 0) rates.streams.push_back(std::move(stream));
    }
    return rates;
}

std::int64_t Scaler::now_ms() const {
    return std::chrono::duration_cast<std::chrono::milliseconds>(runtime_.clock.now().time_since_epoch()).count();
}

void Scaler::stop() {
    gate_.shut();
    reported_.notify_all();
}

Task<void> Scaler::close() {
    stop();
    co_await gate_.close();
}

}  // namespace millrace::controller::scaling
