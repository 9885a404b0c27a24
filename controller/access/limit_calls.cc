// SPDX-License-Identifier: Apache-2.0
//
// Applies the limits of scopes and the audit log to the calls of a server without security.
#include <utility>

#include "controller/access/audited.h"
#include "controller/access/guard.h"
#include "controller/access/subject.h"
#include "controller/transactions/router.h"

namespace millrace::controller::access {

namespace {

Task<Result<std::string>> run_admitted(Admit admit, const proto::ControllerMethod& row, rpc::Handler handler,
                                       rpc::Request request) {
    // The handler answers a malformed request, as it does without limits.
    const Result<Subject> subject = subject_of(row, request.body);
    if (admit && subject && !subject->scope.empty() && !request.metadata.contains(transactions::kForwardedHeader)) {
        MR_CO_TRY_VOID(co_await admit(subject->scope));
    }
    co_return co_await run_audited(row, handler, std::move(request), "");
}

class LimitedRpc final : public rpc::Rpc {
public:
    LimitedRpc(std::unique_ptr<rpc::Rpc> inner, Admit admit) : inner_{std::move(inner)}, admit_{std::move(admit)} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                     rpc::Handler otherwise) override {
        for (auto& [path, handler] : handlers) {
            const proto::ControllerMethod* const row = proto::find_method(path);
            if (row == nullptr || row->resource == proto::Resource::kByHandler ||
                (!admit_ && row->log == proto::Log::kNo))
                continue;
            handler = [admit = admit_, row, inner = handler](rpc::Request request) {
                return run_admitted(admit, *row, inner, std::move(request));
            };
        }
        return inner_->serve(std::move(listen), std::move(handlers), std::move(otherwise));
    }
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override { return inner_->channel(std::move(target)); }

private:
    const std::unique_ptr<rpc::Rpc> inner_;
    const Admit admit_;
};

}  // namespace

std::unique_ptr<rpc::Rpc> limit_calls(std::unique_ptr<rpc::Rpc> inner, Admit admit) {
    if (!admit && !audit::is_on()) return inner;
    return std::make_unique<LimitedRpc>(std::move(inner), std::move(admit));
}

}  // namespace millrace::controller::access
