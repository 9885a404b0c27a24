// SPDX-License-Identifier: Apache-2.0
//
// Tails a segment on one connection with raw system calls, always keeping one read in flight. It counts and discards
// the bytes.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/bytes.h"

namespace millrace::bench {

class TailReader {
public:
    // Starts reading at the segment's head.
    TailReader(std::uint16_t port, std::string segment);
    TailReader(const TailReader&) = delete;
    TailReader& operator=(const TailReader&) = delete;
    ~TailReader();

    int socket() const { return socket_; }
    // Reads available bytes into `scratch`, and sends the next read after a complete reply. An error ends the program.
    void receive(MutableByteView scratch);
    // Segment bytes received in complete replies.
    std::uint64_t bytes() const { return bytes_; }

private:
    void ask();

    const int socket_;
    const std::string segment_;
    ByteBuffer out_;
    ByteBuffer header_;            // the reply's header so far
    std::size_t payload_due_ = 0;  // payload bytes of the current reply that have not arrived yet
    std::size_t data_bytes_ = 0;   // the segment data in that payload
    std::uint64_t bytes_ = 0;
};

}  // namespace millrace::bench
