// SPDX-License-Identifier: Apache-2.0
//
// Appends the batches of one session. It keeps writers and segment lists between requests, so that a lone event needs
// no call to the controller.
// Thread rule: executor-confined. Lifetime: the arguments outlive the call; close() follows the last call.
#pragma once

#include <map>
#include <memory>

#include "common/base/recent.h"
#include "server/events/numbered_request.h"

namespace millrace::server::events {

class Appender {
public:
    explicit Appender(client::ClientCore& client) : client_{client} {}

    // All three return when the events are durable and visible. An error has an unknown fate if some may be stored.
    Task<Result<void>> append(const StreamName& stream, const Batch& batch, MonotonicTime ends_at);
    Task<Result<void>> append_atomically(const StreamName& stream, const Batch& batch, MonotonicTime ends_at);
    Task<Result<Verdict>> append_once(const NumberedRequest& request, const Batch& batch);

    // A store delays each block until the earlier ones are paid for. Returns the most framed bytes that can precede
    // the batch's last block. `is_numbered`: each segment gets a single block.
    Task<Result<std::size_t>> bytes_beyond_one_block(const StreamName& stream, const Batch& batch, bool is_numbered);

    Task<Result<bool>> is_topic(const StreamName& stream);

    // Stores nothing: the ticket itself says where the writer's history begins.
    Task<Result<WriterTicket>> issue_writer(const StreamName& stream, std::string user);

    void drop_writers_unused_since(MonotonicTime time);
    // The client's close() waits for the writers.
    void close() { drop_writers_unused_since(MonotonicTime::max()); }

private:
    struct Writer;

    Task<Result<std::shared_ptr<const Layout>>> layout_of(const StreamName& stream, bool fresh,
                                                          bool doubts_plain = false);
    Task<Result<Verdict>> retry_numbered(const NumberedRequest& request, const Batch& batch);

    client::ClientCore& client_;
    std::map<StreamName, std::shared_ptr<Writer>> writers_;
    Recent<StreamName, std::shared_ptr<const Layout>> layouts_{20'000};  // counts segments
    std::map<std::string, std::shared_ptr<Permits>> turns_;              // of the writer ids with a running request
};

}  // namespace millrace::server::events
