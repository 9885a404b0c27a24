// SPDX-License-Identifier: Apache-2.0
#include "client/group/member.h"

#include <algorithm>

#include "client/group/config.h"
#include "client/group/group_history.h"
#include "client/group/plan.h"
#include "client/group/worker_marks.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::client::group {

namespace {

constexpr Millis kBatchingPerReader{10};

Result<void> check_duration(const std::string& what, Millis value, Millis least) {
    if (value >= least && value <= kTakeoverMax) return ok();
    return Error{ErrorCode::kInvalidArgument, "the reader's " + what + " is " + std::to_string(value.count()) +
                                                  " ms; it can be " + spell_duration(least) + " to 1 h"};
}

}  // namespace

Task<Result<std::shared_ptr<Member>>> Member::join(ClientCore& client, GroupName group, GroupReaderOptions options,
                                                   bool with_bookmark) {
    if (options.name.empty()) options.name = random_name(client.runtime.random, "reader");
    MR_CO_TRY_VOID(check_group_name(group));
    MR_CO_TRY_VOID(check_user_name("reader", options.name));
    MR_CO_TRY_VOID(check_duration("takeover timeout", options.takeover_timeout, kTakeoverMin));
    MR_CO_TRY_VOID(check_duration("store interval", options.store_interval, Millis{10}));
    MR_CO_TRY_VOID(check_reader_memory("GroupReaderOptions::memory_bytes", options.memory_bytes));
    auto member = std::make_shared<Member>(client, std::move(group), options, with_bookmark);
    member->gate_.spawn(client.runtime.executor, [self = member.get()] { return self->run(); });
    while (!member->heartbeat_at_ && !member->ended_) co_await member->changed_.wait();
    // The caller should hear at once if the server refuses the bookmark. Other failures may pass.
    const MonotonicTime deadline = client.runtime.clock.now() + client.timeouts.connect;
    while (with_bookmark && !member->bookmarking_->bookmark() && !member->ended_ &&
           client.runtime.clock.now() < deadline)
        co_await member->changed_.wait_until(client.runtime.clock, deadline);
    if (!member->ended_) co_return member;
    const Error reason = member->inbox_.failure().value_or(*member->ended_);
    co_await member->stop();
    co_return reason;
}

Member::Member(ClientCore& client, GroupName group, const GroupReaderOptions& options, bool with_bookmark)
    : client_{client},
      lease_{options.name, options.takeover_timeout, client.runtime.random.next()},
      store_interval_{options.store_interval},
      replica_{client, std::move(group)},
      inbox_{client.runtime.executor, options,
             [self = self_] {
                 if (*self != nullptr) (*self)->wake();
             }},
      feed_{client, replica_.state(), inbox_, options.memory_bytes},
      duties_{client, replica_},
      windows_{client} {
    if (with_bookmark) bookmarking_.emplace(client, replica_, lease_, [this] { wake(); });
}

// A busy loop needs no wake-up: it plans again before it waits.
void Member::wake() {
    replica_.interrupt();
    changed_.notify_all();
}

void Member::report_loss() {
    inbox_.report_loss();
    if (!bookmarking_) return;
    bookmarking_->end_stay();
    // No commit is due for the segments that the reader has lost.
    inbox_.settle();
}

Task<void> Member::run() {
    Clock& clock = client_.runtime.clock;
    Retry retry = client_.segment_retry(true);
    while (!ended_) {
        retry.trying();
        const auto done = co_await round();
        if (done) {
            retry.worked();
            continue;
        }
        const Error& error = done.error();
        const bool permanent =
            !is_worth_retry(error) || error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kFailedPrecondition);
        if (permanent || !heartbeat_at_) co_return end(error);
        const auto pause = retry.failed(error, "reaching reader group " + replica_.group().to_string());
        if (!pause) co_return end(pause.error());
        stale_ = true;
        if (!ended_) co_await changed_.wait_until(clock, clock.now() + *pause);
    }
}

Task<Result<void>> Member::round() {
    Clock& clock = client_.runtime.clock;
    if (std::exchange(stale_, false)) MR_CO_TRY_VOID(co_await replica_.refresh());
    if (!heartbeat_at_ && conflicts_ == 0) MR_CO_TRY_VOID(co_await check_group_history(client_, replica_));
    const Millis started = uptime();
    const std::uint64_t commits = commits_requested_;
    detector_.observe(replica_.state(), started);
    MR_CO_TRY(Updates updates, lease_.holds(replica_.state()) ? plan_inside() : plan_outside());
    if (ended_) co_return ok();
    if (updates.empty()) {
        co_await idle();
        co_return ok();
    }
    MR_CO_TRY(const bool written, co_await replica_.try_write(std::move(updates)));
    if (!written) {
        stale_ = true;
        farewell_sent_ = false;
        // All readers react to the same record at once; random pauses spread their attempts.
        const Millis attempt = uptime() - started + Millis{1};
        const auto rivals = std::min(4 * ++conflicts_, std::ssize(replica_.state().assigned) + 1);
        const std::chrono::microseconds spread = std::min(attempt * rivals, lease_.heartbeat_interval() / 2);
        co_await sleep_for(clock, std::chrono::microseconds{client_.runtime.random.between(0, spread.count())});
        co_return ok();
    }
    conflicts_ = 0;
    heartbeat_at_ = started;
    commits_done_ = commits;
    inbox_.extend_lease(MR_MUTANT("client.ignore_group_lease") ? Millis::max() : started + lease_.valid_for());
    detector_.log_works(uptime());
    changed_.notify_all();
    co_return ok();
}

Task<void> Member::idle() {
    Clock& clock = client_.runtime.clock;
    const MonotonicTime end = clock.now() + idle_for_;
    // If each reader fetched each heartbeat separately, the load would grow with the square of the group's size.
    const MonotonicTime batch_end =
        std::min(end, clock.now() + std::ssize(replica_.state().assigned) * kBatchingPerReader);
    const bool news = co_await replica_.wait(end);
    if (news && !ended_) co_await changed_.wait_until(clock, batch_end);
    stale_ = news || !inside_;
}

Result<Updates> Member::plan_outside() {
    const State& state = replica_.state();
    if (std::exchange(inside_, false) && !farewell_sent_) report_loss();
    if (leaving_) return Error{ErrorCode::kClosed, "the reader has left its group"};
    if (has_state_mark(state)) {
        const std::string group = replica_.group().to_string();
        return Error{
            ErrorCode::kFailedPrecondition,
            "reader group " + group + " is marked for workers with state, whose states would lack the events " +
                "that this reader takes. Use another group, or end that with `millrace group unmark " + group + "`"};
    }
    if (!bookmarking_ && is_marked(state)) {
        const std::string group = replica_.group().to_string();
        return Error{
            ErrorCode::kFailedPrecondition,
            "reader group " + group + " is marked for readers with a bookmark, whose output would lack the events " +
                "that this reader takes. Use another group, or end that with `millrace group unmark " + group + "`"};
    }
    Updates updates;
    if (state.assigned.contains(name())) {
        MR_TRY(const bool dead, namesake_is_dead());
        idle_for_ = detector_.interval();
        if (!dead) return updates;
        add_removal(state, name(), updates);
    }
    updates.emplace_back(AddReader{name()});
    add_heartbeat(state, lease_, {}, updates);
    if (bookmarking_) bookmarking_->add_join(updates);
    return updates;
}

Result<bool> Member::namesake_is_dead() {
    const State& state = replica_.state();
    const std::string taken = "reader group " + replica_.group().to_string() + " already has a reader " + name();
    if (!leased_readers(state).contains(name())) {
        return Error{ErrorCode::kAlreadyExists,
                     taken + ". Choose another name, or take that reader offline if it is dead"};
    }
    // One new heartbeat proves nothing: it may have been in flight when its sender died.
    namesake_heartbeats_.insert(state.distances.at(name()));
    if (namesake_heartbeats_.size() > 2) return Error{ErrorCode::kAlreadyExists, taken + ". Choose another name"};
    // A reader cannot write before it joins, so this round's read must serve as proof that the log works.
    detector_.log_works(uptime());
    return std::ranges::count(detector_.dead_readers(), name()) > 0;
}

Result<Updates> Member::plan_inside() {
    if (ended_) return *ended_;
    const State& state = replica_.state();
    const Millis now = uptime();
    if (bookmarking_ && !bookmarking_->follow_state()) {
        // The marker stays, so the offsets that the bookmark really has are recovered as those of a dead reader.
        Updates removal;
        add_removal(state, name(), removal);
        return removal;
    }
    if (bookmarking_ && bookmarking_->failure()) inbox_.fail(*bookmarking_->failure());
    inside_ = true;
    if (inbox_.failure()) leaving_ = true;
    namesake_heartbeats_.clear();
    feed_.assign(state.assigned.at(name()));
    inbox_.follow_skips(state);
    const auto checkpoints = state.checkpoints.waiting_for(name());
    inbox_.announce(checkpoints.empty() ? std::nullopt : std::optional{checkpoints.front()});
    if (now >= settle_at_) {
        inbox_.request_settle();
        settle_at_ = now + store_interval_;
    }
    const std::size_t target = balancer_.target(state, name(), now);
    inbox_.shrink_to(target);

    const bool acquires = !leaving_ && (!bookmarking_ || bookmarking_->may_acquire());
    MR_TRY(Plan plan, plan_record(state, lease_, inbox_.progress(), acquires ? target : 0));
    MR_TRY(const bool freed, duties_.free_merges(plan.updates));
    inbox_.fail_when_settled(duties_.replaced_stream());
    // Any remaining future segments lie beyond the group's end.
    inbox_.set_at_end(state.active_count() == 0 && !freed && (state.future.empty() || duties_.start_examined()) &&
                      duties_.ends_examined());
    if (leaving_) {
        duties_.add_farewell(plan.updates);
        add_removal(state, name(), plan.updates);
        if (bookmarking_) bookmarking_->add_departure(plan.updates);
        farewell_sent_ = true;
        return std::move(plan.updates);
    }
    const std::size_t own = plan.updates.size();
    if (bookmarking_ && !acquires) bookmarking_->add_recovery(plan.updates);
    add_evictions(plan.updates);
    const Millis until_checkpoint = duties_.add_due(name(), plan.updates);
    const Millis until_heartbeat = heartbeat_at_ ? *heartbeat_at_ + detector_.interval() - now : Millis{};
    idle_for_ = std::min({until_heartbeat, until_checkpoint, settle_at_ - now});
    const bool due = plan.news || freed || plan.updates.size() > own || until_heartbeat.count() <= 0 ||
                     commits_done_ < commits_requested_;
    return due ? std::move(plan.updates) : Updates{};
}

void Member::add_evictions(Updates& updates) const {
    for (const std::string& reader : detector_.dead_readers()) {
        if (reader != name()) add_removal(replica_.state(), reader, updates);
    }
    // Java's readerOffline() leaves the lease behind.
    for (const Lease& lease : all_leases(replica_.state())) {
        if (!lease.holds(replica_.state())) updates.emplace_back(RemoveReader{lease.key});
    }
}

Task<Result<void>> Member::commit() {
    Clock& clock = client_.runtime.clock;
    const MonotonicTime deadline = clock.now() + client_.timeouts.connect;
    const bool was_running = !ended_;
    const std::uint64_t ticket = ++commits_requested_;
    wake();
    while (commits_done_ < ticket && !ended_ && clock.now() < deadline) co_await changed_.wait_until(clock, deadline);
    const std::string what = "reader " + name() + " could not store its position";
    if (inbox_.has_unreported_loss())
        co_return Error{ErrorCode::kFenced, what + ": its group was reset, or took it for dead"};
    if (commits_done_ >= ticket) co_return ok();
    const auto failure = inbox_.failure();
    if (client_.locations.is_shut())
        co_return Error{ErrorCode::kClosed, what + ": its client is closed", Fate::kUnknown};
    // If the reply to the reader's last record is lost, its departure looks the same as an eviction.
    if (failure && !(was_running && failure->is(ErrorCode::kClosed))) co_return *failure;
    co_return Error{ErrorCode::kUnavailable, what + " within " + spell_duration(client_.timeouts.connect),
                    Fate::kUnknown};
}

Task<Result<void>> Member::commit_with(TransactionCores transactions) {
    Clock& clock = client_.runtime.clock;
    const MonotonicTime deadline = clock.now() + client_.timeouts.connect;
    const auto is_refused = [this] {
        return ended_ || leaving_ || (inbox_.has_unreported_loss() && !MR_MUTANT("bookmarks.commit_after_loss"));
    };
    while (!bookmarking_->bookmark() && !is_refused() && clock.now() < deadline)
        co_await changed_.wait_until(clock, deadline);
    const std::shared_ptr<BookmarkCore> bookmark = bookmarking_->bookmark();
    if (is_refused() || !bookmark) {
        const std::string what = "reader " + name() + " has committed nothing: ";
        if (auto failure = inbox_.failure()) co_return Error{failure->code(), what + failure->detail()};
        if (is_refused()) co_return Error{ErrorCode::kFenced, what + "its group was reset, or took it for dead"};
        co_return Error{ErrorCode::kUnavailable, what + "its bookmark is not open yet"};
    }
    const Result<void> committed = co_await bookmark->commit(std::move(transactions), inbox_.returned());
    if (committed || MR_MUTANT("bookmarks.settle_after_failure")) {
        inbox_.settle();
    } else if (bookmarking_->bookmark() == bookmark) {
        inside_ = false;
        report_loss();
        wake();
    }
    co_return committed;
}

Task<Result<void>> Member::leave() {
    leaving_ = true;
    auto left = co_await commit();
    // If this fails, the checkpoint stays unpublished and the next reader retries.
    if (left) (void)co_await duties_.publish();
    if (left && bookmarking_) co_await bookmarking_->tidy();
    co_await stop();
    co_return left;
}

void Member::end(Error reason) {
    if (!ended_) ended_ = reason;
    inbox_.fail(std::move(reason));
    changed_.notify_all();
}

Task<void> Member::stop() {
    *self_ = nullptr;
    end(Error{ErrorCode::kClosed, "the reader is closed"});
    co_await replica_.close();
    co_await gate_.close();
    co_await feed_.stop();
    co_await duties_.stop();
    if (bookmarking_) co_await bookmarking_->stop();
    co_await windows_.close();
}

Task<Result<TimeWindow>> Member::time_window(StreamName stream) {
    if (ended_) co_return *ended_;
    co_return co_await windows_.find(replica_.state(), std::move(stream));
}

}  // namespace millrace::client::group
