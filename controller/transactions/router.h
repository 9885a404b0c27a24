// SPDX-License-Identifier: Apache-2.0
//
// Forwards calls to the controller that holds their stream, so that one controller batches the stream's writes. This is
// only an optimization: if that controller does not answer, the caller does the work itself.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <optional>

#include "common/cluster/view.h"
#include "common/model/segment_name.h"
#include "common/rpc/rpc.h"
#include "common/runtime/gate.h"

namespace millrace::controller::transactions {

// Two controllers may disagree briefly about which one holds a stream. This header prevents forwarding loops.
// With security on, controller/access drops every header that a client sends.
inline constexpr const char* kForwardedHeader = "millrace-forwarded";

class Router {
public:
    // Without a view, this controller holds all streams.
    Router(Clock& clock, rpc::Rpc& rpc, cluster::View* view, cluster::NodeId node)
        : clock_{clock}, rpc_{rpc}, view_{view}, node_{node} {}

    bool is_alone() const { return view_ == nullptr; }
    bool holds(const StreamName& name) const { return other_holder(name) == nullptr; }
    // Returns the responsible controller's reply, or nothing if the caller should handle the call itself.
    Task<std::optional<Result<std::string>>> forward(StreamName name, rpc::Request call);
    Task<void> close();

private:
    struct Peer {
        std::shared_ptr<rpc::Channel> channel;
        cluster::NodeId node = cluster::kNoNode;
        MonotonicTime avoid_until;
    };

    const cluster::Member* other_holder(const StreamName& name) const;
    Task<void> end_calls_to_the_gone();

    Clock& clock_;
    rpc::Rpc& rpc_;
    cluster::View* const view_;
    const cluster::NodeId node_;
    std::map<std::string, Peer> peers_;  // keyed by address
    std::size_t calls_ = 0;
    bool watching_ = false;
    bool closed_ = false;
    std::unique_ptr<Gate> gate_ = std::make_unique<Gate>();
};

}  // namespace millrace::controller::transactions
