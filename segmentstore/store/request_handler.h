// SPDX-License-Identifier: Apache-2.0
//
// A handler serves one connection's requests for the containers of one event loop. Each protocol has its own kind of
// handler. FarHandlers needs only this part of it.
// Thread rule: the handler's loop, unless a method says otherwise. Any thread may construct and destroy a handler.
// Lifetime: close() must have completed before destruction.
#pragma once

#include "common/runtime/runtime.h"
#include "segmentstore/store/request_kind.h"

namespace millrace::segmentstore {

class RequestHandler {
public:
    virtual ~RequestHandler() = default;

    // Call this first.
    virtual void start() = 0;
    // Drops the requests that wait, and all later ones. Admitted requests still get their replies.
    virtual void stop() = 0;
    // Releases all that the connection holds, such as its writers. No reply follows.
    virtual void finish() = 0;
    // REQUIRES: finish() was called, and the outlet is over.
    virtual Task<void> close() = 0;

    // Back-pressure: pass on a request only while has_room() holds for it.
    virtual bool has_room(RequestKind kind) const = 0;
    // Waits until has_room() may hold. Returns false if the handler has stopped, or the connection must end.
    virtual Task<bool> wait_for_room(RequestKind kind) = 0;
    // Completes when no request is held any more, or after stop().
    virtual Task<void> wait_until_none_held() = 0;
    // Call this whenever other work may have run since the last append.
    virtual void forget_throttle_check() = 0;

    // Any thread.
    virtual bool has_reads() const = 0;
    // Gives an empty answer to each waiting read whose permit has expired.
    virtual void answer_expired_reads() = 0;
};

}  // namespace millrace::segmentstore
