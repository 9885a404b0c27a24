// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/retention.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "common/base/text.h"
#include "common/metadata/tree_rules.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/store/paths.h"
#include "controller/store/transaction_store.h"

namespace millrace::controller::retention {

namespace {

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
            if (!share_.is_empty()) {
                if (co_await set_clock()) break;
            }
            if (!stopped_)
                co_await stopping_.wait_until(runtime_.clock, runtime_.clock.now() + kPauseBetweenFirstChecks);
        }
        while (!stopped_ && is_held_) {
            (void)co_await set_clock();
            const std::chrono::nanoseconds pause = age_clock_.is_set() ? kPauseBetweenChecks : kPauseBetweenFirstChecks;
            if (!stopped_ && is_held_)
                co_await stopping_.wait_until(runtime_.clock, runtime_.clock.now() + std::min(pause, period));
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
    spares_failovers_ = tally->has_spared;
    metrics_.streams.set(static_cast<double>(watched_.size()));
    const auto is_kept = [](const auto& one) { return one.second.kept_for_readers; };
    metrics_.kept_for_readers.set(static_cast<double>(std::ranges::count_if(watched_, is_kept)));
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

void Retention::report(const cluster::LoadReport& report) {
    coverage_.note(report, runtime_.clock.now());
    for (const auto& [name, load] : report.streams) {
        const auto found = watched_.find(name);
        // A store reports bytes when they arrive. A large event joins its segment later, so look twice.
        if (found != watched_.end() && !load.segments.empty()) found->second.rounds_awake = 2;
    }
}

Task<Result<void>> Retention::keep_all(std::shared_ptr<Tally> tally) {
    if (share_.is_empty()) {
        watched_.clear();
        is_listed_ = false;
        co_return ok();
    }
    MR_CO_TRY_VOID(co_await set_clock());
    MR_CO_TRY(auto subscribers, co_await store_.subscribers());
    follow_subscribers(std::move(subscribers));
    const store::ChangedPaths changed = co_await changes_.poll();
    Result<void> listed = ok();
    if (changed && is_listed_) {
        follow_paths(*changed);
    } else {
        listed = co_await list_streams();
    }

    const cluster::NameGroups covered = coverage_.take(runtime_.clock.now());
    const std::int64_t now_ms = age_clock_.now_ms();
    std::vector<StreamName> due;
    for (auto& [name, watched] : watched_) {
        if (watched.rounds_awake > 0 || watched.due_ms <= now_ms || !watched.group || !covered[*watched.group])
            due.push_back(name);
        watched.rounds_awake = std::max(watched.rounds_awake - 1, 0);
    }
    co_await keep_some(std::move(due), tally);
    co_return listed;
}

Task<Result<void>> Retention::list_streams() {
    is_listed_ = false;
    MR_CO_TRY(const std::vector<std::string> parts, co_await store_.retention_parts());
    // The visit forgets a stream that has lost its policy or has another holder.
    for (auto& [name, watched] : watched_) watched.due_ms = Keeper::kNow;
    Result<void> listed = ok();
    is_listed_ = true;
    for (const std::string& part : parts) {
        // Continue after an unreadable part. The order is fixed, so it would otherwise starve all later parts.
        const Result<std::vector<StreamName>> more = co_await store_.retention_streams(part);
        if (stopped_) co_return ok();
        if (more) {
            for (const StreamName& name : *more) watch(name);
        } else {
            is_listed_ = false;
            if (listed) listed = more.error();
        }
    }
    co_return listed;
}

void Retention::watch(const StreamName& name) {
    // The share is empty for a moment while ZooKeeper is out of reach.
    if (!share_.holds(name) && !share_.is_empty()) return;
    Watched& watched = watched_[name];
    watched.due_ms = Keeper::kNow;
    if (check_user_name("scope", name.scope) && check_user_name("stream", name.stream))
        watched.group = cluster::name_group_of(name);
}

void Retention::wake(const StreamName& name) {
    if (const auto found = watched_.find(name); found != watched_.end()) found->second.due_ms = Keeper::kNow;
}

void Retention::follow_paths(const std::vector<std::string>& paths) {
    std::set<std::uint64_t> transactions;
    for (const std::string& path : paths) {
        if (!path.starts_with(store::kRoot)) continue;
        const std::string_view node = metadata::name_of(path);
        const std::string_view bucket = metadata::parent_of(path);
        if (const std::optional<StreamName> listed = store::listed_stream(node)) {
            path.starts_with(store::kRetention) ? watch(*listed) : wake(*listed);
        } else if (const std::optional<std::string> stream = store::listed_name(node)) {
            if (const auto scope = store::listed_name(metadata::name_of(metadata::parent_of(bucket))))
                wake({*scope, *stream});
        } else if (path.starts_with(store::kActiveTransactions) && !MR_MUTANT("retention.ignore_commits")) {
            // A commit adds bytes that the stores reported long before.
            const auto number = parse_hex_digits(std::string{metadata::name_of(bucket)} + std::string{node});
            if (number) transactions.insert(*number);
        }
    }
    if (transactions.empty()) return;
    for (auto& [name, watched] : watched_) {
        if (transactions.contains(watched.transactions)) watched.due_ms = Keeper::kNow;
    }
}

void Retention::follow_subscribers(std::shared_ptr<const store::Subscribers> now) {
    const std::shared_ptr<const store::Subscribers> before = std::exchange(subscribers_, now);
    if (before == now) return;
    std::erase_if(warned_kept_, [&now](const StreamName& stream) { return now->of(stream).empty(); });
    const auto identity = [](const store::Subscription& one) { return std::pair{one.by->created, one.by->generation}; };
    for (const auto& list : {before, now}) {
        for (const auto& [name, subscriptions] : list->by_stream) {
            if (!std::ranges::equal(before->of(name), now->of(name), {}, identity, identity)) wake(name);
        }
    }
}

Task<void> Retention::keep_some(std::vector<StreamName> streams, std::shared_ptr<Tally> tally) {
    (void)co_await for_each_at_once(std::move(streams), [this, tally](StreamName stream) -> Task<Result<void>> {
        wake(stream);  // the next round repeats a visit that does not end well
        if (stopped_ || share_.is_empty()) co_return ok();
        Result<Keeper::Visit> visit = Keeper::Visit{.has_policy = false};
        if (share_.holds(stream)) {
            metrics_.checks.add();
            visit = co_await keeper_.keep(stream);
        }
        if (visit && !visit->has_policy) watched_.erase(stream);
        if (const auto found = watched_.find(stream); visit && found != watched_.end()) {
            found->second.due_ms = visit->due_ms;
            found->second.transactions = store::active_node_of(stream, visit->nonce);
            found->second.kept_for_readers = visit->kept_for.has_value();
        }
        if (visit && visit->is_spared) tally->has_spared = true;
        if (visit && visit->kept_for) warn_kept(stream, *visit->kept_for);
        if (stopped_) co_return ok();
        if (visit && visit->obstacle && obstacles_.line(runtime_.clock.now())) {
            MR_LOG_WARN("retention keeps more than its bound, because it cannot read old events",
                        {"stream", stream.to_string()}, {"reason", visit->obstacle->to_string()});
        }
        if (visit) co_return ok();
        metrics_.failures.add();
        ++tally->failed;
        if (!tally->error) {
            tally->first_failed = stream.to_string();
            tally->error = visit.error();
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
