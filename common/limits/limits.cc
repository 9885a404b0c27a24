// SPDX-License-Identifier: Apache-2.0
#include "common/limits/limits.h"

#include <utility>

#include "common/auth/file_watcher.h"
#include "common/limits/stored_bytes.h"
#include "common/limits/tenants.h"

namespace millrace::limits {

namespace {

constexpr std::chrono::seconds kCallDelayMax{5};
// Waiting calls count against rpc::kMaxRunningCalls, which all scopes share.
constexpr std::size_t kWaitingCallsPerScope = 128;
constexpr std::size_t kWaitingCallsMax = 1024;

class FileLimits final : public Limits {
public:
    FileLimits(Runtime runtime, std::string path)
        : clock_{runtime.clock},
          watcher_{runtime, "limits file", std::move(path), kMaxLimitsFileBytes,
                   [this](std::string_view text) -> Result<void> {
                       MR_TRY(LimitsFile file, parse_limits_file(text));
                       tenants_.set(std::move(file));
                       return ok();
                   }} {}

    Task<Result<void>> start() { return watcher_.start(); }
    Task<void> close() override {
        gate_.shut();
        closing_.notify_all();
        co_await gate_.close();
        co_await watcher_.close();
    }
    std::string trouble() const override { return watcher_.trouble(); }

    Task<Result<void>> admit_call(std::string scope) override {
        if (scope.empty() || tenants_.file()->of(scope)[Limit::kRequests] == kUnlimited) co_return ok();
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        const std::shared_ptr<Tenant> tenant = tenants_.of(scope_of(scope));
        const MonotonicTime now = clock_.now();
        const MonotonicTime turn = tenant->calls.ready_at({}).first;
        const bool is_short_of_space =
            tenant->waiting_calls >= kWaitingCallsPerScope || waiting_calls_ >= kWaitingCallsMax;
        if (turn > now + kCallDelayMax || (turn > now && is_short_of_space))
            co_return Error{ErrorCode::kNoSpace, tenants_.note_refusal(*tenant, Limit::kRequests)};
        tenant->calls.take({}, now);
        if (turn <= now) co_return ok();
        tenants_.note_delay(*tenant, Limit::kRequests);
        ++tenant->waiting_calls;
        ++waiting_calls_;
        co_await closing_.wait_until(clock_, turn);
        --tenant->waiting_calls;
        --waiting_calls_;
        co_return ok();
    }

    Result<std::string> share_usage(const std::string& request) override {
        MR_TRY(Usage report, decode_usage(request));
        return encode(board_.share(std::move(report), clock_.now()));
    }

    Tenants& tenants() override { return tenants_; }
    StoredBytes& stored_bytes() override { return stored_bytes_; }

private:
    Clock& clock_;
    Tenants tenants_{clock_};
    StoredBytes stored_bytes_{clock_, tenants_};
    UsageBoard board_;
    auth::FileWatcher watcher_;
    std::size_t waiting_calls_ = 0;
    Signal closing_;
    Gate gate_;
};

}  // namespace

Task<Result<std::unique_ptr<Limits>>> Limits::open(Runtime runtime, std::string path) {
    auto limits = std::make_unique<FileLimits>(runtime, std::move(path));
    if (Result<void> started = co_await limits->start(); !started) {
        co_await limits->close();
        co_return std::move(started).error();
    }
    co_return std::unique_ptr<Limits>{std::move(limits)};
}

}  // namespace millrace::limits
