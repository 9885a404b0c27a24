// SPDX-License-Identifier: Apache-2.0
//
// A worker's calls of syncWorker (docs/formats/workers.md#calls). They run on the client's thread, so the program may
// take any time between two steps. It hands each range over once, because a range must never start twice.
// Thread rule: see the two sections of Link. Lifetime: leave() or stop() must have completed before destruction.
#pragma once

#include <atomic>

#include "client/client_core.h"
#include "client/keyed/doorbell.h"
#include "client/keyed/range_status.h"

namespace millrace::client::keyed {

using SharedRecord = std::shared_ptr<const records::WorkersRecord>;

struct Grant {
    records::RangeRecord range;
    proto::PlacesByStream start;
    std::shared_ptr<RangeStatus> status;
};

// All that the controller wants of the worker at one moment.
struct Orders {
    SharedRecord record;
    records::WorkerOrders reply{};                     // without the record
    std::optional<records::WorkersRouting> routing{};  // the input's present one, if this worker is to check it
};

class Link : public std::enable_shared_from_this<Link> {
public:
    // `identity` has the group, the table, the name and the takeover timeout.
    Link(ClientCore& client, records::WorkerSync identity, records::WorkersRecord record,
         std::shared_ptr<Doorbell> doorbell);

    // ---- The executor ----

    // Returns after the first reply.
    Task<Result<void>> start();
    // Returns when other workers may take the ranges, or after the client's connect timeout.
    Task<Result<void>> leave();
    // Stops without telling the controller.
    Task<void> stop();
    // Completes at the next reply, or at `until`.
    Task<void> wait(MonotonicTime until);
    void want(double position) { identity_.set_wanted(position); }
    void set_routing(records::WorkersRouting routing);
    void note_settled(const records::WorkersRecord& record);
    const SharedRecord& record() const { return latest_.record; }
    std::uint64_t worker() const { return identity_.worker(); }

    // ---- Any thread ----

    struct News {
        std::shared_ptr<const Orders> orders;
        std::vector<Grant> grants;
    };
    bool has_news() const { return has_news_.load(std::memory_order_acquire); }
    // An error is final.
    Result<News> take_news();
    // Reports at once, because others may wait for it.
    void hurry();

private:
    Task<void> run();
    Task<void> call(records::WorkerSync request);
    void take_reply(const records::WorkerSync& request, records::WorkerOrders reply);
    void publish(std::vector<Grant> grants);
    void fail(Error error);

    ClientCore& client_;
    const std::shared_ptr<Doorbell> doorbell_;
    records::WorkerSync identity_;  // also has the last sequence number
    Orders latest_;
    std::map<std::string, std::shared_ptr<RangeStatus>> ranges_;  // by id; all that were granted and may be listed
    std::set<std::string> settled_;
    std::uint64_t returned_ = 0;  // the sequence numbers of the last call that has ended, and of the last good one
    std::uint64_t accepted_ = 0;
    int calls_ = 0;
    bool is_urgent_ = true;
    bool has_left_ = false;
    bool has_failed_ = false;
    Retry retry_ = client_.segment_retry(false);
    MonotonicTime retry_at_ = MonotonicTime::min();
    Signal changed_;
    Gate gate_;

    std::atomic<bool> has_news_ = false;
    Mutex mutex_;
    News news_ MR_GUARDED_BY(mutex_);
    std::optional<Error> failure_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::client::keyed
