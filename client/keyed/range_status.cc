// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/range_status.h"

namespace millrace::client::keyed {

namespace {

// A range whose events wait this long is not calm.
constexpr std::chrono::milliseconds kNoticeableWait{500};
constexpr std::chrono::seconds kLoadWindow{1};
constexpr std::chrono::seconds kStalledAfter{2};

std::int64_t ms_since(MonotonicTime then, MonotonicTime now) {
    return std::max<std::int64_t>(0, std::chrono::floor<std::chrono::milliseconds>(now - then).count());
}

}  // namespace

void RangeStatus::edit(const std::function<void(records::RangeReport&)>& change) {
    const MutexLock lock{mutex_};
    change(facts_);
}

void RangeStatus::end(records::RangeReport::State state) {
    const MutexLock lock{mutex_};
    facts_.set_state(state);
}

void RangeStatus::note_arrival(MonotonicTime now) {
    const MutexLock lock{mutex_};
    if (!waiting_since_) waiting_since_ = now;
}

std::chrono::nanoseconds RangeStatus::note_batch(MonotonicTime now, bool is_empty, bool is_all) {
    const MutexLock lock{mutex_};
    if (waiting_since_ && now - *waiting_since_ >= kNoticeableWait) calm_since_ = now;
    if (is_all || !waiting_since_) waiting_since_ = now;
    if (is_all && is_empty) waiting_since_.reset();
    return now - waiting_since_.value_or(now);
}

void RangeStatus::note_work(std::chrono::nanoseconds time, std::size_t events) {
    const MutexLock lock{mutex_};
    work_ += time;
    events_ += static_cast<std::int64_t>(events);
}

void RangeStatus::set_blocked_since(std::optional<MonotonicTime> time) {
    const MutexLock lock{mutex_};
    blocked_since_ = time;
}

void RangeStatus::set_fitting_since(std::optional<MonotonicTime> time) {
    const MutexLock lock{mutex_};
    fitting_since_ = time;
}

void RangeStatus::note_question(std::size_t input, MonotonicTime now) {
    const MutexLock lock{mutex_};
    unanswered_since_.try_emplace(input, now);
}

void RangeStatus::note_answer(std::size_t input) {
    const MutexLock lock{mutex_};
    unanswered_since_.erase(input);
}

records::RangeReport RangeStatus::report(MonotonicTime now) {
    const MutexLock lock{mutex_};
    if (now - window_since_ >= kLoadWindow) {
        facts_.set_busy(std::chrono::duration<double>{work_} / (now - std::exchange(window_since_, now)));
        if (events_ > 0) facts_.set_event_ns(work_.count() / std::exchange(events_, 0));
        work_ = {};
    }
    records::RangeReport report = facts_;
    report.set_waited_ms(ms_since(waiting_since_.value_or(now), now));
    if (report.waited_ms() < kNoticeableWait.count()) report.set_calm_ms(ms_since(calm_since_, now));
    if (report.waited_ms() < proto::kBehindAfter.count()) report.clear_borders();
    for (const auto& [input, since] : unanswered_since_) {
        if (now - since >= kStalledAfter) report.add_stalled_inputs(static_cast<std::int32_t>(input));
    }
    if (blocked_since_) report.set_blocked_ms(ms_since(*blocked_since_, now));
    if (fitting_since_)
        report.set_fitted_ms(ms_since(*fitting_since_, now));
    else
        report.clear_routing();
    return report;
}

}  // namespace millrace::client::keyed
