// SPDX-License-Identifier: Apache-2.0
//
// The handlers of one connection on other event loops. Each starts with the first request for one of its containers.
// Calls and replies cross in order, in batches that leave once per turn of a loop (docs/internals/decisions/loops.md).
// Each direction has a window, so a full handler stops the session, and a slow peer stops the handlers.
// Thread rule: the session's loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/store/back_pressure.h"
#include "segmentstore/store/outlet.h"
#include "segmentstore/store/request_handler.h"

namespace millrace::segmentstore {

// Something that a session asks of the handler of a container.
struct HandlerCall {
    RequestKind kind{};
    ContainerId place;
    std::size_t bytes = 0;  // the memory that the call holds while it waits
    UniqueFunction<void(RequestHandler&)> run;
};

class FarHandlers {
public:
    // A handler may have this many bytes of requests that it has not taken yet.
    static constexpr std::size_t kWindowBytes = 1024 * 1024;
    // While such requests of all the loop's sessions exceed their part of this total, the window is kSmallWindowBytes.
    static constexpr std::size_t kAllBytesMax = 256 * 1024 * 1024;
    static constexpr std::size_t kSmallWindowBytes = 16 * 1024;

    // Makes the handler for a loop. It runs on the session's loop, and must not use the outlet yet.
    using MakeHandler = UniqueFunction<std::unique_ptr<RequestHandler>(std::size_t loop, Outlet&)>;

    // `outlet` is that of the session's own loop. A handler's replies count as sent once that outlet has at most
    // `few_bytes` queued.
    FarHandlers(BackPressure& shared, Outlet& outlet, std::size_t few_bytes, MakeHandler make_handler);
    ~FarHandlers();

    // Whether the container runs on another loop.
    bool serve(ContainerId place) const { return shared_.loops > 1 && shared_.routes[loop_of(place)] != nullptr; }
    // REQUIRES: serve(call.place).
    void pass_on(HandlerCall call);
    bool have_room() const { return full_links_ == 0; }
    // Also ends after stop().
    Task<void> wait_for_room();

    // These do for all handlers what RequestHandler's methods do for one.
    bool have_reads() const;
    void answer_expired_reads();
    Task<void> wait_until_none_held();
    void stop();
    // Runs `work` for each handler in turn, on the handler's loop. It overtakes the calls that wait for room.
    Task<void> visit(std::function<void(RequestHandler&)> work);
    // Completes when the connection has all replies that the handlers had sent before this call.
    Task<void> flush();
    // REQUIRES: the connection has ended, and no other call is under way.
    Task<void> close();

private:
    class Link;
    class Remote;

    std::size_t loop_of(ContainerId place) const { return shared_.loop_of[place.number()]; }
    Task<void> visit_all(std::function<Task<void>(Remote&)> work);

    BackPressure& shared_;
    Outlet& outlet_;
    const std::size_t few_bytes_;
    MakeHandler make_handler_;
    std::vector<std::unique_ptr<Link>> links_;  // indexed by loop; empty until the first call
    std::size_t full_links_ = 0;
    bool stopped_ = false;
    Signal room_;
    Gate gate_;
};

}  // namespace millrace::segmentstore
