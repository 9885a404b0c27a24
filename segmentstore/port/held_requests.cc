// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/held_requests.h"

#include <algorithm>
#include <utility>

namespace millrace::segmentstore {

bool HeldRequests::has_to_wait(wire::FrameType type, ContainerId place) const {
    if (shared_.containers.is_opening(place) || shared_.containers.is_paused(place)) return true;
    if (keeps_order(type) && !requests_.empty() && requests_.contains(place)) return true;
    const ContainerHandle& container = shared_.containers.find(place);
    return container && !shared_.throttle.may_handle(type, *container);
}

bool HeldRequests::must_recall(ContainerId place, std::string_view segment,
                               std::span<const container::AttributeId> ids) const {
    if (ids.empty()) return false;
    const ContainerHandle& container = shared_.containers.find(place);
    return container && container->must_recall(segment, ids);
}

void HeldRequests::hold(wire::FrameType type, ContainerId place, std::size_t bytes, Answer answer,
                        Attributes attributes) {
    bytes += sizeof(Request) + attributes.segment.size() + attributes.ids.size() * sizeof(container::AttributeId);
    if (shared_.containers.is_opening(place) && bytes_ + bytes > bytes_max()) return answer(true);
    bytes_ += bytes;
    shared_.held_bytes += bytes;
    const auto [requests, is_first] = requests_.try_emplace(place);
    // The recalls of a queue overlap, so that a writer of many segments waits for the storage only once.
    if (!is_first && must_recall(place, attributes.segment, attributes.ids))
        shared_.containers.find(place)->begin_recall(attributes.segment, attributes.ids);
    requests->second.push_back({type, bytes, shared_.runtime.clock.now(), std::move(answer), std::move(attributes)});
    if (is_first) gate_.spawn(shared_.runtime.executor, [this, place] { return serve(place); });
}

Task<void> HeldRequests::serve(ContainerId place) {
    std::deque<Request>& requests = requests_.at(place);
    while (!requests.empty()) {
        const auto served = co_await wait_for_turn(place, requests.front());
        if (stopped_) break;
        Request request = std::move(requests.front());
        requests.pop_front();
        forget(request);
        request.answer(!served);
        fewer_.notify_all();
    }
    for (const Request& request : requests) forget(request);
    requests_.erase(place);
    fewer_.notify_all();
}

// Rechecks every condition after each wait, so all of them hold when it returns a claim.
Task<std::optional<container::AdmissionCredits::Claim>> HeldRequests::wait_for_turn(ContainerId place,
                                                                                    const Request& request) {
    Clock& clock = shared_.runtime.clock;
    const Throttle& throttle = shared_.throttle;
    MonotonicTime next_passes = clock.now() + kThrottledRequestEvery;
    bool throttled = false;
    while (!stopped_) {
        if (shared_.containers.is_opening(place) || shared_.containers.is_paused(place)) {
            const MonotonicTime limit = request.since + kOpeningLimit;
            if (clock.now() >= limit) co_return std::nullopt;
            co_await shared_.containers.changed().wait_until(clock, limit);
            continue;
        }
        const ContainerHandle container = shared_.containers.find(place);
        if (!container) co_return std::nullopt;
        if (!replies_.replies_have_room()) {
            if (!co_await replies_.room_for_replies()) co_return std::nullopt;
            continue;
        }
        if (must_recall(place, request.attributes.segment, request.attributes.ids)) {
            if (request.since < storage_failed_at_) co_return std::nullopt;
            const Result<void> recalled =
                co_await container->recall(request.attributes.segment, request.attributes.ids);
            if (recalled) continue;
            if (!recalled.error().is(ErrorCode::kCorrupt)) storage_failed_at_ = clock.now();
            if (!container->stopped()) shared_.options.report_bad_read(recalled.error());
            // Clients would try again at once.
            const MonotonicTime until = request.since + kThrottledCheckEvery;
            while (!stopped_ && clock.now() < until) co_await fewer_.wait_until(clock, until);
            co_return std::nullopt;
        }
        std::optional<container::AdmissionCredits::Claim> claim{std::in_place, shared_.credits, request.bytes};
        if (throttle.may_handle(request.type, *container)) co_return claim;
        // Refuse the request, so that a stuck container does not block the others on this connection.
        if (are_too_many() && throttle.is_stuck(*container)) co_return std::nullopt;
        if (!std::exchange(throttled, true)) shared_.metrics.throttled.add();
        if (clock.now() >= next_passes) {
            if (throttle.may_pass(*container)) co_return claim;
            next_passes = clock.now() + kThrottledRequestEvery;
        }
        claim.reset();
        // Some throttling conditions expire without a notification, so poll as well.
        const MonotonicTime look = std::min(next_passes, clock.now() + kThrottledCheckEvery);
        const MonotonicTime refuses = throttle.refuses_from(*container).value_or(look);
        co_await shared_.credits.changed().wait_until(clock, std::min(look, refuses));
    }
    co_return std::nullopt;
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
