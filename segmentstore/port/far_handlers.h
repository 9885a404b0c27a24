// SPDX-License-Identifier: Apache-2.0
//
// The handlers of one connection on other event loops. Each starts with the first request for one of its containers.
// Calls and replies cross in order, in batches that leave once per turn of a loop (docs/internals/decisions/loops.md).
// Each direction has a window, so a full handler stops the session, and a slow peer stops the handlers.
// Thread rule: the session's loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <vector>

#include "common/runtime/courier.h"
#include "common/runtime/gate.h"
#include "segmentstore/port/outlet.h"
#include "segmentstore/port/session_shared.h"
#include "segmentstore/port/session_writer.h"

namespace millrace::segmentstore {

// Something that a session asks of the handler of a container.
struct HandlerCall {
    wire::FrameType type{};
    ContainerId place;
    std::size_t bytes = 0;  // the memory that the call holds while it waits
    UniqueFunction<void(Handler&)> run;
};

// Connects the sessions of one loop with their handlers on another.
struct Route {
    Route(const SessionShared& sessions, SessionShared& its_far)
        : far{its_far},
          out{sessions.runtime.executor, far.runtime.executor},
          back{far.runtime.executor, sessions.runtime.executor} {}

    SessionShared& far;
    loops::Courier out;   // only the sessions' loop uses it
    loops::Courier back;  // only the far loop uses it
    // Whether the sessions' loop had too many unsent bytes when the last reply arrived. Any thread.
    std::atomic<bool> is_clogged{false};
};

class FarHandlers {
public:
    // A handler may have this many bytes of requests that it has not taken yet.
    static constexpr std::size_t kWindowBytes = 1024 * 1024;
    // While such requests of all the loop's sessions exceed their part of this total, the window is kSmallWindowBytes.
    static constexpr std::size_t kAllBytesMax = 256 * 1024 * 1024;
    static constexpr std::size_t kSmallWindowBytes = 16 * 1024;

    // `outlet` is that of the session's own loop.
    FarHandlers(SessionShared& shared, Outlet& outlet);
    ~FarHandlers();

    // Whether the container runs on another loop.
    bool serve(ContainerId place) const {
        return shared_.options.loops > 1 && shared_.routes[loop_of(place)] != nullptr;
    }
    // REQUIRES: serve(call.place).
    void pass_on(HandlerCall call);
    bool have_room() const { return full_links_ == 0; }
    // Also ends after stop().
    Task<void> wait_for_room();

    // These do for all handlers what Handler's methods do for one.
    bool have_reads() const;
    void answer_expired_reads();
    Task<std::vector<std::shared_ptr<SessionWriter>>> retire_finished_writers();
    Task<void> wait_until_none_held();
    void stop();
    // Completes when the connection has all replies that the handlers had sent before this call.
    Task<void> flush();
    // REQUIRES: the connection has ended, and no other call is under way.
    Task<void> close();

private:
    class Link;
    class Remote;

    std::size_t loop_of(ContainerId place) const { return shared_.options.loop_of[place.number()]; }
    // Runs `work` for each handler in turn, on the handler's loop.
    Task<void> visit_all(std::function<Task<void>(Remote&)> work);

    SessionShared& shared_;
    Outlet& outlet_;
    std::vector<std::unique_ptr<Link>> links_;  // indexed by loop; empty until the first call
    std::size_t full_links_ = 0;
    bool stopped_ = false;
    Signal room_;
    Gate gate_;
};

}  // namespace millrace::segmentstore
