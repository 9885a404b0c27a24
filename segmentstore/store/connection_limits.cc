// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/connection_limits.h"

#include <algorithm>

namespace millrace::segmentstore {

namespace {

// All connections of a scope wait for the same moment. The one that has waited longest looks first.
std::chrono::nanoseconds head_start_of_others(std::chrono::duration<double> waited) {
    return std::chrono::round<std::chrono::nanoseconds>(std::chrono::milliseconds{20} / (1 + waited.count()));
}

}  // namespace

ConnectionLimits::~ConnectionLimits() {
    for (const auto& [scope, joined] : joined_) joined.tenant->disconnect();
}

Result<std::shared_ptr<limits::Tenant>> ConnectionLimits::join(std::string_view segment, MonotonicTime until) {
    const std::string_view scope = limits::scope_of(segment);
    if (const auto found = joined_.find(scope); found != joined_.end()) {
        found->second.until = std::max(found->second.until, until);
        return found->second.tenant;
    }
    std::shared_ptr<limits::Tenant> tenant = shared_.tenants->of(scope);
    if (!tenant->try_connect())
        return Error{ErrorCode::kNoSpace, shared_.tenants->note_refusal(*tenant, limits::Limit::kConnections)};
    if (joined_.size() == kScopesMax) joined_.extract(joined_.begin()).mapped().tenant->disconnect();
    joined_.emplace(tenant->scope, Joined{tenant, until});
    return tenant;
}

void ConnectionLimits::leave_expired(MonotonicTime time) {
    for (auto next = joined_.begin(); next != joined_.end();) {
        const auto one = next++;
        if (one->second.until <= time) joined_.extract(one).mapped().tenant->disconnect();
    }
}

void ConnectionLimits::delay(RequestKind kind, const Permit& permit, const limits::Cost& cost, std::size_t bytes,
                             UniqueFunction<void()> run) {
    constexpr std::size_t kBytesPerRequest = 256;
    bytes += kBytesPerRequest;
    ++requests_;
    bytes_ += bytes;
    shared_.delayed_bytes += bytes;
    const Key key = key_of(kind, permit);
    const auto [queue, is_first] = queues_.try_emplace(key);
    queue->second.push_back({cost, bytes, permit.until, std::move(run)});
    if (is_first) gate_.spawn(shared_.runtime.executor, [this, key, permit] { return serve(key, permit); });
}

void ConnectionLimits::forget(const Request& request) {
    --requests_;
    bytes_ -= request.bytes;
    shared_.delayed_bytes -= request.bytes;
}

Task<void> ConnectionLimits::serve(Key key, Permit permit) {
    std::deque<Request>& queue = queues_.at(key);
    while (!queue.empty()) {
        co_await take_turn(permit, queue.front().cost, queue.front().until);
        if (!replies_.replies_have_room()) {
            if (!co_await replies_.room_for_replies()) break;
        }
        if (stopped_) break;
        Request request = std::move(queue.front());
        queue.pop_front();
        forget(request);
        request.run();
        fewer_.notify_all();
    }
    for (const Request& request : queue) forget(request);
    queues_.erase(key);
    fewer_.notify_all();
}

Task<void> ConnectionLimits::take_turn(const Permit& permit, limits::Cost cost, MonotonicTime until) {
    Clock& clock = shared_.runtime.clock;
    limits::Budget& budget = permit.budget();
    const MonotonicTime since = clock.now();
    for (bool first = true; !stopped_; first = false) {
        const MonotonicTime now = clock.now();
        if (now >= until || budget.try_take(cost, now)) co_return;
        const auto [ready, limit] = budget.ready_at(cost);
        if (first) shared_.tenants->note_delay(*permit.tenant, limit);
        if (first && cost.written > 0 && shared_.delayed_bytes > kAllBytesMax / shared_.loops) {
            budget.take(cost, now);
            debtor_.emplace(permit, cost);
            co_return;
        }
        // A read is charged in full, and its handler refunds the rest. On another loop that takes a moment.
        const bool awaits_refund = first && cost.read > 0 && shared_.loops > 1;
        const MonotonicTime check = now + (awaits_refund ? kRefundTime : kCheckInterval);
        co_await stop_.wait_until(clock, std::min(ready + head_start_of_others(now - since), check));
    }
}

Task<void> ConnectionLimits::pause() {
    Clock& clock = shared_.runtime.clock;
    MonotonicTime keep_alive_at = clock.now() + kKeepAliveEvery;
    while (!stopped_) {
        const MonotonicTime now = clock.now();
        const MonotonicTime paid_at = debtor_ ? debtor_->first.budget().ready_at(debtor_->second).first : now;
        if (paid_at <= now) debtor_.reset();
        if (!must_pause()) break;
        // The peer's keep-alives are stuck behind its requests. A peer that takes any frame for its reply has only one
        // request under way, so it never gets these.
        if (now >= keep_alive_at) {
            if (requests_ > 1) keep_alive_();
            keep_alive_at = now + kKeepAliveEvery;
        }
        co_await fewer_.wait_until(clock, debtor_ ? std::min(paid_at, now + kCheckInterval) : keep_alive_at);
    }
}

void ConnectionLimits::stop() {
    stopped_ = true;
    stop_.notify_all();
    fewer_.notify_all();
}

}  // namespace millrace::segmentstore
