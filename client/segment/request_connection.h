// SPDX-License-Identifier: Apache-2.0
//
// A connection that multiplexes metadata and read requests. Replies may arrive in any order and are matched by request
// id. Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "client/segment/segment_link.h"
#include "common/runtime/gate.h"
#include "common/transport/requests.h"

namespace millrace::client {

class Locations;

class RequestConnection {
public:
    // In a cluster, the connection notices silence sooner, at the cost of more keep-alives. It ends within a second of
    // Locations::shut(). Without `locations`, it assumes a cluster.
    RequestConnection(Runtime runtime, std::unique_ptr<SegmentLink> link, const Locations* locations = nullptr);

    // Sends `request`, whose request id is `id`, and waits for the reply with that id. Errors: kUnavailable (broken;
    // fate unknown), kTimedOut, kClosed. REQUIRES: no other request with this id is under way; the object outlives the
    // call. While the store is silent, the call polls `moved`; a result of true ends the connection with
    // kWrongHost. `suffix` follows the request's fields.
    Task<Result<wire::Message>> call(wire::Message request, wire::RequestId id, Deadline deadline,
                                     std::function<bool()> moved = {}, Bytes suffix = {});

    bool over() const { return over_.has_value(); }
    const std::string& peer() const { return link_->peer(); }

    // Ends all calls.
    Task<void> close();

private:
    struct Call : transport::Reply {
        std::function<bool()> moved;
    };

    Task<void> receive_loop();
    void check_silence();
    void leave_if_moved();
    void end(Error reason);

    Runtime runtime_;
    std::unique_ptr<SegmentLink> link_;
    transport::Requests<Call> requests_;  // each Call lives in the coroutine frame of its call()
    std::uint64_t received_seen_ = 0;
    int silent_seconds_ = 0;
    std::optional<Error> over_;
    Gate gate_;
};

}  // namespace millrace::client
