// SPDX-License-Identifier: Apache-2.0
//
// The requests that wait for replies on one connection to a data port. Replies come in any order and are matched by
// request id. The owner sends, receives, and decides what each failure says about a request's fate.
// Thread rule: the connection's executor.
#pragma once

#include <map>
#include <utility>
#include <variant>

#include "common/base/result.h"
#include "common/runtime/signal.h"
#include "common/wire/messages.h"

namespace millrace::transport {

// Returns -1 for a message without a request id.
inline wire::RequestId request_id_of(const wire::Message& message) {
    const wire::RequestId* const id = wire::request_id_in(message);
    return id != nullptr ? *id : -1;
}

using Reply = OneShot<Result<wire::Message>>;

// `Call` is Reply or derives from it.
template <class Call = Reply>
class Requests {
public:
    // Call this before sending. REQUIRES: no request with this id waits; `call` lives until it is set or forgotten.
    void expect(wire::RequestId id, Call& call) { MR_CHECK(waiting_.emplace(id, &call).second); }
    void forget(wire::RequestId id) { waiting_.erase(id); }

    // Drops a reply that nobody waits for, because its caller may have timed out.
    void answer(wire::RequestId id, wire::Message&& reply) {
        if (const auto found = waiting_.extract(id)) found.mapped()->set(std::move(reply));
    }
    void fail_all(const Error& error) {
        for (const auto& [id, call] : std::exchange(waiting_, {})) call->set(error);
    }

    const std::map<wire::RequestId, Call*>& waiting() const { return waiting_; }

private:
    std::map<wire::RequestId, Call*> waiting_;
};

}  // namespace millrace::transport
