// SPDX-License-Identifier: Apache-2.0
#include "client/group/duties.h"

#include <algorithm>

#include "client/group/balance.h"
#include "client/group/bookmarking.h"
#include "client/group/calls.h"
#include "client/group/config.h"

namespace millrace::client::group {

namespace {

// A Java reader releases one segment at each checkpoint, and at most one a second.
constexpr Millis kJavaRebalanceInterval{1'500};
constexpr Millis kControllerPause{5'000};
constexpr Millis kExamineEndsEvery{10'000};

}  // namespace

std::string random_name(Random& random, const std::string& prefix) {
    std::array<std::byte, 6> bytes{};
    random.fill(bytes);
    return prefix + "-" + to_hex(bytes);
}

bool Duties::must_publish() const {
    const State& state = replica_.state();
    return subscription_of(state.config) == GroupConfig::Subscription::kReleaseAtCheckpoint &&
           !state.checkpoints.last_published;
}

Millis Duties::until_checkpoint(Millis now) {
    const State& state = replica_.state();
    const auto& names = state.checkpoints.names;
    const auto newest = std::find_if_not(names.rbegin(), names.rend(), is_silent);
    if (newest != names.rend() && std::exchange(checkpoint_seen_, *newest) != *newest) checkpoint_seen_at_ = now;
    // The interval starts when a checkpoint ends, so that readers can move segments in between.
    if (!state.checkpoints.pending().empty()) checkpoint_seen_at_ = now;
    Millis interval{state.config.checkpoint_interval_ms};
    if (interval.count() <= 0 || !state.checkpoints.missing.empty()) return Millis::max();
    if (java_reader_needs_checkpoint(state)) interval = std::min(interval, kJavaRebalanceInterval);
    return interval - (now - checkpoint_seen_at_);
}

Millis Duties::add_due(const std::string& reader, Updates& updates) {
    const State& state = replica_.state();
    const Millis now = client_.runtime.clock.uptime();
    const bool published = must_publish() && published_ == std::pair{state.config.generation, state.checkpoints.last};
    if (published) updates.emplace_back(SetPublished{true});
    const bool leads = (state.resetting || (must_publish() && !published)) && *leased_readers(state).begin() == reader;
    const bool ends_due = (now >= ends_.examine_again_at || !ends_examined()) && !finished_streams(state).empty();
    if ((leads || !start_examined() || ends_due) && gate_.inside() == 0 && now >= next_call_at_) {
        gate_.spawn(client_.runtime.executor, [this] { return call_controller(); });
    }
    const Millis left = until_checkpoint(now);
    if (left.count() <= 0) begin_checkpoint(state, random_name(client_.runtime.random, "auto"), updates);
    if (state.config.generation >= reset_generation_) reset_.reset();
    if (reset_) {
        updates.push_back(*reset_);
        keep_mark(state, updates);
    }
    return left;
}

void Duties::add_farewell(Updates& updates) {
    const State& state = replica_.state();
    if (subscription_of(state.config) != GroupConfig::Subscription::kReleaseAtCheckpoint) return;
    if (state.config.checkpoint_interval_ms <= 0 || state.assigned.size() > 1) return;
    begin_checkpoint(state, random_name(client_.runtime.random, "auto"), updates);
}

Task<Result<void>> Duties::publish() {
    if (!must_publish()) co_return ok();
    const State& state = replica_.state();
    std::pair checkpoint{state.config.generation, state.checkpoints.last};
    MR_CO_TRY_VOID(co_await publish_checkpoint(client_, replica_.group(), state.config, checkpoint.second,
                                               finished_streams(state)));
    published_ = std::move(checkpoint);
    co_return ok();
}

Task<Result<void>> Duties::prepare_reset() {
    MR_CO_TRY(const Config config, co_await fetch_config(client_.controller, replica_.group()));
    if (config.generation <= replica_.state().config.generation) co_return ok();
    MR_CO_TRY(reset_, co_await first_state(client_, config));
    reset_generation_ = config.generation;
    co_return ok();
}

Task<Result<void>> Duties::examine_start() {
    if (start_examined()) co_return ok();
    const Config config = replica_.state().config;
    MR_CO_TRY(finished_before_start_, co_await finished_before_start(client_, config));
    examined_generation_ = config.generation;
    co_return ok();
}

bool Duties::ends_examined() const {
    const FinishedStreams finished = finished_streams(replica_.state());
    return finished.empty() || (ends_.generation == replica_.state().config.generation && ends_.streams == finished);
}

std::optional<Error> Duties::replaced_stream() const {
    if (!ends_.replaced || ends_.generation != replica_.state().config.generation) return std::nullopt;
    return Error{ErrorCode::kNotFound, "stream " + ends_.replaced->to_string() +
                                           " was deleted and created again after reader group " +
                                           replica_.group().to_string() + " had read it to its end"};
}

Task<Result<void>> Duties::examine_ends() {
    Ends ends{replica_.state().config.generation, finished_streams(replica_.state())};
    for (const auto& [stream, last] : ends.streams) {
        const Result<bool> replaced = co_await was_replaced(client_, stream, last);
        if (!replaced && is_worth_retry(replaced.error())) co_return replaced.error();
        if (replaced && *replaced) ends.replaced = stream;
    }
    ends.examine_again_at = client_.runtime.clock.uptime() + kExamineEndsEvery;
    ends_ = std::move(ends);
    co_return ok();
}

Result<bool> Duties::free_merges(Updates& updates) const {
    if (!start_examined() || finished_before_start_.empty()) return false;
    const auto completes = [](const Update& update) { return std::holds_alternative<Complete>(update); };
    if (replica_.state().future.empty() && std::ranges::none_of(updates, completes)) return false;
    State next = replica_.state();
    for (const Update& update : updates) MR_TRY_VOID(apply_update(next, update));
    if (!drop_predecessors(next, finished_before_start_)) return false;
    updates = {std::move(next)};
    return true;
}

Task<void> Duties::call_controller() {
    // Failed work stays visible in the state, so a later round retries it.
    auto done = co_await examine_start();
    if (done) done = co_await examine_ends();
    if (done) done = co_await publish();
    const bool resetting = replica_.state().resetting;
    if (resetting) (void)co_await prepare_reset();
    if (!done || resetting) next_call_at_ = client_.runtime.clock.uptime() + kControllerPause;
    replica_.interrupt();
}

}  // namespace millrace::client::group
