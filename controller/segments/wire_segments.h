// SPDX-License-Identifier: Apache-2.0
//
// Implements Segments over the data port (docs/protocol/wire.md). It opens one connection on demand, pipelines requests
// and matches replies by id. If the connection breaks, outstanding calls fail and the next call reconnects.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/transport/connection.h"
#include "common/wire/messages.h"
#include "controller/segments/segments.h"

namespace millrace::controller::segments {

// Returns the token for one request. It is asked each time, so a connection outlives any token.
using TokenSource = std::function<std::string()>;

// The node of a cluster that must answer. With an empty name, any store may.
struct WantedStore {
    std::string name;
    // Learns of each connection who answered instead of that node; empty: the node did.
    std::function<void(std::string finding)> report;
};

class WireSegments final : public Segments {
public:
    // Without a source, requests carry no token.
    WireSegments(Runtime runtime, Endpoint store, TokenSource token = {}, WantedStore wanted = {});
    ~WireSegments() override;

    Task<Result<void>> create(std::string segment, CreateOptions options, Deadline deadline) override;
    Task<Result<wire::Message>> ask_with_ticket(std::string segment, wire::Message request, wire::CreationTicket ticket,
                                                Deadline deadline) override;
    Task<Result<void>> seal(std::string segment, Deadline deadline, wire::CreationTicket ticket = {}) override;
    Task<Result<void>> truncate(std::string segment, std::int64_t offset, Deadline deadline,
                                wire::CreationTicket ticket = {}) override;
    Task<Result<void>> remove(std::string segment, Deadline deadline, wire::CreationTicket ticket = {}) override;
    Task<Result<void>> update_partition(std::string segment, PartitionSettings settings, Deadline deadline) override;
    Task<Result<std::int64_t>> query_partition(std::string segment, wire::PartitionQuery query,
                                               Deadline deadline) override;
    Task<Result<std::int64_t>> length(std::string segment, Deadline deadline) override;
    Task<Result<wire::Message>> ask(std::string segment, wire::Message request, Deadline deadline) override;

    // Makes one round trip that involves no container. REQUIRES: one call at a time.
    Task<Result<void>> ping(Deadline deadline);

    // Outstanding and later calls end with kClosed.
    Task<void> close() override;

    // Writes a request with this id and token as a frame. Returns the id that its reply will have.
    using Encoder = std::function<wire::RequestId(wire::RequestId id, std::string token, ByteBuffer& frame)>;
    Task<Result<wire::Message>> exchange(Encoder encoder, Deadline deadline);

private:
    struct Link;

    // Sends `message` with a fresh request id and waits for the reply to it.
    Task<Result<wire::Message>> ask(wire::Message message, Deadline deadline, wire::CreationTicket ticket = {});
    Task<Result<std::shared_ptr<Link>>> link(Deadline deadline);
    Result<void> check_name(const std::string& name) const;
    Task<void> read_replies(std::shared_ptr<Link> link);

    Runtime runtime_;
    const Endpoint store_;
    const TokenSource token_;
    const WantedStore wanted_;
    std::shared_ptr<Link> link_;
    bool connecting_ = false;
    Signal connected_;
    wire::RequestId last_request_id_ = 0;
    bool closed_ = false;
    Gate gate_;
};

}  // namespace millrace::controller::segments
