// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/workers.h"

#include "controller/workers/changes.h"
#include "controller/workers/crew.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller::workers {

namespace {

constexpr int kWorkersAttempts = 16;
constexpr std::chrono::minutes kCrewKept{10};
constexpr std::chrono::seconds kReportsKept{2};

Result<stream::ReaderGroupName> checked_group(const std::string& scope, const std::string& group) {
    MR_TRY_VOID(check_internal_name("scope", scope));
    MR_TRY_VOID(check_user_name("reader group", group));
    return stream::ReaderGroupName{scope, group};
}

Result<void> check_sync(const records::WorkerSync& request) {
    MR_TRY_VOID(check_user_name("worker", request.name()));
    const std::chrono::milliseconds takeover{request.takeover_ms()};
    if (request.worker() == 0 || request.sequence() == 0 || request.ranges_size() > 2 * kRangesMax ||
        takeover < std::chrono::seconds{1} || takeover > std::chrono::hours{1})
        return Error{ErrorCode::kInvalidArgument, "the request of syncWorker is malformed"};
    return ok();
}

class WorkerCalls final : public Workers {
public:
    WorkerCalls(Context context, transactions::Router& router) : context_{context}, router_{router} {
        context_.streams.set_remove_workers(std::bind_front(remove_workers, std::ref(context_)));
    }

    void serve(std::map<std::string, rpc::Handler>& handlers) override {
        using Attempt = Task<Result<Reply>> (*)(Context&, Request);
        const auto repeating = [this](Attempt attempt) {
            return [this, attempt](Request request) {
                return repeat(std::move(request), std::bind_front(attempt, std::ref(context_)));
            };
        };
        handlers.emplace(proto::kDescribeWorkersMethod.path(),
                         [this](rpc::Request call) { return describe(std::move(call)); });
        proto::serve(handlers, proto::kStartWorkersMethod, repeating(start_workers));
        proto::serve(handlers, proto::kResetWorkersMethod, repeating(reset_workers));
        handlers.emplace(proto::kSyncWorkerMethod.path(), [this](rpc::Request call) { return sync(std::move(call)); });
        handlers.emplace(proto::kChangeWorkersMethod.path(),
                         [this](rpc::Request call) { return change(std::move(call)); });
    }

    void stop() override {
        gate_.shut();
        for (const auto& [name, crew] : crews_) crew->wake();
    }
    Task<void> close() override {
        stop();
        co_await gate_.close();
    }

private:
    std::shared_ptr<Crew> crew_of(const stream::ReaderGroupName& name) {
        if (const auto found = crews_.find(name); found != crews_.end()) return found->second;
        const MonotonicTime unused_since = context_.runtime.clock.now() - kCrewKept;
        std::erase_if(crews_, [&](const auto& one) { return one.second->called_at() < unused_since; });
        return crews_[name] = std::make_shared<Crew>(context_, gate_, name);
    }

    Task<Result<Reply>> repeat(Request request, std::function<Task<Result<Reply>>(Request)> attempt) {
        MR_CO_TRY(const stream::ReaderGroupName name, checked_group(request.scope(), request.group()));
        for (int left = kWorkersAttempts;;) {
            Result<Reply> reply = co_await attempt(request);
            const auto crew = crews_.find(name);
            if (reply && request.action() != Request::NONE && crew != crews_.end()) crew->second->notice();
            if (reply || !reply.error().is(ErrorCode::kVersionMismatch)) co_return reply;
            if (--left == 0) co_return Error{ErrorCode::kUnavailable, reply.error().detail()};
        }
    }

    Task<Result<std::string>> sync(rpc::Request call) {
        MR_CO_TRY(records::WorkerSync request, proto::parse_request(proto::kSyncWorkerMethod, call));
        MR_CO_TRY(const stream::ReaderGroupName name, checked_group(request.scope(), request.group()));
        MR_CO_TRY_VOID(check_sync(request));
        if (auto reply = co_await router_.forward(stream::state_of(name), std::move(call))) co_return std::move(*reply);
        if (gate_.closed()) co_return Error{ErrorCode::kUnavailable, "the controller is stopping"};
        const std::shared_ptr<Crew> crew = crew_of(name);
        MR_CO_TRY(const records::WorkerOrders orders, co_await crew->sync(std::move(request)));
        co_return orders.SerializeAsString();
    }

    Task<Result<std::string>> describe(rpc::Request call) {
        MR_CO_TRY(Request request, proto::parse_request(proto::kDescribeWorkersMethod, call));
        if (!request.with_reports()) {
            const auto attempt = std::bind_front(describe_workers, std::ref(context_));
            MR_CO_TRY(const Reply reply, co_await repeat(std::move(request), attempt));
            co_return reply.SerializeAsString();
        }
        MR_CO_TRY(const stream::ReaderGroupName name, checked_group(request.scope(), request.group()));
        if (auto reply = co_await router_.forward(stream::state_of(name), std::move(call))) co_return std::move(*reply);
        // The roster notices silence only while other workers call.
        const auto crew = crews_.find(name);
        if (crew == crews_.end() || context_.runtime.clock.now() - crew->second->called_at() > kReportsKept)
            co_return std::string{};
        co_return crew->second->reports().SerializeAsString();
    }

    Task<Result<std::string>> change(rpc::Request call) {
        MR_CO_TRY(Request request, proto::parse_request(proto::kChangeWorkersMethod, call));
        MR_CO_TRY(const stream::ReaderGroupName name, checked_group(request.scope(), request.group()));
        if (auto reply = co_await router_.forward(stream::state_of(name), std::move(call))) co_return std::move(*reply);
        MR_CO_TRY(const Reply reply, co_await repeat(std::move(request), std::bind_front(&WorkerCalls::act, this)));
        co_return reply.SerializeAsString();
    }

    Task<Result<Reply>> act(Request request) {
        if (request.action() == Request::SKIP) co_return co_await skip_events(context_, std::move(request));
        MR_CO_TRY_VOID(
            check_user_name(request.action() == Request::CHECKPOINT ? "checkpoint" : "worker", request.name()));
        // This checks the generation, and finds the checkpoint of an earlier attempt.
        MR_CO_TRY(Reply reply, co_await note_checkpoint(context_, request, std::nullopt));
        const std::shared_ptr<Crew> crew = crew_of({request.scope(), request.group()});
        if (request.action() == Request::REMOVE_WORKER) {
            MR_CO_TRY_VOID(co_await crew->remove_worker(request.name()));
            co_return reply;
        }
        if (request.action() != Request::CHECKPOINT || request.request() == 0)
            co_return Error{ErrorCode::kInvalidArgument, "the request of changeWorkers is malformed"};
        if (reply.record().checkpoint().request() == request.request()) co_return reply;
        MR_CO_TRY(Crew::Agreement agreement, co_await crew->meet());
        reply.set_laggard(agreement.laggard);
        if (!agreement.laggard.empty()) co_return reply;
        co_return co_await note_checkpoint(context_, std::move(request), std::move(agreement.position));
    }

    Context context_;
    transactions::Router& router_;
    Gate gate_;
    std::map<stream::ReaderGroupName, std::shared_ptr<Crew>> crews_;
};

}  // namespace

std::unique_ptr<Workers> Workers::create(Runtime runtime, store::StreamStore& streams, bookmarks::Bookmarks& bookmarks,
                                         tables::Lifecycle& tables, transactions::Router& router) {
    return std::make_unique<WorkerCalls>(Context{runtime, streams, bookmarks, tables}, router);
}

}  // namespace millrace::controller::workers
