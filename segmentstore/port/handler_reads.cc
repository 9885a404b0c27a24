// SPDX-License-Identifier: Apache-2.0
//
// Sends the replies to reads. SegmentReads holds a read until it can be answered.
#include <algorithm>
#include <utility>

#include "segmentstore/port/answers.h"
#include "segmentstore/port/handler.h"

namespace millrace::segmentstore {

namespace {

Bytes joined(const container::ReadOutcome& outcome) {
    if (outcome.more.empty()) return outcome.data;
    ByteBuffer all;
    all.append(outcome.data);
    for (const Bytes& piece : outcome.more) all.append(piece);
    return Bytes{std::move(all)};
}

}  // namespace

void Handler::on(wire::ReadSegment message, const Permit& permit) {
    if (refuse_non_stream(message.segment, message.request_id)) return;
    reads_.read(container_for(message.segment), {message.request_id, message.segment, message.offset},
                read_limit(message, permit), permit);
}

bool Handler::answer_read(const ContainerHandle& container, const Asked& asked, container::ReadOutcome& outcome) {
    using enum container::ReadStatus;
    switch (outcome.status) {
        case kNotYet:
        case kNotCached:
            return false;
        case kData:
            send_read_data(asked, outcome);
            break;
        case kNoSuchSegment:
            reply_frame(container, outcome.depends_on, error_frame(container::Status::kNoSuchSegment, asked), asked);
            break;
        case kTruncated:
            outlet_.send(error_frame(container::Status::kTruncated, asked, outcome.start_offset));
            break;
        case kSealedWhileWaiting:
            outlet_.send(error_frame(container::Status::kSealed, asked));
            break;
        case kIllegalOffset:
            send_message(error_message(asked.request, asked.segment,
                                       "offset " + std::to_string(asked.offset) +
                                           " cannot be read: it is negative or beyond the end of a sealed segment",
                                       kIllegalArgument));
            break;
        case kFailed:
            shared_.options.report_bad_read(outcome.error.value());
            send_message(
                error_message(asked.request, asked.segment, outcome.error.value().to_string(), kUnspecifiedError));
            break;
        case kCancelled:
        case kStopped:
            refuse_stopped(asked);
            break;
    }
    return true;
}

void Handler::send_read_data(const Asked& asked, container::ReadOutcome& outcome) {
    const std::size_t bytes = size_of(outcome);
    wire::SegmentRead reply;
    reply.segment = asked.segment;
    reply.offset = asked.offset;
    reply.at_tail = outcome.at_tail;
    reply.end_of_segment = outcome.end_of_segment;
    reply.request_id = asked.request;
    if (bytes <= Outlet::kCopiedUpTo) {
        reply.data = joined(outcome);
        return send_message(reply);
    }
    ReplyParts parts{.before = {}, .data = std::move(outcome.more), .after = {}};
    parts.data.insert(parts.data.begin(), std::move(outcome.data));
    wire::encode_segment_read_around(reply, bytes, parts.before, parts.after);
    outlet_.send(std::move(parts));
}

}  // namespace millrace::segmentstore
