// SPDX-License-Identifier: Apache-2.0
#include "common/wire/transaction_steps.h"

#include "common/base/binary.h"

namespace millrace::wire {

void encode(const TransactionSteps& message, ByteBuffer& out) {
    const std::string& token = message.delegation_token;
    BigEndianWriter frame{out};
    frame.i32(static_cast<std::int32_t>(TransactionSteps::kType));
    frame.u32(static_cast<std::uint32_t>(8 + 4 + token.size() + message.marker.size()));
    frame.i64(message.request_id);
    frame.u32(static_cast<std::uint32_t>(token.size()));
    frame.bytes(as_bytes(token));
    frame.bytes(message.marker);
}

Result<TransactionSteps> decode_transaction_steps(ByteView payload) {
    BigEndianReader in{payload};
    TransactionSteps message{in.i64(), std::string{as_text(in.bytes(in.u32()))},
                             Bytes::copy_of(in.bytes(in.remaining()))};
    if (in.failed()) return Error{ErrorCode::kBadRequest, "TransactionSteps is cut short"};
    return message;
}

}  // namespace millrace::wire
