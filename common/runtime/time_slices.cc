// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/time_slices.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

#include <boost/asio/execution.hpp>
#include <boost/asio/query.hpp>

#include "common/runtime/post_to.h"
#include "common/runtime/rare.h"

namespace millrace {
namespace {

// After this much work a mark joins the loop's queue, and the next slice begins when it arrives. Under a light load it
// arrives before the slice has ended, so nothing waits.
constexpr std::chrono::nanoseconds kSliceMarkAfter = std::chrono::milliseconds{1};
constexpr std::chrono::nanoseconds kTimeSliceMin = std::chrono::milliseconds{3};
constexpr std::chrono::nanoseconds kTimeSliceMax = std::chrono::milliseconds{20};

// Thread rule: the loop.
struct TimeSlices : std::enable_shared_from_this<TimeSlices> {
    // Waiting coroutines keep their executor alive. So a loop that ends and drops the mark must drop them too.
    struct Mark {
        explicit Mark(std::shared_ptr<TimeSlices> its_slices) : slices{std::move(its_slices)} {}
        Mark(Mark&&) = default;
        ~Mark() {
            if (slices) slices->waiting.clear();
        }
        void operator()() { std::exchange(slices, nullptr)->begin_slice(); }

        std::shared_ptr<TimeSlices> slices;
    };

    TimeSlices(Executor its_loop, const Clock& its_clock) : loop{std::move(its_loop)}, clock{its_clock} {}

    void take(auto work) {
        if (waiting.empty() && used < kTimeSliceMin && !MR_RARE("runtime.time_slice_ends"))
            run(std::move(work));
        else
            waiting.emplace_back(std::move(work));
        mark_if_due();
    }
    void run(auto work) {
        const MonotonicTime began = clock.now();
        work();
        ran_until = clock.now();
        used += ran_until - began;
    }
    void mark_if_due() {
        if ((used >= kSliceMarkAfter || !waiting.empty()) && !std::exchange(is_marked, true))
            post_to(loop, Mark{shared_from_this()});
    }
    // A slice lasts as long as the other work before it, so that this work does not starve either.
    void begin_slice() {
        const auto slice = std::clamp(clock.now() - ran_until, kTimeSliceMin, kTimeSliceMax);
        is_marked = false;
        for (used = {}; used < slice && !waiting.empty(); waiting.pop_front()) run(std::move(waiting.front()));
        mark_if_due();
    }

    const Executor loop;
    const Clock& clock;
    std::deque<UniqueFunction<void()>> waiting;
    std::chrono::nanoseconds used{};
    MonotonicTime ran_until;
    bool is_marked = false;
};

// An Asio executor that always posts.
struct SlicingExecutor {
    boost::asio::execution_context& query(boost::asio::execution::context_t context) const {
        return boost::asio::query(slices->loop, context);
    }
    static constexpr boost::asio::execution::blocking_t query(boost::asio::execution::blocking_t) {
        return boost::asio::execution::blocking.never;
    }
    void execute(auto work) const {
        post_to(slices->loop, [to = slices, work = std::move(work)]() mutable { to->take(std::move(work)); });
    }
    bool operator==(const SlicingExecutor&) const noexcept = default;

    std::shared_ptr<TimeSlices> slices;
};

}  // namespace

Executor in_time_slices(Executor loop, const Clock& clock) {
    return SlicingExecutor{std::make_shared<TimeSlices>(std::move(loop), clock)};
}

}  // namespace millrace
