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
    records::RangeTimers timers;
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
    // The earlier of the worker's and the controller's wall clock, in ms since 1970. Returns 0 and asks the controller
    // if the worker's clock has jumped since the last reply.
    std::int64_t earlier_wall();

    // ---- Any thread ----

    // The later of the two clocks.
    std::int64_t later_wall() const;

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
    std::int64_t monotonic_ms() const;
    std::int64_t wall_ms() const { return client_.runtime.clock.wall_now().time_since_epoch().count(); }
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
    // Both wall clocks less the monotonic one, at the last good call.
    std::int64_t own_offset_ = 0;
    std::int64_t controller_offset_ = 0;
    Signal changed_;
    Gate gate_;

    std::atomic<bool> has_news_ = false;
    std::atomic<std::int64_t> controller_lead_ = 0;
    Mutex mutex_;
    News news_ MR_GUARDED_BY(mutex_);
    std::optional<Error> failure_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::client::keyed
