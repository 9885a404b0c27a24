// SPDX-License-Identifier: Apache-2.0
//
// Shared request connections to the segment stores. The pool opens as many as the calls in flight need.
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

#include "client/access/tokens.h"
#include "client/segment/locations.h"
#include "client/segment/request_connection.h"
#include "common/model/segment_name.h"

namespace millrace::client {

class SegmentPool {
public:
    // The most calls in flight on one connection. A reader keeps one call waiting for each segment.
    static constexpr std::size_t kCallsMax = 4000;

    SegmentPool(Runtime runtime, Locations& locations, Tokens& tokens, transport::ConnectionResources& resources)
        : runtime_{runtime}, locations_{locations}, tokens_{tokens}, resources_{resources} {}

    // Makes one attempt: locates the segment's store, connects if needed, sends the request that `make` builds, and
    // waits for the reply. `retry` outlives the call and limits each step; without `reply_within`, the reply may take
    // any time. After kWrongHost or a connection error, the next call looks the segment up again.
    // The pool puts a token for `permission` into the request, and sends the request again if that token expires.
    Task<Result<wire::Message>> call(StreamName stream, SegmentId segment,
                                     std::function<wire::Message(wire::RequestId)> make, Retry& retry,
                                     std::optional<std::chrono::nanoseconds> reply_within,
                                     Permission permission = Permission::kRead, Bytes suffix = {});
    // Empty if the next call has to ask the controller.
    std::optional<Endpoint> known_store(const StreamName& stream, SegmentId segment) const {
        return locations_.known(stream, segment);
    }

    // The number of connections that have broken, even while idle. A change means that a store may have restarted.
    std::uint64_t broken() const;
    // Changes whenever a writer must set up again: a connection has broken, or writes get a new token or another lane.
    // The lane changes without a failure if another part of the client has learned that the segment has moved.
    std::uint64_t setups_outdated() const { return broken() + write_changes_; }

    // Ends all calls.
    Task<void> close();

private:
    // A slot for one connection and its replacements. It lives at least as long as it has calls.
    struct Lane {
        std::shared_ptr<RequestConnection> connection;
        bool connecting = false;
        Signal connected;
        std::size_t calls = 0;  // calls in flight or waiting for the connection
    };
    // Counts one call against its lane.
    class Seat {
    public:
        explicit Seat(Lane& lane) : lane_{lane} { ++lane_.calls; }
        Seat(const Seat&) = delete;
        Seat& operator=(const Seat&) = delete;
        ~Seat() { --lane_.calls; }

    private:
        Lane& lane_;
    };

    void suspect(const std::string& segment);
    void forget_dead_addresses();
    // Picks the first lane with room, so that calls concentrate on few connections when the load drops.
    Lane& lane_to(const std::string& address);
    Task<Result<std::shared_ptr<RequestConnection>>> connect(Lane& lane, Endpoint endpoint, Deadline deadline);

    Runtime runtime_;
    Locations& locations_;
    Tokens& tokens_;
    transport::ConnectionResources& resources_;
    std::map<std::string, std::vector<std::unique_ptr<Lane>>> lanes_;  // by address
    std::set<std::string> suspect_;  // the segments to look up again, because their last call failed
    wire::RequestId last_id_ = 0;
    std::uint64_t replaced_ = 0;        // the number of broken connections that were replaced
    TokenPtr write_token_;              // the last one used
    const Lane* write_lane_ = nullptr;  // likewise; it may be gone
    std::uint64_t write_changes_ = 0;
    Gate gate_;
};

}  // namespace millrace::client
