// SPDX-License-Identifier: Apache-2.0
//
// The messages between SimRpc's client and server. Thread rule: like any value.
#pragma once

#include <string>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/rpc/rpc.h"

namespace millrace::sim {

enum class RpcKind : std::uint8_t {
    kRequest = 1,  // body, method, metadata
    kReply = 2,    // status; body, or the error's detail and its trailers
    kAsk = 3,      // asks whether the server still knows this call
    kRunning = 4,  // this kind and the following ones answer kAsk
    kUnknown = 5,
};

struct RpcMessage {
    RpcKind kind = RpcKind::kRequest;
    std::uint64_t call = 0;  // unique among all calls of a world
    rpc::StatusCode status = rpc::StatusCode::kOk;
    std::string method;
    std::string body;
    rpc::Metadata metadata;
    std::uint8_t attempt = 0;  // duplicates of one attempt count as one request
};

Bytes encode_rpc(const RpcMessage& message);
// Errors: kCorrupt if the bytes are not such a message.
Result<RpcMessage> decode_rpc(ByteView bytes);

}  // namespace millrace::sim
