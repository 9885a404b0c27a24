// SPDX-License-Identifier: Apache-2.0
//
// Generates appends on one or more connections, from one thread with raw system calls. It either keeps a window full
// (closed loop) or sends at a fixed rate (open loop). It encodes each event when sending it, and counts only
// acknowledged events.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/ids.h"
#include "tests/bench/bench.h"

namespace millrace::bench {

inline constexpr std::size_t kMiB = 1024 * 1024;
inline constexpr std::size_t kSmallEvent = 100;
inline constexpr std::size_t kMediumEvent = 1000;

inline std::string bench_segment(std::size_t number) { return "bench/store/" + std::to_string(number) + ".#epoch.0"; }

// The protocol side of one connection: it encodes fixed-size events, numbered from 0, and parses acknowledgements.
class Appender {
public:
    Appender(std::uint16_t port, std::size_t event_bytes);
    Appender(const Appender&) = delete;
    Appender& operator=(const Appender&) = delete;
    virtual ~Appender();

    int socket() const { return socket_; }
    std::size_t event_bytes() const { return event_.size(); }
    // Encodes events [first, first + count) as one append, at the end of `out`.
    virtual void encode(std::uint64_t first, std::uint64_t count, ByteBuffer& out) = 0;
    // Consumes the complete replies at the front of `in` and returns their size. An error ends the program.
    virtual std::size_t take_replies(ByteView in) = 0;
    // The number of acknowledged events.
    std::uint64_t acknowledged() const { return acknowledged_; }
    // Deletes the load's data from the server, and waits for the reply.
    virtual void clean_up() = 0;

protected:
    // Event `number`, without any header.
    ByteView event(std::uint64_t number);

    std::uint64_t acknowledged_ = 0;

private:
    const int socket_;
    ByteBuffer event_;
};

using Appenders = std::vector<std::unique_ptr<Appender>>;

// How events become frames of the data port.
enum class Framing { kBlocks, kConditionalAppends };

// Creates the segment and sets up its only writer.
std::unique_ptr<Appender> frame_appender(std::uint16_t port, std::string segment, std::size_t event_bytes,
                                         Framing framing);
// Appends to the Redis stream `key`, with one XADD per event.
std::unique_ptr<Appender> redis_appender(std::uint16_t port, std::string key, std::size_t event_bytes);

// Latency samples in microseconds.
class Latencies {
public:
    void add(double microseconds) { values_.push_back(microseconds); }
    void clear() { values_.clear(); }
    // The quantile at `share` (0 .. 1). REQUIRES: not empty.
    double at(double share) const;

private:
    std::vector<double> values_;
};

struct Load {
    std::size_t block_bytes = 64 * 1024;         // the size of one append; at least one event
    std::size_t window_bytes = 4 * 1024 * 1024;  // the limit on unacknowledged bytes per connection
    double events_per_second = 0;                // the total for all connections, which take turns; 0: unlimited
    std::chrono::microseconds pace{1000};        // the send interval at a fixed rate; 0 sends each event when it is due
    // Measures each event's latency from its due time. Without a rate, measures from its send time, with a window of
    // one event.
    bool latencies = false;
    std::chrono::milliseconds warm_up{1000};
    std::chrono::milliseconds time{3000};
    std::uint64_t events = 0;  // if not 0, the events per connection, with no time limit
};

struct Figures {
    double seconds = 0;
    double events_per_second = 0;
    double megabytes_per_second = 0;
    double server_us = 0;  // the server's CPU time per event
    double client_us = 0;
    Latencies latencies;  // filled only if Load::latencies is set
};

// Samples `server_cpu_seconds` at the start and end of the measurement.
Figures run_load(const Appenders& appenders, const Load& load, const std::function<double()>& server_cpu_seconds);

// Appends one event at a time, with no pause in between.
Latencies lone_appends(Appender& appender, std::size_t count);

}  // namespace millrace::bench
