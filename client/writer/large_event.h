// SPDX-License-Identifier: Apache-2.0
//
// Stores one event that is too large for an append. The event goes in pieces into a transient segment, which the store
// then merges into the target. The merge also advances a counter attribute of the target, conditionally. So a repeated
// merge fails, and the counter shows whether a merge without a reply took effect.
// Each attempt has its own connection, because the store deletes a transient segment when its connection ends.
// Thread rule: executor-confined. Lifetime: attempt() must have completed before destruction.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "client/access/tokens.h"
#include "client/segment/request_connection.h"
#include "client/segment/retry.h"
#include "client/writer/staging.h"

namespace millrace::client {

class LargeEvent {
public:
    // `number` counts the large events of `writer` in `target`, from 1. The references outlive this object.
    LargeEvent(Runtime runtime, transport::ConnectionResources& resources, Tokens& tokens, StreamName stream,
               Retry& retry, BlockPtr block, std::string target, WriterId writer, std::int64_t number);

    // `moved`: as for RequestConnection::call(). Errors: kSealed (the target is sealed and does not have the event),
    // kNotFound (the target is gone; see in_doubt()), and others, which is_worth_retry() classifies as transient or
    // permanent.
    Task<Result<void>> attempt(Endpoint store, Deadline connect_by, std::function<bool()> moved);
    // Ends the attempt soon.
    void interrupt();

    // Whether a merge may have taken effect without a reply.
    bool in_doubt() const { return in_doubt_; }
    // The target's length after the event, if the store reported it.
    std::optional<std::int64_t> end_offset() const { return end_offset_; }

private:
    Task<Result<void>> store_once();
    Task<Result<bool>> is_stored();
    Task<Result<void>> upload_and_merge();
    // Repeats the request if its token expires. An upload that began again instead might never end.
    Task<Result<wire::Message>> call(wire::Message request, Deadline deadline = Deadline::never());
    Task<Result<wire::Message>> call_with(TokenPtr token, wire::Message request, Deadline deadline);

    Runtime runtime_;
    transport::ConnectionResources& resources_;
    Tokens& tokens_;
    const StreamName stream_;
    Retry& retry_;
    const BlockPtr block_;
    const std::string target_;
    AttributeId counter_;
    const std::int64_t number_;

    // Set only during an attempt.
    Endpoint store_;
    std::string transient_;
    TokenPtr set_up_with_;
    std::unique_ptr<RequestConnection> connection_;
    SegmentLink* link_ = nullptr;
    std::function<bool()> moved_;
    wire::RequestId last_request_ = 0;

    bool interrupted_ = false;
    bool in_doubt_ = false;
    std::optional<std::int64_t> end_offset_;
};

}  // namespace millrace::client
