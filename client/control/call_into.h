// SPDX-License-Identifier: Apache-2.0
//
// Makes a controller call with protobuf messages. Thread rule: executor-confined.
#pragma once

#include <google/protobuf/message_lite.h>

#include "client/control/controller_client.h"
#include "proto/controller/methods.h"

namespace millrace::client {

// Returns whether an earlier attempt may have taken effect. The messages live in the caller's coroutine frame.
inline Task<Result<Fate>> call_into(ControllerClient& controller, std::string name, CallTimeouts call_timeouts,
                                    const google::protobuf::MessageLite& request,
                                    google::protobuf::MessageLite& reply) {
    MR_CO_TRY(const auto answer, co_await controller.controllers().call(proto::controller_method(name),
                                                                        request.SerializeAsString(), call_timeouts));
    if (reply.ParseFromString(answer.body)) co_return answer.before;
    co_return Error{ErrorCode::kBadRequest, "the controller's reply to " + name + " is malformed", Fate::kUnknown};
}

}  // namespace millrace::client
