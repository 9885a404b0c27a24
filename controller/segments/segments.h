// SPDX-License-Identifier: Apache-2.0
//
// The controller's interface to the segment store. Calls are idempotent: creating an existing segment or removing a
// missing one succeeds.
// Thread rule: one executor.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/model/topic.h"
#include "common/runtime/deadline.h"
#include "common/runtime/task.h"
#include "common/wire/creation_ticket.h"
#include "common/wire/messages.h"
#include "common/wire/partition_query.h"

namespace millrace::controller::segments {

struct CreateOptions {
    std::int8_t scale_type = 0;  // 0 none, 1 KB/s, 2 events/s
    std::int32_t target_rate = 0;
    std::int64_t rollover_bytes = 0;           // 0 lets the store choose
    std::optional<PartitionSpec> partition{};  // for a topic's segment
    wire::CreationTicket ticket{};
    bool operator==(const CreateOptions&) const = default;
};

using Tickets = std::map<std::string, wire::CreationTicket>;  // by segment

// Errors: kUnavailable and kTimedOut (fate unknown; retry), kWrongHost (retry), kClosed, kUnauthenticated, kNotFound
// (no such segment; never from create and remove), kInternal (with the store's message).
class Segments {
public:
    virtual ~Segments() = default;

    // With a ticket, a creation fails with kWrongHost if the segment may have been deleted since this call, and any
    // other change if it may have been created since. So take the tickets, confirm that the metadata still wants the
    // change, and then make it. Empty outside a cluster.
    virtual Task<Result<Tickets>> tickets(std::vector<std::string> /*segments*/, Deadline) { co_return Tickets{}; }
    // Like ask().
    virtual Task<Result<wire::Message>> ask_with_ticket(std::string segment, wire::Message request,
                                                        wire::CreationTicket, Deadline deadline) {
        return ask(std::move(segment), std::move(request), deadline);
    }
    virtual Task<Result<void>> create(std::string segment, CreateOptions options, Deadline deadline) = 0;
    // kInUse: a Kafka transaction still writes to the segment; retry.
    virtual Task<Result<void>> seal(std::string segment, Deadline deadline, wire::CreationTicket ticket = {}) = 0;
    // Deletes the bytes before `offset`. Does nothing if the offset is beyond the end or already truncated.
    virtual Task<Result<void>> truncate(std::string segment, std::int64_t offset, Deadline deadline,
                                        wire::CreationTicket ticket = {}) = 0;
    virtual Task<Result<void>> remove(std::string segment, Deadline deadline, wire::CreationTicket ticket = {}) = 0;

    // Changes the settings of the segment's partition, unless it has newer ones.
    virtual Task<Result<void>> update_partition(std::string segment, PartitionSettings, Deadline) {
        co_return Error{ErrorCode::kUnsupported, "the store of segment " + segment + " has no topics"};
    }

    virtual Task<Result<std::int64_t>> query_partition(std::string segment, wire::PartitionQuery, Deadline) {
        co_return Error{ErrorCode::kUnsupported, "the store of segment " + segment + " has no topics"};
    }

    // The segment's length, including truncated bytes.
    virtual Task<Result<std::int64_t>> length(std::string segment, Deadline deadline) = 0;

    // Sends any other request for the segment, with a fresh request id, and returns the reply. requests.h has the
    // calls that build on this.
    virtual Task<Result<wire::Message>> ask(std::string segment, wire::Message request, Deadline deadline) = 0;

    // Ends outstanding calls, and refuses later ones.
    virtual Task<void> close() { co_return; }
};

}  // namespace millrace::controller::segments
