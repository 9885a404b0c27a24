// SPDX-License-Identifier: Apache-2.0
//
// Passes the steps of Kafka's transactions, which other nodes send, to this node's Kafka port.
#include <utility>

#include "segmentstore/port/session.h"

namespace millrace::segmentstore {

Session::Next Session::admit_steps(ByteView payload) {
    // These bound the memory of one connection. The sender splits its markers, and repeats a refused one.
    constexpr std::size_t kMarkerBytesMax = 16 * 1024;
    constexpr std::size_t kMarkersMax = 4096;
    MR_TRY(wire::TransactionSteps message, wire::decode_transaction_steps(payload));
    const wire::RequestId request = message.request_id;
    Result<Permit> permit = permit_for(wire::FrameType::kCreateSegment, "", message.delegation_token);
    if (permit && permit->is_users)
        permit = Error{ErrorCode::kPermissionDenied, "only a node may begin and end Kafka's transactions"};
    if (!permit) {
        refuse_request({request, ""}, permit.error());
        return ok();
    }
    if (message.marker.size() > kMarkerBytesMax) return Error{ErrorCode::kTooLarge, "TransactionSteps exceeds 16 KiB"};
    if (!shared_.store->transaction_steps || gate_.inside() >= kMarkersMax) {
        const char* const why = shared_.store->transaction_steps
                                    ? "too many steps of Kafka's transactions wait; try again"
                                    : "this process runs no Kafka groups; start it with 'millrace node'";
        send_message(error_message(request, "", why, kUnspecifiedError));
        return ok();
    }
    gate_.spawn(shared_.runtime.executor, [this, request, marker = std::move(message.marker)]() -> Task<void> {
        Result<Bytes> answer = co_await shared_.store->transaction_steps(marker);
        if (!answer) co_return send_message(error_message(request, "", answer.error().detail(), kIllegalArgument));
        wire::SegmentRead reply;
        reply.data = std::move(answer).value();
        reply.request_id = request;
        send_message(reply);
    });
    return ok();
}

}  // namespace millrace::segmentstore
