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
    // kDropped lets the kernel discard the data without a copy. The reader then leaves more of the machine to the
    // server, as a reader on another machine does.
    enum class Data { kCopied, kDropped };

    // Starts reading at the segment's head.
    TailReader(std::uint16_t port, std::string segment, Data data = Data::kCopied);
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
    const Data data_;
    ByteBuffer out_;
    ByteBuffer header_;            // the reply's header so far
    std::size_t payload_due_ = 0;  // payload bytes of the current reply that have not arrived yet
    std::size_t data_bytes_ = 0;   // the segment data in that payload
    std::uint64_t bytes_ = 0;
};

}  // namespace millrace::bench
