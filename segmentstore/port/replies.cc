// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/replies.h"

// Handles replies that wait for commits, including when a container fills up or closes.
#include <utility>

#include "common/model/segment_name.h"

namespace millrace::segmentstore {

void Replies::stop() {
    stopped_ = true;
    fewer_replies_.notify_all();
}

void Replies::finish() {
    finished_ = true;
    for (auto& [id, queue] : queues_) {
        if (queue->listening) queue->container()->remove_listener(*this);
    }
}

Task<Result<void>> Replies::room_for_replies() {
    while (!replies_have_room() && !stopped_ && !outlet_.over()) {
        if (outlet_.queued_bytes() > shared_.options.send_queue_bytes) {
            MR_CO_TRY_VOID(co_await outlet_.drained(shared_.options.send_queue_bytes));
        } else {
            co_await fewer_replies_.wait();
        }
    }
    co_return ok();
}

ReplyQueue& Replies::queue_of(const ContainerHandle& container) {
    auto& queue = queues_[container->id().number()];
    if (!queue) {
        queue = std::make_unique<ReplyQueue>(container);
    } else if (queue->container() != container) {
        // The container has reopened. All requests that waited for the old instance were answered.
        queue->set_container(container);
    }
    return *queue;
}

void Replies::reply_later(const ContainerHandle& container, const container::Dependency& depends_on, ByteBuffer frame,
                          wire::RequestId request, std::string segment, std::shared_ptr<SessionWriter> writer,
                          bool close_after, std::shared_ptr<SessionWriter> set_up) {
    if (finished_) return;
    if (container->refuses() && !container->committed(depends_on.lsn)) {
        // The reply would wait for as long as the disk is full.
        if (writer) return turn_away(*writer, request, kFullMessage);
        if (set_up) return refuse_set_up(*set_up, request, kFullMessage);
        return outlet_.send(error_frame(container::Status::kFull, {request, segment}));
    }
    ReplyQueue& queue = queue_of(container);
    queue.add_reply(depends_on, std::move(frame), std::move(writer), close_after, std::move(segment), request,
                    std::move(set_up));
    flush_or_listen(queue);
}

void Replies::reply_frame(const ContainerHandle& container, const container::Dependency& depends_on, ByteBuffer frame,
                          const Asked& asked, std::shared_ptr<SessionWriter> set_up) {
    if (container->settled(depends_on)) return outlet_.send(std::move(frame));
    reply_later(container, depends_on, std::move(frame), asked.request, asked.segment, nullptr, false,
                std::move(set_up));
}

void Replies::flush_or_listen(ReplyQueue& queue) {
    ++waiting_replies_;
    waiting_reply_bytes_ += queue.newest_bytes();
    flush(queue);
    if (queue.listening || queue.empty()) return;
    queue.listening = true;
    queue.container()->add_listener(*this);
}

void Replies::flush(ReplyQueue& queue) {
    const std::size_t before = queue.size();
    const std::size_t bytes_before = queue.bytes();
    ByteBuffer out;
    bool should_end = false;
    while (queue.collect(out) == ReplyQueue::Then::kClose) should_end = true;
    waiting_replies_ -= before - queue.size();
    waiting_reply_bytes_ -= bytes_before - queue.bytes();
    if (before != queue.size()) fewer_replies_.notify_all();
    if (!out.empty()) outlet_.send(std::move(out));
    // One writer's error must not close a connection that others use.
    if (should_end) tell([](SessionCalls& session) { session.end_unless_in_use(); });
}

void Replies::end_after_drain() {
    tell([](SessionCalls& session) { session.end_after_drain(); });
}

void Replies::refuse_stopped(const Asked& asked) {
    if (stopped_) return end_after_drain();
    if (shared_.containers.moves_away(shared_.containers.container_of(asked.segment))) {
        return send(wrong_host(asked, kStoppedMessage));
    }
    late_.add([this, refusal = wrong_host(asked, kStoppedMessage)] { send(refusal); });
}

void Replies::forget(const container::Container& closed) {
    const auto queue = queues_.find(closed.id().number());
    if (queue == queues_.end() || queue->second->container().get() != &closed) return;
    if (!queue->second->empty()) on_stopped(closed.id());
    queue->second->set_container(nullptr);
}

bool Replies::on_committed(ContainerId container, container::Lsn) {
    ReplyQueue& queue = *queues_.at(container.number());
    flush(queue);
    queue.listening = !queue.empty();
    return queue.listening;
}

std::vector<ReplyQueue::GivenUp> Replies::give_up(ContainerId container) {
    ReplyQueue& queue = *queues_.at(container.number());
    waiting_replies_ -= queue.size();
    waiting_reply_bytes_ -= queue.bytes();
    fewer_replies_.notify_all();
    return queue.give_up();
}

void Replies::on_full(ContainerId container) {
    const std::vector<ReplyQueue::GivenUp> requests = give_up(container);
    for (const ReplyQueue::GivenUp& one : requests) {
        if (!one.writer) outlet_.send(error_frame(container::Status::kFull, {one.request, one.segment}));
    }
    for (const ReplyQueue::GivenUp& one : requests) {
        if (one.set_up)
            refuse_set_up(*one.writer, one.request, kFullMessage);
        else if (one.writer)
            turn_away(*one.writer, one.request, kFullMessage);
    }
}

// Only the container's next owner knows whether the waiting requests took effect.
void Replies::on_stopped(ContainerId container) {
    queues_.at(container.number())->listening = false;
    for (const ReplyQueue::GivenUp& one : give_up(container)) {
        if (stopped_) continue;
        if (one.set_up)
            refuse_set_up(*one.writer, one.request, kStoppedMessage);
        else if (one.writer)
            turn_away(*one.writer, one.request, kStoppedMessage);
        else
            refuse_stopped({one.request, one.segment});
    }
    if (stopped_) end_after_drain();
}

bool Replies::refuse_name(const std::string& segment, wire::RequestId request) {
    if (segment.size() <= kMaxSegmentNameBytes && !container::is_internal_name(segment)) return false;
    send(error_message(request, segment, illegal_name(segment), kIllegalArgument));
    return true;
}

bool Replies::refuse_non_stream(const std::string& segment, wire::RequestId request) {
    if (refuse_name(segment, request)) return true;
    const ContainerHandle& container = shared_.containers.find(shared_.containers.container_of(segment));
    const auto found = container && !container->stopped() ? container->find(segment) : nullptr;
    if (!found || found->admitted.deleted || !found->policy.is_table()) return false;
    reply(container, container->fact(found->admitted.newest),
          error_message(request, segment, "the segment is a table; use the requests for tables", kIllegalArgument),
          segment);
    return true;
}

void Replies::refuse_expired(wire::RequestId request) {
    send(ConnectionAccess::refusal(request, ConnectionAccess::expired(shared_.metrics)));
}

void Replies::refuse_full(const Asked& asked, const Permit& permit) {
    tell([request = asked.request, segment = asked.segment, error = shared_.full_error(permit)](SessionCalls& session) {
        session.refuse_request({request, segment}, error);
    });
}

void Replies::tell(void (SessionCalls::*call)(const Asked&, const char*), const Asked& asked, const char* why) {
    tell([call, request = asked.request, segment = asked.segment, why](SessionCalls& session) {
        (session.*call)({request, segment}, why);
    });
}

void Replies::turn_away(SessionWriter& writer, wire::RequestId request, const char* why) {
    writer.failed = true;
    const Asked asked{request, writer.set_up->segment};
    // Only WrongHost makes the Java client forget an address. After a closed connection it would return here for 20 s.
    if (shared_.options.is_elsewhere(writer.place)) return send(wrong_host(asked, why));
    tell(&SessionCalls::turn_away, asked, why);
}

void Replies::refuse_set_up(SessionWriter& writer, wire::RequestId request, const char* why) {
    writer.failed = true;
    const Asked asked{request, writer.set_up->segment};
    if (shared_.options.is_elsewhere(writer.place)) return send(wrong_host(asked, why));
    tell(&SessionCalls::refuse_set_up, asked, why);
}

}  // namespace millrace::segmentstore
