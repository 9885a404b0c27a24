// SPDX-License-Identifier: Apache-2.0
//
// Lets a test play the other end of a connection. Thread rule: the connection's executor.
#pragma once

#include <utility>
#include <variant>

#include "common/base/binary.h"
#include "common/transport/hello.h"

namespace millrace::transport::testing {

// Sends a frame of any type. A large payload stays in its own memory, as in a reply to a read.
inline void send_frame(Connection& connection, wire::FrameType type, Bytes payload) {
    ByteBuffer head;
    BigEndianWriter writer{head};
    writer.i32(static_cast<std::int32_t>(type));
    writer.i32(static_cast<std::int32_t>(payload.size()));
    if (payload.size() <= 2048) head.append(std::exchange(payload, {}));
    connection.send(std::move(head));
    connection.send(std::move(payload));
}

// Sends our Hello, and expects a compatible Hello and nothing else by the deadline.
inline Task<Result<void>> client_hello(Connection& connection, Deadline deadline) {
    ByteBuffer ours;
    wire::encode(kOurHello, ours);
    connection.send(std::move(ours));
    const Clock::TimerId timer = connection.clock().schedule(deadline.when(), connection.executor(), [&connection] {
        connection.shut(Error{ErrorCode::kTimedOut, "no answer to Hello"});
    });
    const auto frames = co_await connection.receive();
    connection.clock().cancel(timer);
    if (!frames) co_return frames.error();
    MR_CO_TRY(const wire::Message answer, wire::decode(frames->front()));
    const auto* const theirs = std::get_if<wire::Hello>(&answer);
    if (theirs == nullptr || frames->size() > 1) co_return Error{ErrorCode::kBadRequest, "not just a Hello"};
    co_return check_compatible(*theirs);
}

}  // namespace millrace::transport::testing
