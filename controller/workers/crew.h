// SPDX-License-Identifier: Apache-2.0
//
// Runs the workers of one group: hears their reports, makes the deals of the plan, and holds meetings. It works only
// while calls arrive, and all that it knows may be outdated, since another controller may do the same.
// Thread rule: one executor. Lifetime: the context and the gate outlive it, and it outlives its calls.
#pragma once

#include "common/runtime/backoff.h"
#include "common/runtime/gate.h"
#include "controller/workers/deal.h"
#include "controller/workers/plan.h"

namespace millrace::controller::workers {

// "the key range 0.25 to 0.5 of worker NAME"
std::string spell_range(const records::RangeRecord& range);

class Crew : public std::enable_shared_from_this<Crew> {
public:
    Crew(Context& context, Gate& gate, stream::ReaderGroupName name)
        : context_{context}, gate_{gate}, name_{std::move(name)} {}

    Task<Result<records::WorkerOrders>> sync(records::WorkerSync request);
    Task<Result<void>> remove_worker(std::string name);

    struct Agreement {
        std::string laggard;  // empty if all ranges have reached the position
        proto::PlacesByStream position{};
    };
    // Begins or prolongs a meeting, and waits a moment for its end.
    Task<Result<Agreement>> meet();

    // The latest reports of the present workers about time.
    records::WorkersReply reports() const;

    // Looks at the record again, unless no worker calls.
    void notice();
    // Ends the waits of all calls once the gate is shut.
    void wake() { changed_.notify_all(); }
    MonotonicTime called_at() const { return called_at_; }

private:
    // Replies are built from this result of the last look.
    struct View {
        store::StoredWorkers workers;
        std::string refusal{};
        RangePlaces places{};                        // empty unless a range waits, or a meeting runs
        std::vector<records::RangeTimers> timers{};  // likewise
        proto::PlacesByStream open{};
        std::set<int> yields{};
        bool is_at_end = false;
        std::uint64_t meeting = 0;
        proto::PositionList highest{};
        std::optional<int> laggard{};
        std::uint32_t stamp = 0;  // of the part that all workers get
    };

    MonotonicTime now() const { return context_.runtime.clock.now(); }
    // Returns the number of a look that begins after this call.
    std::uint64_t look_soon();
    Task<Result<void>> await_look();
    Task<void> keep_looking();
    Task<Result<void>> look();
    Task<Result<void>> refresh();
    // Returns whether it has written the record.
    Task<Result<bool>> change(store::StoredWorkers workers);
    std::optional<records::WorkersRecord> with_new_timers(const records::WorkersRecord& record) const;
    Task<Result<void>> deal(store::StoredWorkers workers, Plan plan);
    Task<Result<void>> end_meeting(store::StoredWorkers workers);
    void follow_meeting(const records::WorkersRecord& record);
    Task<Result<void>> survey(View& view);
    Result<void> check_view(const records::WorkerSync& request) const;
    // Without the parts that are the same for all workers.
    records::WorkerOrders orders_for(const records::WorkerSync& request) const;

    Context& context_;
    Gate& gate_;
    const stream::ReaderGroupName name_;
    Roster roster_;
    MonotonicTime called_at_ = now();

    std::optional<store::StoredWorkers> stored_;  // as the running look has read it
    std::optional<View> view_;
    Result<void> outcome_ = ok();  // of the last look
    std::string last_failure_;
    bool is_looking_ = false;
    bool looks_again_ = false;
    std::uint64_t looks_begun_ = 0;
    std::uint64_t looks_ended_ = 0;
    MonotonicTime looked_at_;
    Signal changed_;

    std::uint64_t meeting_ = 0;
    std::optional<MonotonicTime> rebalance_until_;  // set while the plan wants the meeting
    MonotonicTime checkpoint_until_ = MonotonicTime::min();
    MonotonicTime next_rebalance_ = MonotonicTime::min();
    // A meeting may fail, or the load or a producer may undo its result.
    Backoff rebalance_pause_{std::chrono::seconds{10}, std::chrono::minutes{10}};
};

}  // namespace millrace::controller::workers
