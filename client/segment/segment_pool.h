// SPDX-License-Identifier: Apache-2.0
//
// Shared connections to each segment store, one or as many as the calls under way need.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/segment/locations.h"
#include "client/segment/request_connection.h"
#include "common/model/segment_name.h"

namespace millrace::client {

class SegmentPool {
public:
    // Calls under way on one connection; further calls get another one. A reader has one waiting for each segment.
    static constexpr std::size_t kCallsMax = 4000;

    SegmentPool(Runtime runtime, Locations& locations, transport::ConnectionResources& resources)
        : runtime_{runtime}, locations_{locations}, resources_{resources} {}

    // One attempt: finds the store of the segment, connects when needed, sends the
    // request that `make` builds with the id given to it, waits for the reply. `retry` outlives the call and
    // bounds each step; only without `reply_within` may the reply take any time.
    // WrongHost comes back as kWrongHost, which like every connection error makes the next call look
    // the segment up anew.
    Task<Result<wire::Message>> call(StreamName stream, SegmentId segment,
                                     std::function<wire::Message(wire::RequestId)> make, Retry& retry,
                                     std::optional<std::chrono::nanoseconds> reply_within);

    // Connections that broke so far, whether or not a call noticed: what answers next may be a store that came back.
    std::uint64_t broken() const;

    // Ends all calls.
    Task<void> close();

private:
    // The place of one connection, broken or not; stays until the pool is destroyed.
    struct Lane {
        std::shared_ptr<RequestConnection> connection;
        bool connecting = false;
        Signal connected;
        std::size_t calls = 0;  // under way or waiting for the connection
    };
    // A call's place among those of a lane.
    class Seat {
    public:
        explicit Seat(Lane& lane) : lane_{lane} { ++lane_.calls; }
        Seat(const Seat&) = delete;
        Seat& operator=(const Seat&) = delete;
        ~Seat() { --lane_.calls; }

    private:
        Lane& lane_;
    };

    // The first lane with room: when calls become fewer, they gather on few connections again.
    Lane& lane_to(const std::string& address);
    Task<Result<std::shared_ptr<RequestConnection>>> connect(Lane& lane, Endpoint endpoint, Deadline deadline);

    Runtime runtime_;
    Locations& locations_;
    transport::ConnectionResources& resources_;
    std::map<std::string, std::vector<std::unique_ptr<Lane>>> lanes_;  // by address
    std::set<std::string> suspect_;                                    // segments whose location failed last time
    wire::RequestId last_id_ = 0;
    std::uint64_t replaced_ = 0;  // connections that had broken
    Gate gate_;
};

}  // namespace millrace::client
