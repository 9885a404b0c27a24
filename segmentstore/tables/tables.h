// SPDX-License-Identifier: Apache-2.0
//
// The table segments of one container (docs/internals/decisions/tables.md). Requests are decided one at a time, in the
// order of their arrival. A request whose rows are in memory is decided at once. Any other waits in a queue, and one
// lookup in the local store serves all waiting requests. A container without tables opens no store and runs no
// coroutine.
// Thread rule: the container's executor. Lifetime: close the container first, then this object; the container outlives
// it.
#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "common/base/unique_function.h"
#include "common/runtime/gate.h"
#include "segmentstore/container/container.h"
#include "segmentstore/tables/request.h"

namespace millrace::tables {

class Call;
class State;
struct Shared;

class Tables {
public:
    using Done = UniqueFunction<void(const Request&, Answer)>;

    // Begins to recover the container's tables in the background. REQUIRES: the container has recovered.
    Tables(Shared& shared, container::Container& container);
    ~Tables();
    Task<void> close();

    // Returns nothing if the request must wait. It then had no effect, and the caller must pass it to enqueue().
    std::optional<Answer> answer_now(const Request& request);
    // `done` is called once, never inside this call. The caller limits how much it enqueues.
    void enqueue(Request request, Done done);

    // The size of a table's keys and values. Empty while the tables are not open.
    std::optional<std::int64_t> bytes_of(const container::Segment& table) const;

    // Describes why some or all tables fail to open. Empty if they are healthy.
    std::string trouble() const;

    // Starts to rewrite the local store and the checkpoint without the values and keys that are gone by now. Their old
    // bytes then count as deleted data of the container.
    void erase();
    // Explains why erase() has not finished; empty once it has.
    std::string erasure_obstacle();
    // Whether erase() has ever finished here.
    bool was_erased() const { return was_erased_; }

private:
    struct Waiting {
        Request request;
        Done done;
        MonotonicTime since;
        bool retried = false;
    };

    bool is_open() const;
    Call call_for(const Request& request);
    void wake();
    Task<void> run();
    Task<void> reopen();
    // Answers the first request of the queue, or brings it a step closer to its answer.
    Task<Result<void>> advance();
    bool lacks_room(const Request& request) const;
    void finish(Answer answer);

    Shared& shared_;
    container::Container& container_;
    std::unique_ptr<State> state_;
    std::deque<Waiting> queue_;
    std::optional<Error> open_error_;
    MonotonicTime next_open_{};
    std::chrono::seconds open_pause_{0};
    bool damaged_ = false;  // whether the local store is damaged
    bool opening_ = false;
    bool erasing_ = false;
    bool was_erased_ = false;
    bool running_ = false;
    Signal work_;
    Gate gate_;
};

}  // namespace millrace::tables
