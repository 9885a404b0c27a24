// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/link.h"

#include "client/control/call_into.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// A call cannot be cancelled, so an urgent report goes beside the one that waits. The controller then ends that one.
constexpr int kSyncsAtOnce = 4;
constexpr std::chrono::seconds kSyncTries{2};
constexpr std::chrono::milliseconds kLeavingPause{50};
constexpr std::int64_t kClockJumpMs = 100;

}  // namespace

Link::Link(ClientCore& client, records::WorkerSync identity, records::WorkersRecord record,
           std::shared_ptr<Doorbell> doorbell)
    : client_{client}, doorbell_{std::move(doorbell)}, identity_{std::move(identity)} {
    identity_.set_nonce(record.nonce());
    identity_.set_worker(client.runtime.random.next() | 1);
    latest_.record = std::make_shared<const records::WorkersRecord>(std::move(record));
}

Task<Result<void>> Link::start() {
    gate_.spawn(client_.runtime.executor, [this] { return run(); });
    while (accepted_ == 0 && !has_failed_) co_await changed_.wait();
    if (!has_failed_) co_return ok();
    co_await stop();
    co_return take_news().error();
}

Task<void> Link::run() {
    Clock& clock = client_.runtime.clock;
    const auto interval = proto::sync_interval(std::chrono::milliseconds{identity_.takeover_ms()});
    while (!has_failed_ && !has_left_) {
        identity_.set_sequence(identity_.sequence() + 1);
        records::WorkerSync request = identity_;
        request.set_revision(latest_.record->revision());
        request.set_stamp(latest_.reply.stamp());
        request.set_is_urgent(std::exchange(is_urgent_, false) || request.leaves());
        for (const auto& [id, status] : ranges_) *request.add_ranges() = status->report(clock.now());
        for (const std::string& id : settled_) request.add_settled(id);
        ++calls_;
        gate_.spawn(client_.runtime.executor, [this, request = std::move(request)] { return call(request); });
        for (const MonotonicTime overdue = clock.now() + 2 * interval; !has_failed_ && !has_left_;) {
            const bool is_due = is_urgent_ || returned_ == identity_.sequence();
            const MonotonicTime next = is_due ? retry_at_ : std::max(retry_at_, overdue);
            if (calls_ >= kSyncsAtOnce) {
                co_await changed_.wait();
            } else if (clock.now() < next) {
                co_await changed_.wait_until(clock, next);
            } else {
                break;
            }
        }
    }
}

Task<void> Link::call(records::WorkerSync request) {
    const CallTimeouts timeouts{std::min<std::chrono::nanoseconds>(kSyncTries, client_.timeouts.connect), kSyncTries};
    retry_.trying();
    const std::int64_t own_offset = wall_ms() - monotonic_ms();
    Result<records::WorkerOrders> reply = co_await ask(client_.controller, proto::kSyncWorkerMethod, request, timeouts);
    --calls_;
    returned_ = std::max(returned_, request.sequence());
    if (reply) {
        retry_.worked();
        if (reply->wall_ms() != 0) {
            own_offset_ = own_offset;
            controller_offset_ = reply->wall_ms() - monotonic_ms();
            controller_lead_ = std::max<std::int64_t>(0, reply->wall_ms() - wall_ms());
        }
        take_reply(request, std::move(*reply));
    } else if (request.sequence() > accepted_) {
        const std::string group = "reader group " + request.scope() + "/" + request.group();
        const auto pause = is_worth_retry(reply.error()) ? retry_.failed(reply.error(), "reaching " + group)
                                                         : Result<std::chrono::nanoseconds>{reply.error()};
        if (pause)
            retry_at_ = client_.runtime.clock.now() + *pause;
        else
            fail(pause.error());
    }
    changed_.notify_all();
}

void Link::take_reply(const records::WorkerSync& request, records::WorkerOrders reply) {
    if (!reply.refusal().empty()) return fail({ErrorCode::kFailedPrecondition, reply.refusal()});
    // An outdated reply could name a range that this worker has ended and forgotten.
    if (request.sequence() < accepted_ || reply.revision() < latest_.record->revision()) return;
    accepted_ = request.sequence();
    if (reply.has_record()) {
        latest_.record = std::make_shared<const records::WorkersRecord>(std::move(*reply.mutable_record()));
        reply.clear_record();
    }
    const records::WorkersRecord& record = *latest_.record;
    std::erase_if(ranges_, [&](const auto& one) { return proto::has_outlived(record, one.first); });
    std::erase_if(settled_, [&](const std::string& id) {
        return std::ranges::count(record.ended(), id, &records::EndedRange::id) == 0;
    });
    if (request.leaves()) {
        has_left_ = std::ranges::count(record.ranges(), worker(), &records::RangeRecord::worker) == 0;
        retry_at_ = client_.runtime.clock.now() + kLeavingPause;
    }
    std::vector<Grant> grants;
    for (records::RangeOrder& order : *reply.mutable_ranges()) {
        const auto range = std::ranges::find(record.ranges(), order.id(), &records::RangeRecord::id);
        if (order.start().empty() || range == record.ranges().end() || ranges_.contains(order.id())) continue;
        const auto status = ranges_[order.id()] =
            std::make_shared<RangeStatus>(order.id(), client_.runtime.clock.now());
        grants.push_back({*range, proto::to_places(order.start()), order.timers(), status});
        order.clear_start();
    }
    const bool is_new = reply.stamp() != latest_.reply.stamp() || !grants.empty();
    latest_.reply = std::move(reply);
    if (is_new) publish(std::move(grants));
}

void Link::publish(std::vector<Grant> grants) {
    {
        const MutexLock lock{mutex_};
        news_.orders = std::make_shared<const Orders>(latest_);
        std::ranges::move(grants, std::back_inserter(news_.grants));
        has_news_.store(true, std::memory_order_release);
    }
    doorbell_->ring();
}

void Link::fail(Error error) {
    has_failed_ = true;
    {
        const MutexLock lock{mutex_};
        if (!failure_) failure_ = std::move(error);
        has_news_.store(true, std::memory_order_release);
    }
    doorbell_->ring();
    changed_.notify_all();
}

Result<Link::News> Link::take_news() {
    const MutexLock lock{mutex_};
    if (failure_) return *failure_;
    has_news_.store(false, std::memory_order_relaxed);
    return News{news_.orders, std::exchange(news_.grants, {})};
}

void Link::hurry() {
    post(client_.runtime.executor, [self = shared_from_this()] {
        self->is_urgent_ = true;
        self->changed_.notify_all();
    });
}

std::int64_t Link::monotonic_ms() const {
    return std::chrono::floor<std::chrono::milliseconds>(client_.runtime.clock.now().time_since_epoch()).count();
}

std::int64_t Link::earlier_wall() {
    const std::int64_t now = monotonic_ms();
    const std::int64_t wall = wall_ms();
    if (MR_MUTANT("workers.trust_own_clock")) return wall;
    if (std::abs(wall - now - own_offset_) <= kClockJumpMs) return std::min(wall, now + controller_offset_);
    hurry();
    return 0;
}

std::int64_t Link::later_wall() const { return wall_ms() + controller_lead_.load(std::memory_order_relaxed); }

void Link::set_routing(records::WorkersRouting routing) {
    if (latest_.routing && latest_.routing->SerializeAsString() == routing.SerializeAsString()) return;
    latest_.routing = std::move(routing);
    publish({});
}

void Link::note_settled(const records::WorkersRecord& record) {
    for (const records::EndedRange& ended : record.ended()) settled_.insert(ended.id());
}

Task<void> Link::wait(MonotonicTime until) { co_await changed_.wait_until(client_.runtime.clock, until); }

Task<Result<void>> Link::leave() {
    Clock& clock = client_.runtime.clock;
    identity_.set_leaves(true);
    is_urgent_ = true;
    changed_.notify_all();
    const MonotonicTime deadline = clock.now() + client_.timeouts.connect;
    while (!has_left_ && !has_failed_ && clock.now() < deadline) co_await changed_.wait_until(clock, deadline);
    const bool is_over = has_left_ || has_failed_;
    co_await stop();
    if (is_over) co_return ok();
    co_return Error{
        ErrorCode::kUnavailable,
        "worker " + identity_.name() + " could not leave its group within " + spell_duration(client_.timeouts.connect),
        Fate::kUnknown};
}

Task<void> Link::stop() {
    fail({ErrorCode::kClosed, "the worker is closed"});
    co_await gate_.close();
}

}  // namespace millrace::client::keyed
