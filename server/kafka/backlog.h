// SPDX-License-Identifier: Apache-2.0
//
// Bounds the time that a request may have spent unread in the network's buffers, while earlier ones waited for a rate.
// Its client's timeout runs meanwhile. Thread rule: the session's loop.
#pragma once

#include <chrono>
#include <cstdint>
#include <utility>

#include "common/transport/connection.h"

namespace millrace::kafka::port {

class Backlog {
public:
    // About what the sockets at both ends hold. A wait that lies further back has not delayed the next request.
    static constexpr std::uint64_t kBufferedBytes = 8 << 20;

    explicit Backlog(const transport::Connection& connection) : connection_{connection} {}

    void note_wait(std::chrono::nanoseconds waited) {
        recent_ += waited;
        if (connection_.receiving() && !connection_.inside_frame()) older_ = recent_ = {};
    }
    // For the request that has just been read.
    std::chrono::nanoseconds delay() {
        if (connection_.received_bytes() - recent_from_ >= kBufferedBytes) {
            older_ = std::exchange(recent_, {});
            recent_from_ = connection_.received_bytes();
        }
        return older_ + recent_;
    }

private:
    const transport::Connection& connection_;
    std::uint64_t recent_from_ = 0;
    std::chrono::nanoseconds recent_{};
    std::chrono::nanoseconds older_{};
};

}  // namespace millrace::kafka::port
