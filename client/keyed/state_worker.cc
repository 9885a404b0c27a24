// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/state_worker.h"

#include <algorithm>
#include <utility>

#include "client/bridge/home_object.h"
#include "client/keyed/worker_core.h"
#include "common/telemetry/log.h"

namespace millrace::client::keyed {

namespace {

class StateWorkerFace final : public StateWorker, public KeptAfterFork<StateWorkerFace> {
public:
    StateWorkerFace(ClientCore& client, std::shared_ptr<WorkerCore> core) : client_{client}, core_{std::move(core)} {}

    ~StateWorkerFace() override {
        core_->doorbell().when_ready({}, false);
        if (has_left_) return;
        if (!client_.home.is_here()) {
            (void)leave();
            return;
        }
        client_.gate.spawn(client_.runtime.executor, [core = core_]() -> Task<void> { (void)co_await core->leave(); });
    }

    Result<Outcome> process(std::chrono::milliseconds timeout) override {
        MR_TRY_VOID(check_usable());
        Result<Outcome> outcome = Outcome::kWorked;
        try {
            outcome = work(timeout);
        } catch (...) {
            note_exception();
            throw;
        }
        is_idle_ = outcome && *outcome == Outcome::kTimedOut;
        if (outcome || is_truncation_) return outcome;
        failure_ = outcome.error();
        // The other workers should not have to wait for this program's end.
        (void)leave();
        return outcome;
    }

    Result<void> close() override {
        if (has_left_ && !failure_) return ok();
        MR_TRY_VOID(check_usable());
        Result<void> done = at_home(&WorkerCore::finish);
        const Result<void> left = leave();
        if (done) done = left;
        if (!done) failure_ = done.error();
        return done;
    }

    void when_ready(Ready ready) override {
        if (ForkWatch::is_child()) return fire(ready);
        core_->doorbell().when_ready(posted(client_.home, std::move(ready)), !is_idle_);
    }
    void interrupt() override {
        if (ForkWatch::is_child()) return;
        core_->interrupt();
        core_->doorbell().interrupt();
    }
    ReaderStats stats() const override { return ForkWatch::is_child() ? ReaderStats{} : core_->stats(); }

private:
    Result<void> at_home(Task<Result<void>> (WorkerCore::*step)()) {
        return block_on<void>(client_.home, [this, step] { return (*core_.*step)(); });
    }

    Result<void> check_usable() const {
        MR_TRY_VOID(check_not_forked());
        if (failure_) return *failure_;
        if (has_left_) return Error{ErrorCode::kClosed, "the worker is closed"};
        if (client_.home.is_here())
            return Error{ErrorCode::kFailedPrecondition, "a worker may wait, so a callback must not use it"};
        return ok();
    }

    // The worker is unusable afterwards, because the handler may have changed a state by half.
    void note_exception() {
        failure_ = core_->about_running_event(
            {ErrorCode::kFailedPrecondition, "a function of the worker has thrown an exception"});
        // The exception may end the program, so only the log can name the event.
        (void)block_on<void>(client_.home, [this]() -> Task<Result<void>> {
            MR_LOG_WARN("a worker has failed", {"reason", *failure_});
            co_return ok();
        });
    }

    Result<void> leave() {
        has_left_ = true;
        return at_home(&WorkerCore::leave);
    }

    Result<Outcome> work(std::chrono::milliseconds timeout) {
        const Clock& clock = client_.runtime.clock;
        for (const MonotonicTime end = end_of_timeout(clock, timeout);;) {
            const Result<Outcome> found = core_->gather();
            is_truncation_ = !found && found.error().is(ErrorCode::kTruncated);
            if (!found || *found == Outcome::kEndOfStream) return found;
            if (core_->has_moves()) {
                MR_TRY_VOID(at_home(&WorkerCore::move_ranges));
                continue;
            }
            // Most scans find nothing, so they do not count as work.
            if (core_->is_scan_due())
                MR_TRY_VOID(at_home(&WorkerCore::scan));
            else if (*found == Outcome::kWorked)
                break;
            if (const MonotonicTime now = clock.now(); now >= end || !core_->doorbell().wait(end - now))
                return Outcome::kTimedOut;
        }
        if (core_->lacks_rows()) MR_TRY_VOID(at_home(&WorkerCore::load));
        if (const Result<void> handled = core_->handle(); !handled)
            MR_TRY_VOID(block_on<void>(client_.home, [&] { return core_->confirm(handled.error()); }));
        if (core_->is_commit_due()) MR_TRY_VOID(at_home(&WorkerCore::commit));
        return Outcome::kWorked;
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<WorkerCore> core_;
    std::optional<Error> failure_;
    bool is_truncation_ = false;  // the last error
    bool is_idle_ = false;
    bool has_left_ = false;
};

}  // namespace

Result<std::unique_ptr<StateWorker>> make_state_worker(ClientCore& client, const GroupName& group,
                                                       StateOptions options) {
    const auto join = [&] { return WorkerCore::join(client, group, std::move(options)); };
    MR_TRY(auto core, block_on<std::shared_ptr<WorkerCore>>(client.home, join));
    return std::unique_ptr<StateWorker>{std::make_unique<StateWorkerFace>(client, std::move(core))};
}

}  // namespace millrace::client::keyed
