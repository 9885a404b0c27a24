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
    ClientCore& client() const { return client_; }
    const TableOptions& options() const { return options_; }
    std::string subject() const { return "table " + layout_.name.to_string(); }
    // The server may have been restored whenever a connection has broken. No update is then sent before `check` passes.
    void guard_updates(std::function<Task<Result<void>>()> check) { check_ = std::move(check); }

    // The errors are those that millrace/table.h lists.
    Task<Result<std::optional<TableEntry>>> get(Batch key);
    // kInvalidArgument: the values exceed one reply.
    Task<Result<std::vector<std::optional<TableEntry>>>> get_all(SegmentId partition, std::vector<wire::TableKey> keys);
    // Returns nothing if the store takes no ChangeTable.
    Task<Result<std::optional<std::int64_t>>> ticket(SegmentId partition);
    // If the reply is outdated, the request has certainly changed nothing.
    Task<Result<wire::TableChanged>> change(SegmentId partition, wire::ChangeTable request, std::size_t bytes);
    // These two use Pravega's requests. They send one again only if it expects a version, which never returns.
    Task<Result<std::vector<TableVersion>>> put(Batch batch);
    Task<Result<void>> remove(Batch batch);
    // The error of an update whose condition does not hold.
    Error mismatch(bool key_missing) const;
    // Returns about `count` entries from the start of the span, in order. The result is empty only if the span is.
    Task<Result<std::vector<TableEntry>>> page(Span span, std::int32_t count, bool keys_only);
    Task<Result<std::uint64_t>> size();

private:
    struct Call {
        SegmentId partition;
        wire::FrameType success;
        std::size_t update_bytes = 0;  // 0 for a read
        Permission permission = Permission::kRead;
        bool may_repeat = true;
        std::function<wire::Message(wire::RequestId)> make;
    };

    template <class Request>
    Task<Result<wire::Message>> ask(SegmentId partition, Request request, wire::FrameType success,
                                    std::size_t update_bytes = 0);
    Task<Result<wire::Message>> send(Call call);
    Error refusal(const wire::Message& reply, bool maybe_applied) const;
    Error unknown_outcome(const std::string& why) const;
    Error malformed_reply() const;

    ClientCore& client_;
    SendWindow& window_;
    const Layout layout_;
    const StreamName stream_;
    const TableOptions options_;
    std::function<Task<Result<void>>()> check_;
    std::optional<std::uint64_t> checked_at_;  // the pool's count of broken connections
};

}  // namespace millrace::client::table
