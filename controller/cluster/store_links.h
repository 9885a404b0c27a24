// SPDX-License-Identifier: Apache-2.0
//
// A controller's connections to the segment stores of a cluster. Each call goes to the store that serves the segment's
// container, and follows the container when it moves. Only creations and appends make a single attempt.
// Thread rule: one executor. Lifetime: close() must have completed before destruction; the view outlives it.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "common/cluster/view.h"
#include "controller/segments/wire_segments.h"

namespace millrace::controller {

class StoreLinks final : public segments::Segments {
public:
    // A healthy store answers a probe within this time.
    static constexpr std::chrono::seconds kProbeTime{1};

    StoreLinks(Runtime runtime, cluster::View& view, metadata::SessionId session, segments::TokenSource token);

    Task<Result<segments::Tickets>> tickets(std::vector<std::string> names, Deadline deadline) override;
    Task<Result<wire::Message>> ask_with_ticket(std::string segment, wire::Message request, wire::CreationTicket ticket,
                                                Deadline deadline) override;
    Task<Result<void>> create(std::string segment, segments::CreateOptions options, Deadline deadline) override;
    Task<Result<void>> seal(std::string segment, Deadline deadline, wire::CreationTicket ticket = {}) override;
    Task<Result<void>> truncate(std::string segment, std::int64_t offset, Deadline deadline,
                                wire::CreationTicket ticket = {}) override;
    Task<Result<void>> remove(std::string segment, Deadline deadline, wire::CreationTicket ticket = {}) override;
    Task<Result<void>> update_partition(std::string segment, PartitionSettings settings, Deadline deadline) override;
    Task<Result<std::int64_t>> query_partition(std::string segment, wire::PartitionQuery query,
                                               Deadline deadline) override;
    Task<Result<std::int64_t>> length(std::string segment, Deadline deadline) override;
    Task<Result<wire::Message>> ask(std::string segment, wire::Message request, Deadline deadline) override;
    Task<void> close() override;

    // Whether the store answers a probe that is sent after this call. Concurrent calls share their probes.
    Task<bool> answers(cluster::NodeId node);
    // Whether the store proves that it owns the segment's container. This costs it a round trip to its bookies.
    Task<bool> owns(cluster::NodeId node, std::string segment);

private:
    struct Link;
    enum class Attempts : std::uint8_t { kOne, kUntilDeadline };
    // A container's next owner refuses the ticket.
    static Attempts attempts_for(wire::CreationTicket ticket) {
        return ticket ? Attempts::kOne : Attempts::kUntilDeadline;
    }

    template <class T>
    Task<Result<T>> route(std::string segment, Deadline deadline, std::function<Task<Result<T>>(Segments&)> call,
                          Attempts attempts = Attempts::kUntilDeadline);
    Task<Result<void>> create_in_session(Segments& store, std::string segment, segments::CreateOptions options,
                                         Deadline deadline);
    // Returns null if the node is not a registered store.
    std::shared_ptr<Link> link_to(cluster::NodeId node);
    Task<void> close_stale_links();

    const Runtime runtime_;
    cluster::View& view_;
    const segments::TokenSource token_;
    const metadata::SessionId session_;                          // of the controller
    std::map<metadata::ChangeId, std::shared_ptr<Link>> links_;  // by the store's registration
    Gate gate_;
};

}  // namespace millrace::controller
