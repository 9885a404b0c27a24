// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/local_calls.h"

#include <utility>

#include "proto/controller/typed_calls.h"

namespace millrace::server::rest {

class LocalCalls::AttachedServer final : public rpc::Server {
public:
    AttachedServer(std::unique_ptr<rpc::Server> inner, std::shared_ptr<Served> served)
        : inner_{std::move(inner)}, served_{std::move(served)} {}

    Endpoint local() const override { return inner_->local(); }

    Task<void> close(Deadline deadline) override {
        served_->gate.shut();
        co_await inner_->close(deadline);
        co_await served_->gate.close();
    }

private:
    const std::unique_ptr<rpc::Server> inner_;
    const std::shared_ptr<Served> served_;
};

class LocalCalls::AttachedRpc final : public rpc::Rpc {
public:
    AttachedRpc(LocalCalls& calls, std::unique_ptr<rpc::Rpc> inner) : calls_{calls}, inner_{std::move(inner)} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                     rpc::Handler otherwise) override {
        handlers.insert(calls_.added_.begin(), calls_.added_.end());
        proto::add_dry_runs(handlers);
        MR_CO_TRY(auto server, co_await inner_->serve(std::move(listen), handlers, std::move(otherwise)));
        auto served = std::make_shared<Served>();
        served->handlers = std::move(handlers);
        calls_.served_ = served;
        co_return std::unique_ptr<rpc::Server>{std::make_unique<AttachedServer>(std::move(server), std::move(served))};
    }

    std::unique_ptr<rpc::Channel> channel(Endpoint target) override { return inner_->channel(std::move(target)); }

private:
    LocalCalls& calls_;
    const std::unique_ptr<rpc::Rpc> inner_;
};

std::unique_ptr<rpc::Rpc> LocalCalls::attach(std::unique_ptr<rpc::Rpc> inner) {
    return std::make_unique<AttachedRpc>(*this, std::move(inner));
}

Task<Result<std::string>> LocalCalls::call(rpc::Request request) {
    // A handler may answer without waiting, and one HTTP request can make thousands of calls.
    co_await yield();
    const std::shared_ptr<Served> served = served_.lock();
    if (!served || served->gate.closed()) {
        co_return Error{ErrorCode::kClosed,
                        "no controller runs in this process now; try again, or ask a node that has a controller"};
    }
    const auto handler = served->handlers.find(request.method);
    if (handler == served->handlers.end()) co_return Error{ErrorCode::kUnsupported, "no call " + request.method};
    MR_CO_TRY(const Gate::Pass pass, served->gate.enter());
    co_return co_await handler->second(std::move(request));
}

}  // namespace millrace::server::rest
