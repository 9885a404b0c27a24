// SPDX-License-Identifier: Apache-2.0
//
// Holds a request until its container can take it, and then passes it to the on() of its kind.
#include "segmentstore/port/handler.h"

#include <type_traits>
#include <utility>

#include "common/model/segment_name.h"

namespace millrace::segmentstore {

Handler::~Handler() { MR_CHECK(gate_.inside() == 0); }

void Handler::start() { listed_ = shared_.handlers.insert(shared_.handlers.end(), this); }

void Handler::stop() {
    stopped_ = true;
    fewer_replies_.notify_all();
    held_.stop();
    reads_.stop();
    late_.stop();
}

void Handler::finish() {
    stop();
    finished_ = true;
    shared_.handlers.erase(listed_);
    for (auto& [id, queue] : queues_) {
        if (queue->listening) queue->container()->remove_listener(*this);
    }
    for (const auto& writer : std::exchange(retired_, {})) release(*writer);
    for (const auto& writer : std::exchange(writers_, {})) release(*writer);
    while (!transients_.empty()) abandon_transient(*transients_.begin());
}

// Another loop may destroy the handler, so it lets go of all containers here.
Task<void> Handler::close() {
    co_await gate_.close();
    reads_.clear();
    queues_.clear();
}

Task<bool> Handler::wait_for_room(wire::FrameType type) {
    if (!replies_have_room() && !co_await room_for_replies()) co_return false;
    if (type == wire::FrameType::kReadSegment && !co_await reads_.wait_for_room()) co_return false;
    co_await held_.wait_until_fewer();
    forget_throttle_check();
    co_return !stopped_;
}

void Handler::take(Request request) {
    if (stopped_) return;
    const wire::FrameType type = request.type;
    const ContainerId place = request.place;
    const std::size_t bytes = request.bytes;
    const container::AdmissionCredits::Claim claim{shared_.credits, bytes};
    if (!held_.has_to_wait(type, place)) return serve(request, false);
    held_.hold(type, place, bytes, [this, held = std::move(request)](bool refused) mutable { serve(held, refused); });
}

void Handler::serve(Request& request, bool refused) {
    std::visit(
        [&]<class M>(M& message) {
            if constexpr (kIsSegmentRequest<M>)
                serve(message, request, refused);
            else
                MR_CHECK(false);
        },
        request.message);
}

template <class M>
void Handler::serve(M& message, const Request& request, bool refused) {
    const Permit& permit = request.permit;
    const Asked asked{message.request_id, concerned(message)};
    if (permit.has_expired(shared_.runtime.clock)) return refuse_expired(asked.request);
    if (refused || !shared_.containers.find(request.place)) return send_message(wrong_host(asked));
    if constexpr (std::is_same_v<M, wire::UpdateTableEntries> || std::is_same_v<M, wire::CreateTransientSegment>) {
        if (permit.is_full()) return refuse_full(asked, permit);
    }
    if constexpr (std::is_constructible_v<tables::Request, M>)
        on_table(std::move(message), permit);
    else if constexpr (std::is_same_v<M, wire::ReadSegment> || std::is_same_v<M, wire::DeleteSegment>)
        on(std::move(message), permit);
    else
        on(std::move(message));
}

const ContainerHandle& Handler::container_for(const std::string& segment) const {
    const ContainerHandle& container = shared_.containers.find(shared_.containers.container_of(segment));
    MR_CHECK(container != nullptr);
    return container;
}

bool Handler::refuse_name(const std::string& segment, wire::RequestId request) {
    if (segment.size() <= kMaxSegmentNameBytes && !container::is_internal_name(segment)) return false;
    send_message(error_message(request, segment, illegal_name(segment), kIllegalArgument));
    return true;
}

void Handler::refuse_expired(wire::RequestId request) {
    send_message(ConnectionAccess::refusal(request, ConnectionAccess::expired(shared_.metrics)));
}

void Handler::refuse_full(const Asked& asked, const Permit& permit) {
    outlet_.tell([request = asked.request, segment = asked.segment, error = shared_.full_error(permit)](
                     SessionCalls& session) { session.refuse_request({request, segment}, error); });
}

void Handler::tell(void (SessionCalls::*call)(const Asked&, const char*), const Asked& asked, const char* why) {
    outlet_.tell([call, request = asked.request, segment = asked.segment, why](SessionCalls& session) {
        (session.*call)({request, segment}, why);
    });
}

}  // namespace millrace::segmentstore
