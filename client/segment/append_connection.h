// SPDX-License-Identifier: Apache-2.0
//
// A connection that carries the appends of many segment writers. Each set-up of a writer is a *flow* with a request id
// of its own, so a late reply to an earlier set-up reaches nobody. An error reply ends one flow only. Flows take turns
// while the send queue is full, so a busy segment cannot starve the others.
// Thread rule: executor-confined. Lifetime: run() must have completed before destruction.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "client/segment/segment_link.h"

namespace millrace::client {

// The connection calls these between attach() and detach(). Each may attach and detach flows.
class AppendFlow {
public:
    virtual void on_reply(const wire::Message& reply) = 0;
    // The turn that wait_for_room() asked for.
    virtual void on_room() = 0;
    virtual void on_second() = 0;
    // The connection is over. The flow must detach.
    virtual void on_end(const Error& reason) = 0;
    virtual bool has_appends_in_flight() const = 0;

protected:
    ~AppendFlow() = default;
};

class AppendConnection {
public:
    // A connection without flows stays open for the next successor or the next writer.
    static constexpr int kIdleSecondsMax = 300;

    // `writers_max`: how many different writer ids it carries in its life. `resources` outlive it.
    AppendConnection(Runtime runtime, Endpoint store, transport::ConnectionResources& resources,
                     std::size_t writers_max)
        : runtime_{runtime}, store_{std::move(store)}, resources_{resources}, writers_max_{writers_max} {}

    // Connects, and delivers replies until the connection is over.
    Task<void> run(Deadline connect_by);
    // Makes run() end. The first reason stays.
    void shut(Error reason);

    // Sends a SetupAppend as soon as the connection is up. Returns the request id for all frames of the flow.
    // REQUIRES: takes(writer).
    wire::RequestId attach(AppendFlow& flow, const WriterId& writer, std::string segment);
    void detach(wire::RequestId flow) { flows_.erase(flow); }

    // REQUIRES for these three: connected().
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
    template <class Visit>
    void for_each_flow(Visit visit);

    Runtime runtime_;
    const Endpoint store_;
    transport::ConnectionResources& resources_;
    const std::size_t writers_max_;

    std::unique_ptr<SegmentLink> link_;
    std::vector<wire::SetupAppend> early_setups_;  // until connected
    std::map<wire::RequestId, AppendFlow*> flows_;
    wire::RequestId last_flow_ = 0;
    std::unordered_set<WriterId> writers_;  // the store remembers each until the connection ends
    std::deque<wire::RequestId> waiting_for_room_;
    std::optional<wire::RequestId> turn_;  // may send one frame ahead of the waiting flows
    int idle_seconds_ = 0;
    int busy_seconds_left_ = 0;
    std::optional<Error> over_;
    Gate gate_;
};

}  // namespace millrace::client
