// SPDX-License-Identifier: Apache-2.0
//
// Converts between the bytes of a call and the messages that calls.inc declares for it.
// Thread rule: a handler runs on its server's executor.
#pragma once

#include <map>
#include <string>
#include <type_traits>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/rpc/rpc.h"
#include "proto/controller/methods.h"

namespace millrace::proto {

using Handlers = std::map<std::string, rpc::Handler>;

// Sets the message's field dry_run if the request has come on the path of a dry run. Errors: kInvalidArgument.
template <class Request, class Reply>
Result<Request> parse_request(const Call<Request, Reply>& call, const rpc::Request& request) {
    Request message;
    if (!message.ParseFromString(request.body)) {
        return Error{ErrorCode::kInvalidArgument, request.method + " needs a " + std::string{call.request} +
                                                      ", which these " + std::to_string(request.body.size()) +
                                                      " bytes are not"};
    }
    if constexpr (requires { message.dry_run(); }) {
        if (message.dry_run() && !is_dry_run(request.method))
            return Error{ErrorCode::kInvalidArgument, "a dry run must use the path " + call.dry_run_path()};
        message.set_dry_run(is_dry_run(request.method));
    } else {
        MR_CHECK(!call.has_dry_run());
    }
    return message;
}

inline Error no_dry_runs(const std::string& server) {
    return Error{ErrorCode::kFailedPrecondition, server + " is too old to check a change beforehand"}.because(
        ErrorReason::kNoDryRun);
}

inline Error malformed_reply(const ControllerMethod& call) {
    return {ErrorCode::kBadRequest, "the controller's reply to " + std::string{call.name} + " is malformed",
            Fate::kUnknown};
}

template <class Request, class Reply>
Result<Reply> parse_reply(const Call<Request, Reply>& call, const Result<std::string>& bytes) {
    if (!bytes) return bytes.error();
    Reply reply;
    if (reply.ParseFromString(*bytes)) return reply;
    return malformed_reply(call);
}

// A call will fail until there is space, so it gets a status that clients do not take for a transient error.
inline Error for_caller(const Error& error) {
    const bool is_full = error.is(ErrorCode::kNoSpace) && error.fate() == Fate::kNotApplied;
    return is_full ? Error{ErrorCode::kFailedPrecondition, error.detail()} : error;
}

template <class Request, class Reply, class Handle>
Task<Result<std::string>> answer_call(const Call<Request, Reply>& call, Handle handle, rpc::Request request) {
    MR_CO_TRY(Request message, parse_request(call, request));
    // The call may run for minutes.
    std::string{}.swap(request.body);
    const Result<Reply> reply = co_await handle(std::move(message));
    if (!reply) co_return for_caller(reply.error());
    co_return reply->SerializeAsString();
}

// `handle` takes the request, and returns a Task<Result<Reply>>.
template <class Request, class Reply, class Handle>
void serve(Handlers& handlers, const Call<Request, Reply>& call, Handle handle) {
    handlers.emplace(call.path(),
                     [&call, handle](rpc::Request request) { return answer_call(call, handle, std::move(request)); });
}

// `object` outlives every call.
template <class Request, class Reply, class Object>
void serve(Handlers& handlers, const Call<Request, Reply>& call, Object& object,
           Task<Result<Reply>> (Object::*method)(Request)) {
    serve(handlers, call, [&object, method](Request request) { return (object.*method)(std::move(request)); });
}

// Lets each handler also answer the dry run of its call, if there is one.
inline void add_dry_runs(Handlers& handlers) {
    for (const auto& [path, handler] : handlers) {
        const ControllerMethod* const row = find_method(path);
        if (row != nullptr && row->has_dry_run()) handlers.emplace(row->dry_run_path(), handler);
    }
}

}  // namespace millrace::proto
