// SPDX-License-Identifier: Apache-2.0
//
// Serves the requests that create, change and copy partitions, and the truncations and seals of topics that must wait.
// Thread rule: the handler's loop. Lifetime: the gate must have closed before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <variant>

#include "common/base/unique_function.h"
#include "common/model/stored_attributes.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/wire/creation_ticket.h"
#include "common/wire/partition_copies.h"
#include "common/wire/partition_query.h"
#include "common/wire/partitions.h"
#include "segmentstore/port/replies.h"

namespace millrace::segmentstore {

// Like Request, for the frames that only Millrace's controllers and mirrors send.
struct PartitionRequest {
    // The others count like CreateSegment.
    RequestKind kind() const {
        return std::holds_alternative<wire::CopyBatches>(message) ? RequestKind::kAdds : RequestKind::kFrees;
    }
    Asked asked() const {
        return std::visit([](const auto& one) { return Asked{one.request_id, one.segment}; }, message);
    }

    ContainerId place;
    std::size_t bytes = 0;
    Permit permit;
    std::variant<wire::CreatePartitionSegment, wire::UpdatePartition, wire::QueryPartition, wire::CopyBatches> message;
    wire::CreationTicket ticket{};
};

class TopicRequests {
public:
    // The object's coroutines run in `gate`.
    TopicRequests(SessionShared& shared, Replies& replies, Gate& gate)
        : shared_{shared}, replies_{replies}, gate_{gate} {}

    void on(const wire::CreatePartitionSegment& message);
    void on(const wire::UpdatePartition& message);
    void on(const wire::QueryPartition& message);
    void on(const wire::CopyBatches& message, const Permit& permit);
    void on(const wire::GetSegmentAttribute& message, RecordLookup lookup);
    // Both return false, and do nothing, if the container can serve the request at once.
    bool take_seal(const wire::SealSegment& message);
    bool take_truncation(const wire::TruncateSegment& message);

private:
    // A lookup may hold a batch and its expanded records.
    static constexpr std::size_t kLookupsMax = 4;
    // With this weight, a connection has at most 1,024 truncations that wait.
    static constexpr std::size_t kLookupWeight = Replies::kMaxQueuedTableWeight / 1024;
    // A controller waits three times as long for the answer.
    static constexpr std::chrono::seconds kSealWaitMax{10};
    static constexpr std::chrono::milliseconds kSealRetry{20};

    // Runs `work` in the gate, and counts it against the connection's limit.
    void spawn(UniqueFunction<Task<void>()> work);
    void answer_seal(const ContainerHandle& container, const container::Outcome& outcome, const Asked& asked);
    Task<void> seal(ContainerHandle container, wire::RequestId request, std::string segment);
    // A `lookup` replaces the message's query.
    Task<void> query(ContainerHandle container, wire::QueryPartition message, std::optional<RecordLookup> lookup = {});
    Task<void> raise_start(ContainerHandle container, std::string partition, std::int64_t start,
                           wire::BatchesCopied reply);
    void refuse_argument(const ContainerHandle& container, const container::Dependency& on, const Asked& asked,
                         const std::string& why);
    Task<void> truncate(ContainerHandle container, topics::SegmentHandle segment, wire::RequestId request,
                        std::int64_t position);

    SessionShared& shared_;
    Replies& replies_;
    Gate& gate_;
    Permits lookups_{kLookupsMax};
};

}  // namespace millrace::segmentstore
