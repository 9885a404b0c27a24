// SPDX-License-Identifier: Apache-2.0
//
// The request by which one node begins or ends a Kafka transaction on another
// (docs/formats/kafka-groups.md#transactions). Values and pure functions; any thread.
#pragma once

#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/messages/message.h"

namespace millrace::wire {

// The data port only checks the token, and passes the marker on to the groups. A SegmentRead carries the answer.
struct TransactionSteps {
    RequestId request_id = 0;
    std::string delegation_token;
    Bytes marker;

    static constexpr auto kType = static_cast<FrameType>(219);
    bool operator==(const TransactionSteps&) const = default;
};

// Appends the whole frame, header included.
void encode(const TransactionSteps& message, ByteBuffer& out);
// Errors: kBadRequest.
Result<TransactionSteps> decode_transaction_steps(ByteView payload);

}  // namespace millrace::wire
