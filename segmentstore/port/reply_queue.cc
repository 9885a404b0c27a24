// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/reply_queue.h"

#include <algorithm>
#include <utility>

namespace millrace::segmentstore {

void ReplyQueue::add_ack(container::Dependency depends_on, std::shared_ptr<SessionWriter> writer,
                         std::int64_t event_number, std::int64_t length_after, wire::RequestId request, bool alone) {
    Item item;
    item.depends_on = depends_on;
    item.writer = std::move(writer);
    item.alone = alone;
    item.event_number = event_number;
    item.length_after = length_after;
    item.request = request;
    add(std::move(item));
}

void ReplyQueue::add_reply(container::Dependency depends_on, ByteBuffer frame, std::shared_ptr<SessionWriter> writer,
                           bool close_after, std::string segment, wire::RequestId request,
                           std::shared_ptr<SessionWriter> set_up) {
    Item item;
    item.depends_on = depends_on;
    item.writer = std::move(writer);
    item.request = request;
    item.frame = std::make_unique<Frame>(std::move(frame), std::move(segment), std::move(set_up), close_after);
    add(std::move(item));
}

void ReplyQueue::add(Item item) {
    // Inherit the previous reply's dependency, so that replies stay in order.
    if (!items_.empty()) item.depends_on = both(item.depends_on, items_.back().depends_on);
    bytes_ += item.bytes();
    items_.push_back(std::move(item));
}

ReplyQueue::Then ReplyQueue::collect(ByteBuffer& out) {
    Then then = Then::kGoOn;
    while (!items_.empty() && container_->settled(items_.front().depends_on) && then == Then::kGoOn) {
        bytes_ -= items_.front().bytes();
        Item item = items_.take_front();
        if (!item.frame) {
            if (item.alone) write_ready(out);
            SessionWriter& writer = *item.writer;
            writer.ready_number = item.event_number;
            writer.ready_length = item.length_after;
            writer.ready_request = item.request;
            if (!std::exchange(writer.ready, true)) ready_.push_back(std::move(item.writer));
            if (item.alone) write_ready(out);
            continue;
        }
        if (item.writer && !owned(*item.writer)) continue;
        write_ready(out);
        out.append(item.frame->bytes.view());
        if (item.frame->close_after) then = Then::kClose;
    }
    write_ready(out);
    return then;
}

// A new set-up cancels the acknowledgements of the old one, because its reply carries the last event number.
bool ReplyQueue::owned(const SessionWriter& writer) const { return container_->owns(writer.handle); }

void ReplyQueue::write_ready(ByteBuffer& out) {
    for (const auto& writer : ready_) {
        writer->ready = false;
        if (!owned(*writer)) continue;
        wire::DataAppended ack;
        ack.writer_id = writer->set_up->id;
        ack.event_number = writer->ready_number;
        ack.previous_event_number = writer->acknowledged;
        ack.request_id = writer->ready_request;
        ack.current_segment_write_offset = writer->ready_length;
        wire::encode(ack, out);
        writer->acknowledged = writer->ready_number;
    }
    ready_.clear();
}

std::vector<ReplyQueue::GivenUp> ReplyQueue::give_up() {
    std::vector<GivenUp> requests;
    for (; !items_.empty(); items_.pop_front()) {
        Item& item = items_.front();
        const bool set_up = item.frame && item.frame->set_up;
        if (const auto& writer = set_up ? item.frame->set_up : item.writer) {
            // A writer whose error still waits here has failed, but does not know that yet.
            const bool needs_answer = !writer->failed.exchange(true) || item.frame;
            if (needs_answer) requests.push_back({writer, {}, item.request, set_up});
        } else {
            requests.push_back({nullptr, std::move(item.frame->segment), item.request});
        }
    }
    bytes_ = 0;
    return requests;
}

}  // namespace millrace::segmentstore
