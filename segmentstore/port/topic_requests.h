// SPDX-License-Identifier: Apache-2.0
//
// Serves the requests that create and change partitions, and the truncations of topics that need a lookup.
// Thread rule: the handler's loop. Lifetime: the gate must have closed before destruction.
#pragma once

#include <cstddef>
#include <variant>

#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/wire/partitions.h"
#include "segmentstore/port/replies.h"

namespace millrace::segmentstore {

// Like Request, for the frames that only Millrace's controllers send.
struct PartitionRequest {
    static constexpr RequestKind kKind = RequestKind::kFrees;  // as for CreateSegment

    Asked asked() const {
        return std::visit([](const auto& one) { return Asked{one.request_id, one.segment}; }, message);
    }

    ContainerId place;
    std::size_t bytes = 0;
    Permit permit;
    std::variant<wire::CreatePartitionSegment, wire::UpdatePartition> message;
};

class TopicRequests {
public:
    // The object's coroutines run in `gate`.
    TopicRequests(SessionShared& shared, Replies& replies, Gate& gate)
        : shared_{shared}, replies_{replies}, gate_{gate} {}

    void on(const wire::CreatePartitionSegment& message);
    void on(const wire::UpdatePartition& message);
    // Returns false, and does nothing, if Container::truncate() can serve the request.
    bool take_truncation(const wire::TruncateSegment& message);

private:
    // A lookup may hold a batch and its expanded records.
    static constexpr std::size_t kLookupsMax = 4;
    // With this weight, a connection has at most 1,024 truncations that wait.
    static constexpr std::size_t kLookupWeight = Replies::kMaxQueuedTableWeight / 1024;

    // Refuses a bad name, and any request of a cluster that is too old for topics. Returns true if it refused.
    bool refuse(const Asked& asked);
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
