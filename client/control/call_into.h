// SPDX-License-Identifier: Apache-2.0
//
// Makes a controller call with the messages that proto/controller/calls.inc declares for it.
// Thread rule: executor-confined.
#pragma once

#include <google/protobuf/message_lite.h>

#include <optional>
#include <type_traits>

#include "client/control/controller_client.h"
#include "proto/controller/typed_calls.h"

namespace millrace::client {

inline Task<Result<Fate>> exchange_messages(ControllerClient& controller, const proto::ControllerMethod& call,
                                            CallTimeouts call_timeouts, const google::protobuf::MessageLite& request,
                                            google::protobuf::MessageLite& reply) {
    MR_CO_TRY(const auto answer,
              co_await controller.controllers().call(call.path(), request.SerializeAsString(), call_timeouts));
    if (reply.ParseFromString(answer.body)) co_return answer.before;
    co_return proto::malformed_reply(call);
}

// Returns whether an earlier attempt may have taken effect. The messages live in the caller's coroutine frame.
template <class Request, class Reply>
Task<Result<Fate>> call_into(ControllerClient& controller, const proto::Call<Request, Reply>& call,
                             CallTimeouts call_timeouts, const Request& request, Reply& reply) {
    return exchange_messages(controller, call, call_timeouts, request, reply);
}

template <class Request, class Reply>
Task<Result<Reply>> ask(ControllerClient& controller, const proto::Call<Request, Reply>& call,
                        std::type_identity_t<Request> request, std::optional<CallTimeouts> call_timeouts = {}) {
    Reply reply;
    MR_CO_TRY_VOID(co_await call_into(controller, call, call_timeouts.value_or(controller.normally()), request, reply));
    co_return reply;
}

}  // namespace millrace::client
