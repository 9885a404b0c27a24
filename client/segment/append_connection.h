// SPDX-License-Identifier: Apache-2.0
//
// A connection that carries the appends of many segment writers. Each set-up of a writer is a *flow* with a request id
// of its own, so a late reply to an earlier set-up is dropped. An error reply ends one flow only. Flows take turns
// while the send queue is full, so a busy segment cannot starve the others. Thread rule: executor-confined. Lifetime:
// run() must have completed before destruction.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include <boost/container/flat_map.hpp>

#include "client/segment/segment_link.h"

namespace millrace::client {

// The connection calls these methods between attach() and detach(). Each method may attach and detach flows.
class AppendFlow {
public:
    virtual void on_reply(const wire::Message& reply) = 0;
    // Called after wait_for_room(), when it is this flow's turn to send.
    virtual void on_room() = 0;
    virtual void on_second() = 0;
    // The connection has ended. The flow must detach.
    virtual void on_end(const Error& reason) = 0;
    virtual bool has_appends_in_flight() const = 0;
    // Asked while the store is silent. Returns whether the flow waits for it, although a controller names another.
    virtual bool has_moved() = 0;

protected:
    ~AppendFlow() = default;
};

class AppendConnection {
public:
    // How long a connection without flows stays open, so that a successor segment or a new writer can reuse it.
    static constexpr int kIdleSecondsMax = 300;

    // `writers_max` limits the distinct writer ids over the connection's lifetime. `resources` must outlive the
    // connection.
    AppendConnection(Runtime runtime, Endpoint store, transport::ConnectionResources& resources,
                     std::size_t writers_max)
        : runtime_{runtime}, store_{std::move(store)}, resources_{resources}, writers_max_{writers_max} {}

    // Connects, and delivers replies until the connection ends.
    Task<void> run(Deadline connect_by);
    // Makes run() return. Only the first reason is kept.
    void shut(Error reason);

    // Sends a SetupAppend as soon as the connection is up. Returns the request id for all frames of the flow.
    // REQUIRES: takes(writer).
    wire::RequestId attach(AppendFlow& flow, const WriterId& writer, std::string segment, std::string token);
    void detach(wire::RequestId flow) { flows_.erase(flow); }

    // The next three methods require connected().
    bool has_room(wire::RequestId flow) const;
    void wait_for_room(wire::RequestId flow);
    void send(Bytes frame);

    bool connected() const { return link_ != nullptr; }
    bool knows(const WriterId& writer) const { return !over_ && writers_.contains(writer); }
    std::size_t writers_left() const { return over_ ? 0 : writers_max_ - writers_.size(); }
    bool takes(const WriterId& writer) const { return writers_left() > 0 || knows(writer); }
    // Whether a set-up may be queued behind other flows' requests.
    bool busy() const { return busy_seconds_left_ > 0; }
    const Endpoint& store() const { return store_; }

private:
    Task<void> receive_replies();
    Task<void> give_turns();
    void every_second();
    void leave_if_moved();
    template <class Visit>
    void for_each_flow(Visit visit);

    Runtime runtime_;
    const Endpoint store_;
    transport::ConnectionResources& resources_;
    const std::size_t writers_max_;

    std::unique_ptr<SegmentLink> link_;
    std::vector<wire::SetupAppend> early_setups_;                     // set-ups queued until the connection is up
    boost::container::flat_map<wire::RequestId, AppendFlow*> flows_;  // ids rise, so a new flow goes at the end
    wire::RequestId last_flow_ = 0;
    std::unordered_set<WriterId> writers_;  // the store remembers each writer until the connection ends
    std::deque<wire::RequestId> waiting_for_room_;
    std::optional<wire::RequestId> turn_;  // the flow that may send one frame ahead of the waiting flows
    int idle_seconds_ = 0;
    int busy_seconds_left_ = 0;
    bool awaits_reply_ = false;  // no reply has followed the latest request
    std::optional<Error> over_;
    Gate gate_;
};

}  // namespace millrace::client
