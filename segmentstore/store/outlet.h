// SPDX-License-Identifier: Apache-2.0
//
// A handler reaches its connection through an Outlet, because the connection may belong to another event loop.
// Thread rule: the handler's loop.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "common/base/unique_function.h"
#include "common/runtime/permits.h"
#include "common/transport/connection.h"

namespace millrace::segmentstore {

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
    virtual void tell(UniqueFunction<void()> call) = 0;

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
    DirectOutlet(transport::Connection& connection, bool is_shared) : connection_{connection}, is_shared_{is_shared} {}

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
    void tell(UniqueFunction<void()> call) override { call(); }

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
    const bool is_shared_;
    Permits turns_{1};
};

}  // namespace millrace::segmentstore
