// SPDX-License-Identifier: Apache-2.0
//
// The way from a Handler back to its session.
#pragma once

#include "segmentstore/port/answers.h"

namespace millrace::segmentstore {

// A handler calls these methods of its session. They concern the whole connection, of which a handler sees only a
// part. Thread rule: the session's loop.
class SessionCalls {
public:
    // Sends the queued replies, and then closes the connection.
    virtual void end_after_drain() = 0;
    // Does the same, unless the connection has users other than failed writers.
    virtual void end_unless_in_use() = 0;
    // Closes the connection at once.
    virtual void shut(Error reason) = 0;
    // Sends an error of a token or of a scope's limit.
    virtual void refuse_request(const Asked& asked, const Error& error) = 0;
    // Answers a writer's append after a transient error. Some clients set up again at once, others only after a
    // disconnect, and none reports an error to its user. So the session closes the connection after a delay, unless it
    // is still in use.
    virtual void turn_away(const Asked& asked, const char* why) = 0;
    // Like turn_away(), for a set-up request. Clients back off between set-ups that get no answer.
    virtual void refuse_set_up(const Asked& asked, const char* why) = 0;

protected:
    ~SessionCalls() = default;
};

}  // namespace millrace::segmentstore
