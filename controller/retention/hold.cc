// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/hold.h"

#include "controller/store/stream_store.h"

namespace millrace::controller::retention {

Task<Result<void>> Hold::read() {
    MR_CO_TRY(const std::optional<metadata::Stat> node, co_await store_.stat(std::string{kPath}));
    if (!node) is_held_ = false;
    co_return ok();
}

Task<bool> Hold::wait() {
    constexpr std::chrono::seconds kReadEvery{1};
    while (is_held_ && !stopped_) {
        co_await changed_.wait_until(clock_, clock_.now() + kReadEvery);
        if (is_held_ && !stopped_) (void)co_await read();
    }
    co_return !stopped_;
}

Task<Result<void>> Hold::release(std::uint64_t ticket) {
    std::vector<metadata::Remove> nodes{{std::string{kPath}, metadata::kAnyVersion}};
    const std::string path{store::kFailoverHold};
    MR_CO_TRY(const auto failover, co_await store_.stat(path, metadata::Freshness::kLatest));
    if (failover && (ticket == 0 || std::cmp_greater(ticket, failover->changed.number())))
        nodes.push_back({path, failover->version});
    for (const metadata::Remove& node : nodes) {
        // The disk may have filled while retention waited.
        std::vector<metadata::Operation> removal{node};
        const Result<metadata::ChangeId> removed = co_await store_.multi(std::move(removal), Purpose::kMakesRoom);
        if (!removed && !removed.error().is(ErrorCode::kNotFound)) co_return removed.error();
    }
    is_held_ = false;
    changed_.notify_all();
    co_return ok();
}

void Hold::stop() {
    stopped_ = true;
    changed_.notify_all();
}

}  // namespace millrace::controller::retention
