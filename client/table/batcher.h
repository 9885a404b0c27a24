// SPDX-License-Identifier: Apache-2.0
//
// Joins the gets, puts and removals that wait for the same partition into one request, with a result for each. A
// request of updates names a writer and a sequence number, so that it takes effect once however often it arrives
// (docs/protocol/wire.md, "Updates that take effect once"). Works on any runtime.
// Thread rule: executor-confined. Lifetime: a shared pointer owns it, and the client outlives every call.
#pragma once

#include <deque>
#include <map>

#include "client/table/table_core.h"

namespace millrace::client::table {

class Batcher : public std::enable_shared_from_this<Batcher> {
public:
    enum class Kind : std::uint8_t { kGet, kPut, kRemove };
    struct Outcome {
        std::optional<TableEntry> entry{};     // of a get
        std::vector<TableVersion> versions{};  // of a put
    };
    using Done = UniqueFunction<void(Result<Outcome>)>;

    explicit Batcher(std::shared_ptr<TableCore> core) : core_{std::move(core)} {}

    // Calls `done` once, never inside this call. A get has one key. The errors are those that millrace/table.h lists.
    void start(Kind kind, Batch batch, Done done);
    Task<Result<Outcome>> run(Kind kind, Batch batch);

private:
    struct Call {
        Batch batch;
        Done done;
        MonotonicTime since;
    };
    using Calls = std::vector<Call>;
    struct Writer {
        std::int64_t id = 0;
        std::int64_t sequence = 0;
    };
    // The calls of one kind for one partition. A sender has one request in flight.
    struct Queue {
        Kind kind = Kind::kGet;
        SegmentId partition;
        std::deque<Call> waiting{};
        int senders = 0;
        bool has_idle_sender = false;  // one is about to take the waiting calls
        std::vector<Writer> idle_writers{};
        std::optional<std::int64_t> ticket{};
        MonotonicTime ticket_at{};
    };

    MonotonicTime now() const { return core_->client().runtime.clock.now(); }
    void add_sender(Queue& queue);
    Task<void> send_all(Queue& queue);
    Calls take(Queue& queue) const;
    void fail(Queue& queue, Calls& calls, const Error& error) const;
    // After an error, these have answered no call.
    Task<Result<void>> read(Queue& queue, Calls& calls);
    Task<Result<void>> update(Queue& queue, Calls& calls);
    Task<Result<wire::TableChanged>> change(Queue& queue, const Calls& calls, std::int64_t ticket);
    Task<Result<void>> update_singly(Kind kind, Calls& calls);
    void answer(Kind kind, Calls& calls, const wire::TableChanged& reply) const;

    const std::shared_ptr<TableCore> core_;
    std::map<std::pair<SegmentId, Kind>, Queue> queues_;
    std::size_t gets_max_ = wire::ChangeTable::kUpdatesMax;
};

}  // namespace millrace::client::table
