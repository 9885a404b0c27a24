// SPDX-License-Identifier: Apache-2.0
//
// Sends a table's requests to the stores and retries them through restarts and failovers. Works on any runtime.
// Thread rule: executor-confined, except layout(). Lifetime: the client and this object outlive every call.
#pragma once

#include "client/client_core.h"
#include "client/table/layout.h"

namespace millrace::client::table {

// Bounds the unanswered bytes of all tables of a client, because a connection breaks when its send queue overflows.
class SendWindow {
public:
    bool try_take(std::size_t bytes);
    Task<void> take(std::size_t bytes);
    void give_back(std::size_t bytes);

private:
    static constexpr std::size_t kBytesMax = 2 * kMaxTableBatchBytes;
    std::size_t taken_ = 0;
    Signal room_;
};

class TableCore {
public:
    TableCore(ClientCore& client, SendWindow& window, Layout layout, TableOptions options)
        : client_{client}, window_{window}, layout_{std::move(layout)}, stream_{layout_.stream()}, options_{options} {}

    const Layout& layout() const { return layout_; }
    const Home& home() const { return client_.home; }

    // The errors are those that millrace/table.h lists.
    Task<Result<std::optional<TableEntry>>> get(Batch key);
    Task<Result<std::vector<TableVersion>>> put(Batch batch);
    Task<Result<void>> remove(Batch batch);
    // Returns about `count` entries from the start of the span, in order. The result is empty only if the span is.
    Task<Result<std::vector<TableEntry>>> page(Span span, std::int32_t count, bool keys_only);
    Task<Result<std::uint64_t>> size();

private:
    struct Call {
        SegmentId partition;
        wire::FrameType success;
        std::size_t update_bytes = 0;  // 0 for a read
        std::function<wire::Message(wire::RequestId)> make;
    };

    template <class Request>
    Task<Result<wire::Message>> ask(SegmentId partition, Request request, wire::FrameType success,
                                    std::size_t update_bytes = 0);
    Task<Result<wire::Message>> send(Call call);
    Error refusal(const wire::Message& reply, bool maybe_applied) const;
    Error malformed_reply() const;
    std::string subject() const { return "table " + layout_.name.to_string(); }

    ClientCore& client_;
    SendWindow& window_;
    const Layout layout_;
    const StreamName stream_;
    const TableOptions options_;
};

}  // namespace millrace::client::table
