// SPDX-License-Identifier: Apache-2.0
//
// Sends CopyBatches to the stores of the target, with one connection for each. The client's own connections carry only
// the frames of the catalogue. Thread rule: the client's executor. Lifetime: close() completes before destruction.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "client/client_core.h"
#include "common/wire/partition_copies.h"

namespace millrace::mirror {

class BatchCalls {
public:
    explicit BatchCalls(client::ClientCore& target) : target_{target} {}

    // Makes one attempt, and fills in the request's id, segment and token. `is_retry` looks the store up again.
    // Errors beyond those that are worth a retry: kNotFound, kSealed, and kInvalidArgument for a store's refusal.
    Task<Result<wire::BatchesCopied>> call(StreamName stream, SegmentId partition, wire::CopyBatches request,
                                           bool is_retry);
    // A change means that a store may have restarted.
    std::uint64_t lost_links() const { return lost_links_; }
    Task<void> close();

private:
    struct Link;

    Task<Result<std::shared_ptr<Link>>> link_to(Endpoint store);
    Task<void> receive(std::string address, std::shared_ptr<Link> link);

    client::ClientCore& target_;
    std::map<std::string, std::shared_ptr<Link>> links_;  // by address
    wire::RequestId last_id_ = 0;
    std::uint64_t lost_links_ = 0;
    Gate gate_;
};

}  // namespace millrace::mirror
