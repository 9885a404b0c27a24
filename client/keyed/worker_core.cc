// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/worker_core.h"

#include "client/group/calls.h"
#include "client/group/config.h"
#include "client/group/duties.h"
#include "client/group/leases.h"
#include "client/keyed/conversion.h"
#include "client/keyed/range.h"
#include "client/keyed/workers_admin.h"
#include "client/writer/topic_check.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::client::keyed {

namespace {

constexpr std::size_t kStateMemoryMin = 64 * 1024;
constexpr std::size_t kOutputsMax = 64;
constexpr std::chrono::milliseconds kInterruptPoll{10};
constexpr std::chrono::seconds kWorkerChoresEvery{1};
constexpr std::chrono::seconds kRoutingKept{5};

Result<void> check_state_options(const StateOptions& options) {
    const auto refusal = [](const std::string& what) {
        return Error{ErrorCode::kInvalidArgument, "StateOptions::" + what};
    };
    if (!options.handle) return refusal("handle is missing");
    if (options.table.table.empty() && !options.table.scope.empty()) return refusal("table has no name");
    if (options.expire_after.count() < 0 || options.expire_after > std::chrono::years{100})
        return refusal("expire_after can be 0 to 100 years");
    if (options.table.table.empty() && (options.on_timer || options.expire_after.count() > 0))
        return refusal("table is missing, but `on_timer` and `expire_after` need one");
    if (options.outputs.size() > kOutputsMax) return refusal("outputs has more than 64 streams");
    if (options.memory_bytes < kStateMemoryMin) return refusal("memory_bytes is below 64 KiB");
    if (options.commit_interval < group::Millis{10} || options.commit_interval > group::kTakeoverMax)
        return refusal("commit_interval can be 10 ms to 1 h");
    if (options.takeover_timeout < group::kTakeoverMin || options.takeover_timeout > group::kTakeoverMax)
        return refusal("takeover_timeout can be 1 s to 1 h");
    return check_user_name("worker", options.name);
}

class RangeWorker final : public WorkerCore {
    using Outcome = StateWorker::Outcome;

public:
    RangeWorker(ClientCore& client, GroupName group, StateOptions options)
        : workplace_{client, std::move(group), std::move(options)} {}

    Task<Result<void>> start() {
        const StateOptions& options = workplace_.options;
        MR_CO_TRY(config_, co_await group::fetch_config(client_.controller, workplace_.group));
        for (const StreamName& output : options.outputs) {
            MR_CO_TRY(auto writer, co_await TransactionalWriterCore::open(client_, output, {}));
            MR_CO_TRY(const bool is_topic,
                      co_await ask_if_topic(client_.controller, output, client_.controller.normally()));
            workplace_.writers.push_back({std::move(writer), is_topic});
        }
        MR_CO_TRY(records::WorkersRecord record,
                  co_await admit_worker(client_, workplace_.group, options.table, options.key_bytes));
        records::WorkerSync identity =
            worker_identity(workplace_.group, options.table, options.name, options.takeover_timeout);
        identity.set_has_timers(static_cast<bool>(options.on_timer));
        identity.set_has_expiry(options.expire_after.count() > 0);
        workplace_.link = std::make_shared<Link>(client_, std::move(identity), std::move(record), workplace_.doorbell);
        MR_CO_TRY_VOID(co_await link().start());
        gate_.spawn(client_.runtime.executor, [this] { return do_chores(); });
        co_return ok();
    }

    Result<Outcome> gather() override {
        workplace_.doorbell->clear();
        current_ = nullptr;
        if (link().has_news()) MR_TRY_VOID(follow_news());
        if (has_moves()) return Outcome::kWorked;
        for (std::size_t left = ranges_.size(); left > 0; --left) {
            current_ = ranges_[turn_++ % ranges_.size()].get();
            MR_TRY_VOID(current_->gather());
            if (current_->has_work()) return Outcome::kWorked;
        }
        current_ = nullptr;
        return orders_ && orders_->reply.is_at_end() ? Outcome::kEndOfStream : Outcome::kTimedOut;
    }

    bool has_moves() const override { return !grants_.empty() || !lost_.empty(); }

    Task<Result<void>> move_ranges() override {
        for (Range* const range : std::exchange(lost_, {})) co_await drop(*range);
        if (grants_.empty()) co_return ok();
        const std::vector<Grant> grants = std::exchange(grants_, {});
        const Result<void> settled = co_await settle(grants);
        if (!settled) {
            const Result<void> outcome = co_await judge_failure(settled.error(), grants.front().range.id());
            for (const Grant& grant : grants) grant.status->end(records::RangeReport::ENDED);
            link().hurry();
            co_return outcome;
        }
        for (const Grant& grant : grants) {
            ranges_.push_back(std::make_unique<Range>(workplace_, orders_->record, grant, layout_));
            ranges_.back()->follow(*orders_);
            MR_LOG_DEBUG("a key range starts", {"low", grant.range.low()}, {"high", grant.range.high()});
        }
        share_memory();
        co_return ok();
    }

    bool lacks_rows() const override { return current_ != nullptr && current_->lacks_rows(); }

    Task<Result<void>> load() override { return judge_read(current_->load()); }

    bool is_scan_due() const override { return current_ != nullptr && current_->is_scan_due(); }

    Task<Result<void>> scan() override {
        const Result<void> done = co_await judge_read(current_->scan());
        workplace_.doorbell->ring();
        co_return done;
    }

    Result<void> handle() override { return current_ != nullptr ? current_->handle() : ok(); }

    Task<Result<void>> confirm(Error error) override {
        MR_CO_TRY_VOID(co_await unless_lost(std::move(error), current_->id()));
        co_await drop(*current_);
        co_return ok();
    }

    bool is_commit_due() const override { return current_ != nullptr && current_->is_commit_due(); }

    Task<Result<void>> commit() override {
        co_await pause_after_failure();
        Range& range = *current_;
        const Result<void> done = co_await range.commit();
        if (done) backoff_.reset();
        Result<void> outcome = ok();
        if (!done) outcome = co_await judge_failure(done.error(), range.id());
        if (!done || range.is_ending()) co_await drop(range);
        co_return outcome;
    }

    Task<Result<void>> finish() override {
        Result<void> outcome = ok();
        for (const std::unique_ptr<Range>& range : ranges_) {
            range->end();
            const Result<void> done = co_await range->commit();
            // The range's next worker repeats these events.
            if (done || done.error().is(ErrorCode::kFenced)) continue;
            outcome = co_await unless_lost(done.error(), range->id());
            if (!outcome) co_return outcome;
        }
        if (!ranges_.empty()) co_await release();
        co_return outcome;
    }

    Task<Result<void>> leave() override {
        const Result<void> left = co_await link().leave();
        co_await stop();
        co_return left;
    }

    Task<void> stop() override {
        gate_.shut();
        stopping_.notify_all();
        co_await link().stop();
        lost_.clear();
        while (!ranges_.empty()) co_await drop(*ranges_.back());
        co_await gate_.close();
    }

    Error about_running_event(const Error& error) const override {
        return current_ != nullptr ? current_->about_running_event(error) : error;
    }
    std::size_t memory_used() const override {
        std::size_t bytes = 0;
        for (const std::unique_ptr<Range>& range : ranges_) bytes += range->memory_used();
        return bytes;
    }
    void interrupt() override { workplace_.is_interrupted.store(true, std::memory_order_relaxed); }
    Doorbell& doorbell() override { return *workplace_.doorbell; }
    ReaderStats stats() const override {
        return {workplace_.counts.segments, workplace_.counts.buffered_bytes, workplace_.counts.retries};
    }

private:
    Link& link() { return *workplace_.link; }
    static bool can_pass(const Error& error) { return is_worth_retry(error) && !error.is(ErrorCode::kCorrupt); }

    Result<void> follow_news() {
        MR_TRY(Link::News news, link().take_news());
        orders_ = std::move(news.orders);
        std::ranges::move(news.grants, std::back_inserter(grants_));
        std::erase_if(grants_,
                      [this](const Grant& one) { return proto::has_outlived(*orders_->record, one.range.id()); });
        lost_.clear();
        for (const std::unique_ptr<Range>& range : ranges_) {
            if (proto::has_outlived(*orders_->record, range->id()))
                lost_.push_back(range.get());
            else
                range->follow(*orders_);
        }
        return ok();
    }

    // No state may be read before the last commits of all ended ranges have reached the table.
    Task<Result<void>> settle(const std::vector<Grant>& grants) {
        const SharedRecord record = orders_->record;
        if (record->table().name().empty()) co_return ok();
        co_await pause_after_failure();
        if (!layout_ || !is_layout_of(*layout_, *record)) {
            MR_CO_TRY(layout_, co_await fetch_state_layout(client_, *record));
        }
        if (MR_MUTANT("workers.read_before_settling")) co_return ok();
        std::vector<KeyRange> own;
        for (const Grant& grant : grants) own.push_back(proto::keys_of(grant.range));
        StateTable table{client_, *layout_, workplace_.group, *record};
        MR_CO_TRY_VOID(co_await table.settle(*record, own));
        link().note_settled(*record);
        co_return ok();
    }

    Task<void> drop(Range& range) {
        co_await range.stop();
        if (current_ == &range) current_ = nullptr;
        std::erase_if(ranges_, [&range](const std::unique_ptr<Range>& one) { return one.get() == &range; });
        share_memory();
    }

    void share_memory() {
        workplace_.memory_bytes = workplace_.options.memory_bytes / std::max<std::size_t>(ranges_.size(), 1);
    }

    Task<Result<void>> unless_lost(Error error, std::string id) {
        const auto now = co_await describe_workers(client_, workplace_.group, false);
        if (now && proto::has_outlived(now->record(), id)) co_return ok();
        co_return error;
    }

    Task<Result<void>> judge_read(Task<Result<void>> read) {
        const Result<void> done = co_await std::move(read);
        // A lost table and a damaged row fail so at once, and a retry would spin without a sign.
        if (done || (can_pass(done.error()) && !done.error().is(ErrorCode::kInternal))) co_return ok();
        co_return co_await confirm(done.error());
    }

    // For a failure that has ended a range.
    Task<Result<void>> judge_failure(Error error, std::string id) {
        // A fence is the ordinary end of a range whose keys another worker needs.
        if (error.is(ErrorCode::kFenced)) co_return ok();
        // An heir has consumed the slots of a range that was frozen.
        if (error.is(ErrorCode::kVersionMismatch)) {
            const Result<void> lost = co_await unless_lost(error, id);
            if (lost) co_return ok();
        }
        MR_LOG_WARN("a worker's commit has failed", {"group", workplace_.group.to_string()}, {"reason", error});
        retry_at_ = client_.runtime.clock.now() + backoff_.next();
        if (can_pass(error)) co_return ok();
        co_return co_await unless_lost(std::move(error), std::move(id));
    }

    Task<void> pause_after_failure() {
        Clock& clock = client_.runtime.clock;
        while (clock.now() < retry_at_ && !workplace_.is_interrupted.exchange(false, std::memory_order_relaxed))
            co_await sleep_for(clock, kInterruptPoll);
    }

    // The worker of the first range looks after the whole group. A failure only postpones a chore.
    Task<void> do_chores() {
        Clock& clock = client_.runtime.clock;
        MonotonicTime next_release = clock.now();
        MonotonicTime next_routing = clock.now();
        for (; !gate_.closed(); co_await stopping_.wait_until(clock, clock.now() + kWorkerChoresEvery)) {
            const SharedRecord record = link().record();
            if (record->ranges(0).worker() != link().worker()) continue;
            if (record->inputs_size() == 1 && !record->inputs(0).is_pruned() && !proto::has_timer_rows(*record) &&
                clock.now() >= next_routing) {
                next_routing = clock.now() + kRoutingKept;
                const auto routing = co_await fetch_routing(client_, proto::stream_of(record->inputs(0)));
                if (routing) link().set_routing(*routing);
            }
            if (clock.now() >= next_release && !gate_.closed()) {
                if (auto config = co_await group::fetch_config(client_.controller, workplace_.group)) config_ = *config;
                const group::Millis interval{config_.checkpoint_interval_ms};
                next_release = clock.now() + (interval.count() > 0 ? std::min(interval, group::kTakeoverMax)
                                                                   : GroupConfig{}.checkpoint_interval);
                co_await release();
            }
            if (gate_.closed()) co_return;
        }
    }

    Task<void> release() {
        if (group::subscription_of(config_) == GroupConfig::Subscription::kReleaseAtCheckpoint &&
            config_.checkpoint_interval_ms > 0)
            (void)co_await release_handled(client_, workplace_.group);
    }

    Workplace workplace_;
    ClientCore& client_ = workplace_.client;
    group::Config config_;
    std::optional<table::Layout> layout_;
    std::shared_ptr<const Orders> orders_;
    std::vector<Grant> grants_;
    std::vector<std::unique_ptr<Range>> ranges_;
    std::vector<Range*> lost_;
    Range* current_ = nullptr;
    std::size_t turn_ = 0;
    Backoff backoff_{std::chrono::milliseconds{50}, std::chrono::seconds{1}};
    MonotonicTime retry_at_ = MonotonicTime::min();
    Signal stopping_;
    Gate gate_;
};

}  // namespace

Task<Result<std::shared_ptr<WorkerCore>>> WorkerCore::join(ClientCore& client, GroupName group, StateOptions options) {
    if (options.name.empty()) options.name = group::random_name(client.runtime.random, "worker");
    MR_CO_TRY_VOID(group::check_group_name(group));
    MR_CO_TRY_VOID(check_state_options(options));
    auto worker = std::make_shared<RangeWorker>(client, std::move(group), std::move(options));
    MR_CO_TRY_VOID(co_await worker->start());
    co_return std::shared_ptr<WorkerCore>{std::move(worker)};
}

}  // namespace millrace::client::keyed
