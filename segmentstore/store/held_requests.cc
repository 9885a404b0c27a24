// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/held_requests.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::segmentstore {

bool HeldRequests::has_to_wait(RequestKind kind, ContainerId place) const {
    if (shared_.containers.is_opening(place) || shared_.containers.is_paused(place)) return true;
    if (keeps_order(kind) && !requests_.empty()) {
        const auto queue = requests_.lower_bound({place, {}});
        if (queue != requests_.end() && queue->first.first == place) return true;
    }
    const ContainerHandle& container = shared_.containers.find(place);
    return container && !shared_.throttle.may_handle(kind, *container);
}

bool HeldRequests::must_recall(ContainerId place, std::string_view segment,
                               std::span<const container::AttributeId> ids) const {
    const ContainerHandle& container = shared_.containers.find(place);
    return container && container->must_recall(segment, ids);
}

const std::string* HeldRequests::shelved_source(ContainerId place, const Subject& subject) const {
    const auto found =
        std::ranges::find_if(subject.sources, [&](const std::string& one) { return must_recall(place, one, {}); });
    return found == subject.sources.end() ? nullptr : &*found;
}

bool HeldRequests::must_follow(ContainerId place, const Request& request) const {
    if (requests_.size() == 1 || request.subject.segment.empty() || !keeps_order(request.kind)) return false;
    const auto queue = requests_.find({place, request.subject.segment});
    if (queue == requests_.end() || MR_MUTANT("port.overtake_recall")) return false;
    return std::ranges::any_of(queue->second, [&request](const Request& earlier) {
        // The protocol keeps no order between different writers.
        if (request.subject.writer && earlier.subject.writer) return request.subject.writer == earlier.subject.writer;
        return adds_to_log(earlier.kind);
    });
}

void HeldRequests::hold(RequestKind kind, ContainerId place, std::size_t bytes, Answer answer, Subject subject) {
    bytes += sizeof(Request) + subject.segment.size() + subject.ids.size() * sizeof(container::AttributeId);
    for (const std::string& source : subject.sources) bytes += source.size();
    if (shared_.containers.is_opening(place) && bytes_ + bytes > bytes_max()) return answer(Hindrance::kStopped);
    bytes_ += bytes;
    shared_.held_bytes += bytes;
    enqueue({place, {}}, {kind, bytes, shared_.runtime.clock.now(), std::move(answer), std::move(subject)});
}

void HeldRequests::enqueue(QueueKey key, Request request) {
    const auto [requests, is_first] = requests_.try_emplace(key);
    // The recalls of a segment's queue overlap, so that its writers wait for the storage only once.
    if (!is_first && !key.second.empty() && must_recall(key.first, request))
        shared_.containers.find(key.first)->begin_recall(request.subject.segment, request.subject.ids);
    requests->second.push_back(std::move(request));
    if (is_first) gate_.spawn(shared_.runtime.executor, [this, key = std::move(key)] { return serve(key); });
}

Task<void> HeldRequests::serve(QueueKey key) {
    std::deque<Request>& requests = requests_.at(key);
    while (!requests.empty()) {
        const Turn turn = co_await wait_for_turn(key, requests.front());
        if (stopped_) break;
        Request request = std::move(requests.front());
        requests.pop_front();
        if (turn.steps_aside) {
            QueueKey aside{key.first, request.subject.segment};
            enqueue(std::move(aside), std::move(request));
            continue;
        }
        forget(request);
        request.answer(turn.hindrance);
        fewer_.notify_all();
    }
    for (const Request& request : requests) forget(request);
    requests_.erase(key);
    fewer_.notify_all();
}

Task<Hindrance> HeldRequests::recall(ContainerHandle container, const Request& request) {
    Clock& clock = shared_.runtime.clock;
    Hindrance hindrance = Hindrance::kStorageAway;
    {
        const Permits::Permit permit = co_await recalls_.take();
        if (stopped_) co_return Hindrance::kStopped;
        if (request.since >= storage_failed_at_) {
            const std::string* const source = shelved_source(container->id(), request.subject);
            const std::string& segment = source != nullptr ? *source : request.subject.segment;
            std::vector<container::AttributeId> ids;
            if (source == nullptr) ids = request.subject.ids;
            const Result<void> recalled = co_await container->recall(segment, std::move(ids));
            if (recalled) co_return Hindrance::kNone;
            if (container->stopped()) {
                hindrance = Hindrance::kStopped;
            } else if (recalled.error().is(ErrorCode::kCorrupt)) {
                hindrance = container->must_recall(segment, {}) ? Hindrance::kShelfLost : Hindrance::kPastLost;
                shared_.report_bad_read(recalled.error());
            } else {
                storage_failed_at_ = clock.now();
                shared_.report_storage_away(request.subject.segment, recalled.error());
            }
        }
    }
    // Clients would try again at once.
    const MonotonicTime until = request.since + kThrottledCheckEvery;
    while (!stopped_ && clock.now() < until) co_await fewer_.wait_until(clock, until);
    co_return hindrance;
}

// Rechecks every condition after each wait, so all of them hold when it returns a claim.
Task<HeldRequests::Turn> HeldRequests::wait_for_turn(const QueueKey& key, const Request& request) {
    const ContainerId place = key.first;
    const bool may_step_aside = key.second.empty() && !MR_MUTANT("port.recall_holds_all");
    Clock& clock = shared_.runtime.clock;
    const Throttle& throttle = shared_.throttle;
    MonotonicTime next_passes = clock.now() + kThrottledRequestEvery;
    bool throttled = false;
    while (!stopped_) {
        if (may_step_aside && (must_follow(place, request) || must_recall(place, request)))
            co_return Turn{.steps_aside = true};
        if (shared_.containers.is_opening(place) || shared_.containers.is_paused(place)) {
            const MonotonicTime limit = request.since + kOpeningLimit;
            if (clock.now() >= limit) break;
            co_await shared_.containers.changed().wait_until(clock, limit);
            continue;
        }
        const ContainerHandle container = shared_.containers.find(place);
        if (!container) break;
        if (!replies_.replies_have_room()) {
            if (!co_await replies_.room_for_replies()) break;
            continue;
        }
        if (must_recall(place, request)) {
            const Hindrance hindrance = co_await recall(container, request);
            if (hindrance != Hindrance::kNone) co_return Turn{hindrance};
            continue;
        }
        std::optional<container::AdmissionCredits::Claim> claim{std::in_place, shared_.credits, request.bytes};
        if (throttle.may_handle(request.kind, *container)) co_return Turn{.claim = std::move(claim)};
        // Refuse the request, so that a stuck container does not block the others on this connection.
        if (are_too_many() && throttle.is_stuck(*container)) break;
        if (!std::exchange(throttled, true)) shared_.metrics.throttled.add();
        if (clock.now() >= next_passes) {
            if (throttle.may_pass(*container)) co_return Turn{.claim = std::move(claim)};
            next_passes = clock.now() + kThrottledRequestEvery;
        }
        claim.reset();
        // Some throttling conditions expire without a notification, so poll as well.
        const MonotonicTime look = std::min(next_passes, clock.now() + kThrottledCheckEvery);
        const MonotonicTime refuses = throttle.refuses_from(*container).value_or(look);
        co_await shared_.credits.changed().wait_until(clock, std::min(look, refuses));
    }
    co_return Turn{Hindrance::kStopped};
}

Task<void> HeldRequests::wait_until_fewer() {
    while (are_too_many() && !stopped_) co_await fewer_.wait();
}

Task<void> HeldRequests::wait_until_empty() {
    while (!requests_.empty() && !stopped_) co_await fewer_.wait();
}

void HeldRequests::stop() {
    stopped_ = true;
    fewer_.notify_all();
    if (requests_.empty()) return;
    // Wake the held requests, which wait on signals that all connections share.
    shared_.credits.changed().notify_all();
    shared_.containers.changed().notify_all();
}

}  // namespace millrace::segmentstore
