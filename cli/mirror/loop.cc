// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/loop.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/telemetry/metrics.h"

namespace millrace::mirror {

namespace {

constexpr std::chrono::seconds kRefreshEvery{2};
constexpr std::chrono::milliseconds kFinishingRefreshEvery{250};
constexpr std::chrono::seconds kSurveyEvery{1};
// Long enough for a source to merge the transactions that it has acknowledged.
constexpr std::chrono::seconds kQuietBeforeFinish{2};
// A refresh that takes longer means that a side does not answer, although no copy may notice that.
constexpr std::chrono::seconds kSlowRefresh{5};
constexpr std::size_t kBusyNamesMax = 5;

using Series = std::vector<std::pair<telemetry::Labels, double>>;

struct MirrorGauges {
    void add(const Progress& copy, double lag_seconds) {
        const telemetry::Labels labels{{"copy", copy.name}};
        state.emplace_back(labels, static_cast<double>(copy.state));
        if (copy.state != Progress::State::kCopying) return;
        lag.emplace_back(labels, lag_seconds);
        bytes.emplace_back(labels, static_cast<double>(copy.behind_bytes));
        records.emplace_back(labels, static_cast<double>(copy.behind_records));
        skipped.emplace_back(labels, static_cast<double>(copy.skipped_offsets));
    }
    void publish() const {
        using telemetry::replace_gauges;
        replace_gauges("millrace_mirror_copy_state", "In a mirror: 0 copying, 1 finished, 2 stopped", state);
        replace_gauges("millrace_mirror_lag_seconds",
                       "In a mirror: how long a stream or topic has lacked events or contact", lag);
        replace_gauges("millrace_mirror_behind_bytes", "In a mirror: bytes that a stream or topic is known to lack",
                       bytes);
        replace_gauges("millrace_mirror_behind_records", "In a mirror: records that a mirror topic lacks", records);
        replace_gauges("millrace_mirror_skipped_records",
                       "In a mirror: offsets at which a topic's source may have dropped unread records", skipped);
    }

    Series state, lag, bytes, records, skipped;
};

telemetry::Counter& copied_counter() {
    return telemetry::counter("millrace_mirror_copied_bytes_total", "In a mirror: bytes that this process has copied");
}

}  // namespace

void Loop::describe_metrics() {
    MirrorGauges gauges;
    gauges.add({.name = "other"}, 0);
    gauges.publish();
    copied_counter();
}

Task<Result<void>> Loop::run() {
    Gate watching;
    watching.spawn(context_.target.runtime.executor, [this] { return watch(); });
    const Result<void> done = co_await work();
    stop();
    co_await watching.close();
    co_return done;
}

void Loop::stop() {
    stopped_ = true;
    stopping_.notify_all();
}

Task<void> Loop::close() {
    for (const auto& source : sources_) co_await source->close();
}

Task<Result<void>> Loop::work() {
    if (context_.is_dry_run) {
        MR_CO_TRY_VOID(co_await refresh());
        co_return co_await settle_account();
    }
    for (bool is_first = true; !stopped_; is_first = false) {
        Result<void> done = co_await refresh();
        bool finished = false;
        if (done && context_.finishes) {
            const Result<bool> tried = co_await try_to_finish();
            if (!tried) done = tried.error();
            finished = tried && *tried;
        }
        if (stopped_) break;
        if (!done && (is_final(done.error()) || (is_first && refreshing_since_))) co_return done;
        trouble_ = done ? "" : done.error().detail();
        if (!done) quiet_since_.reset();
        const Totals totals = survey();
        if (finished || (totals.running == 0 && totals.finished + totals.stopped > 0 && !context_.finishes)) {
            if (totals.stopped == accepted_stops_) co_return ok();
            co_return Error{ErrorCode::kFailedPrecondition,
                            "mirroring has stopped for " + counted(totals.stopped, "item") + "; see above"};
        }
        co_await stopping_.wait_until(clock(),
                                      clock().now() + (context_.finishes ? kFinishingRefreshEvery : kRefreshEvery));
    }
    if (!context_.finishes) co_return ok();
    co_return Error{ErrorCode::kCancelled, "interrupted before the finish was complete. Run the command again"};
}

Task<Result<void>> Loop::refresh() {
    if (!refreshing_since_) refreshing_since_ = clock().now();
    for (const auto& source : sources_) MR_CO_TRY_VOID(co_await source->refresh());
    refreshing_since_.reset();
    co_return ok();
}

Task<Result<bool>> Loop::try_to_finish() {
    const MonotonicTime began = clock().now();
    bool is_quiet = true;
    for (const auto& source : sources_) {
        MR_CO_TRY(const bool caught_up, co_await source->is_caught_up());
        is_quiet = is_quiet && caught_up;
    }
    if (stopped_) co_return false;
    const std::uint64_t bytes = survey().copied_bytes;
    if (std::exchange(quiet_bytes_, bytes) != bytes || !is_quiet) {
        quiet_since_.reset();
    } else if (!quiet_since_) {
        quiet_since_ = clock().now();
    }
    if (!quiet_since_ || began - *quiet_since_ < kQuietBeforeFinish) co_return false;
    MR_CO_TRY_VOID(co_await settle_account());
    for (const auto& source : sources_) MR_CO_TRY_VOID(co_await source->finish());
    co_return true;
}

Task<Result<void>> Loop::settle_account() {
    Account account;
    for (const auto& source : sources_) MR_CO_TRY_VOID(co_await source->account(account));
    accepted_stops_ = survey().stopped;
    for (const auto& [name, state] : reported_) {
        if (state == Progress::State::kStopped)
            account.lacking.emplace(Lack::kCopies, name + " has stopped, for the cause above");
    }
    const auto say = [this](const std::string& line) {
        if (accounted_.insert(line).second) context_.say(line);
    };
    for (const std::string& one : account.copied) say((context_.is_dry_run ? "to copy: " : "copied: ") + one);
    for (const std::string& one : account.remarks) say("note: " + one);
    std::vector<std::string> kinds;
    bool refuses = false;
    for (const auto& [lack, sentence] : account.lacking) {
        const std::string kind{kLackNames.at(static_cast<std::size_t>(lack))};
        if (kinds.empty() || kinds.back() != kind) kinds.push_back(kind);
        if (context_.accepted.contains(lack)) {
            say("accepted (" + kind + "): " + sentence);
        } else {
            warn_("left behind (" + kind + "): " + sentence);
            refuses = true;
        }
    }
    if (!refuses) co_return ok();
    co_return Error{ErrorCode::kFailedPrecondition,
                    std::string{"the move would leave behind what the lines above name"} +
                        (context_.is_dry_run ? "" : ", so nothing was finished") + ". Mend that, or give --accept " +
                        join(kinds, ",")};
}

Task<void> Loop::watch() {
    for (MonotonicTime said = clock().now(); !stopped_;) {
        co_await stopping_.wait_until(clock(), clock().now() + kSurveyEvery);
        if (stopped_) break;
        const Totals totals = survey();
        if (status_every_.count() == 0 || clock().now() - said < status_every_) continue;
        said = clock().now();
        context_.say(status(totals));
        for (const auto& source : sources_) {
            for (const Progress& copy : source->progress()) bytes_at_status_[copy.name] = copy.copied_bytes;
        }
    }
}

Loop::Totals Loop::survey() {
    const MonotonicTime now = clock().now();
    const bool is_cut_off = refreshing_since_ && (!trouble_.empty() || now - *refreshing_since_ > kSlowRefresh);
    Totals totals;
    totals.trouble = trouble_;
    MirrorGauges gauges;
    for (const auto& source : sources_) {
        for (const Progress& copy : source->progress()) {
            const MonotonicTime since =
                std::min(copy.behind_since.value_or(now), is_cut_off ? *refreshing_since_ : now);
            const double lag = std::chrono::duration<double>(now - since).count();
            gauges.add(copy, lag);
            totals.copied_bytes += copy.copied_bytes;
            if (copy.state == Progress::State::kCopying) {
                ++totals.running;
                if (copy.behind_since || copy.copied_bytes != bytes_at_status_[copy.name])
                    totals.busy.push_back(copy.name);
                totals.behind_bytes += copy.behind_bytes;
                totals.behind_records += copy.behind_records;
                totals.lag_seconds = std::max(totals.lag_seconds, lag);
                if (totals.trouble.empty() && !copy.trouble.empty()) totals.trouble = copy.name + ": " + copy.trouble;
                continue;
            }
            const bool has_stopped = copy.state == Progress::State::kStopped;
            ++(has_stopped ? totals.stopped : totals.finished);
            if (!reported_.emplace(copy.name, copy.state).second) continue;
            if (has_stopped) {
                warn_(copy.name + " has stopped: " + copy.trouble);
            } else {
                context_.say(copy.name + " is finished, " +
                             (copy.trouble.empty() ? "and takes writers now" : "but " + copy.trouble));
            }
        }
    }
    gauges.publish();
    if (totals.copied_bytes > counted_bytes_)
        copied_counter().add(totals.copied_bytes - std::exchange(counted_bytes_, totals.copied_bytes));
    return totals;
}

std::string Loop::status(const Totals& totals) const {
    const auto tenths = static_cast<std::uint64_t>(totals.lag_seconds * 10);
    std::string text = "mirroring " + counted(totals.running, "item");
    if (totals.stopped > 0) text += ", " + std::to_string(totals.stopped) + " stopped";
    text += "; " + with_commas(totals.copied_bytes) + " bytes copied; behind by ";
    text += totals.behind_records > 0 ? with_commas(totals.behind_records) + " records"
                                      : with_commas(totals.behind_bytes) + " bytes";
    text += " and " + std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
    if (!totals.trouble.empty()) return text + "; retrying after: " + totals.trouble;
    if (!context_.finishes) return text;
    text += "; the finish waits until the source's writers have stopped";
    std::vector<std::string> busy = totals.busy;
    if (busy.size() > kBusyNamesMax) {
        busy.resize(kBusyNamesMax);
        busy.push_back("and " + with_commas(totals.busy.size() - kBusyNamesMax) + " more");
    }
    return busy.empty() ? text : text + ": " + join(busy, ", ");
}

}  // namespace millrace::mirror
