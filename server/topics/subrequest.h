// SPDX-License-Identifier: Apache-2.0
//
// The part of one request that runs on the loop of its containers. It has these duties:
//   - It holds the request back while a container opens, moves or has no room.
//   - It waits until a client may see an outcome.
//   - It waits for a wake-up, a time or the request's cancellation.
// Thread rule: that loop, except for construction and destruction. A container's handle must not be used or released on
// any other loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include <boost/intrusive/list.hpp>

#include "segmentstore/store/held_requests.h"
#include "server/topics/failure.h"
#include "server/topics/shared.h"

namespace millrace::kafka::topic_service {

using segmentstore::ContainerHandle;
using segmentstore::RequestKind;

// How long an answer waits for the proof that this process owns the container.
inline constexpr std::chrono::seconds kProofLimit{10};

class Subrequest final : segmentstore::ReplyRoom, container::CommitListener {
public:
    explicit Subrequest(Loop& loop) : loop_{loop} {}

    Loop& loop() const { return loop_; }
    Clock& clock() const { return loop_.runtime.clock; }

    // Null unless the container serves here now.
    ContainerHandle find(ContainerId place) const;
    // Like find(), but first waits while the container opens or moves.
    Task<ContainerHandle> enter(ContainerId place, Deadline deadline);

    // Calls `admit` once the container has room for the request, at once if possible. Requests for one container keep
    // their order. The handle is null if the container is elsewhere. Call finish_held() afterwards.
    void when_ready(RequestKind kind, ContainerId place, std::size_t bytes,
                    UniqueFunction<void(const ContainerHandle&)> admit);
    // Drops the requests that still wait at the deadline or after cancel(), and then also all later ones.
    Task<void> finish_held(Deadline deadline);

    // Waits until a client may see an outcome. It ignores cancel(), so that a server that stops still acknowledges what
    // it commits. The failure is kRequestTimedOut, because an admitted operation may still take effect.
    Task<Failure> settle(ContainerHandle container, container::Dependency on, Deadline deadline);

    // Returns at `when`, after cancel(), or once wake() was called since the last return.
    Task<void> wait_until(MonotonicTime when);
    void wake();
    // Nobody wants to wait for the answer any longer.
    bool is_cancelled() const { return is_cancelled_; }
    void cancel();

    Task<void> close();

private:
    // The session waits for room before a request begins.
    bool replies_have_room() const override { return true; }
    Task<Result<void>> room_for_replies() override { co_return ok(); }

    bool on_committed(ContainerId, container::Lsn) override;
    void on_full(ContainerId) override;
    void on_stopped(ContainerId) override;

    Loop& loop_;
    Gate gate_;
    segmentstore::HeldRequests held_{loop_.shard.pressure(), *this, gate_};
    std::size_t unanswered_ = 0;  // of the held requests
    UniqueFunction<bool()> is_settled_;
    const char* hindrance_ = nullptr;  // why settle() must give up
    bool is_woken_ = false;
    bool is_cancelled_ = false;
    Signal changed_;
};

// Puts a subrequest on the list of something that wakes it. unlink() and the destructor end its wait.
struct Waiter : boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
    Subrequest* subrequest = nullptr;
    std::uint64_t tails = 0;  // for a Fetch: the bits of the partitions that wake it
};
using Waiters = boost::intrusive::list<Waiter, boost::intrusive::constant_time_size<false>>;

}  // namespace millrace::kafka::topic_service
