// SPDX-License-Identifier: Apache-2.0
//
// Truncates each segment to its newest bytes several times a second, on its own connection and thread. A long run then
// needs no more disk space than a short one.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace millrace::bench {

class SegmentRetention {
public:
    // The segments must outlive this object.
    SegmentRetention(std::uint16_t port, std::vector<std::string> segments, std::uint64_t kept_bytes);
    SegmentRetention(const SegmentRetention&) = delete;
    SegmentRetention& operator=(const SegmentRetention&) = delete;
    ~SegmentRetention();

private:
    void run();
    void truncate();

    const int socket_;
    const std::vector<std::string> segments_;
    const std::uint64_t kept_bytes_;
    std::mutex mutex_;
    std::condition_variable stopped_;
    bool stop_ = false;
    std::thread thread_;
};

}  // namespace millrace::bench
