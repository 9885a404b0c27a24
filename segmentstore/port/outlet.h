// SPDX-License-Identifier: Apache-2.0
//
// A Handler reaches its connection through an Outlet, because the connection may belong to another event loop.
// Thread rule: the handler's loop.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "common/base/unique_function.h"
#include "common/runtime/permits.h"
#include "common/transport/connection.h"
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

// A reply whose data is sent without a copy.
struct ReplyParts {
    ByteBuffer before;
    std::vector<Bytes> data;
    ByteBuffer after;
};

// The calls mean the same as those of transport::Connection. Replies and tell() keep their order.
class Outlet {
public:
    // Up to this size a reply copies its data, because a slice would keep a whole block of the cache alive.
    static constexpr std::size_t kCopiedUpTo = 16 * 1024;

    virtual void send(ByteBuffer frames) = 0;
    virtual void send(ReplyParts frame) = 0;
    virtual void send_encoded(const std::function<void(ByteBuffer&)>& encode) = 0;
    // Runs `call` on the session's loop.
    virtual void tell(UniqueFunction<void(SessionCalls&)> call) = 0;

    virtual std::size_t queued_bytes() const = 0;
    virtual bool has_drained(std::size_t at_most) const = 0;
    virtual Task<Result<void>> drained(std::size_t at_most) = 0;
    virtual Task<Result<void>> room_to_prepare() = 0;
    virtual bool over() const = 0;
    virtual const std::string& peer() const = 0;

protected:
    ~Outlet() = default;
};

// The outlet of a handler that runs on its connection's loop.
class DirectOutlet final : public Outlet {
public:
    // Set `is_shared` if the handlers of other loops also wait for the connection through this outlet.
    DirectOutlet(transport::Connection& connection, SessionCalls& session, bool is_shared)
        : connection_{connection}, session_{session}, is_shared_{is_shared} {}

    void send(ByteBuffer frames) override { connection_.send(std::move(frames)); }
    void send(ReplyParts frame) override {
        connection_.send(std::move(frame.before));
        for (Bytes& piece : frame.data) {
            if (piece.size() > kCopiedUpTo)
                connection_.send(std::move(piece));
            else
                connection_.send_encoded([&piece](ByteBuffer& out) { out.append(piece); });
        }
        connection_.send(std::move(frame.after));
    }
    void send_encoded(const std::function<void(ByteBuffer&)>& encode) override { connection_.send_encoded(encode); }
    void tell(UniqueFunction<void(SessionCalls&)> call) override { call(session_); }

    std::size_t queued_bytes() const override { return connection_.queued_bytes(); }
    bool has_drained(std::size_t at_most) const override { return connection_.has_drained(at_most); }
    Task<Result<void>> drained(std::size_t at_most) override {
        return is_shared_ ? drained_in_turn(at_most) : connection_.drained(at_most);
    }
    Task<Result<void>> room_to_prepare() override { return connection_.room_to_prepare(); }
    bool over() const override { return connection_.over(); }
    const std::string& peer() const override { return connection_.peer(); }

private:
    // Without turns, the first waiter would refill the queue each time before the others could look at it.
    Task<Result<void>> drained_in_turn(std::size_t at_most) {
        const Permits::Permit turn = co_await turns_.take();
        co_return co_await connection_.drained(at_most);
    }

    transport::Connection& connection_;
    SessionCalls& session_;
    const bool is_shared_;
    Permits turns_{1};
};

}  // namespace millrace::segmentstore
