// SPDX-License-Identifier: Apache-2.0
#include "server/topics/control.h"

#include <memory>

#include "common/runtime/crossing.h"
#include "proto/controller/methods.h"
#include "proto/records/overview.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "server/topics/failure.h"

namespace millrace::kafka::topic_service {

Failure failure_of(const Error& error, Code if_invalid) {
    switch (error.code()) {
        case ErrorCode::kInvalidArgument:
        case ErrorCode::kTooLarge:
            return {if_invalid, error.detail()};
        case ErrorCode::kNotFound:
            return {Code::kUnknownTopicOrPartition, error.detail()};
        case ErrorCode::kAlreadyExists:
            return {Code::kTopicAlreadyExists, error.detail()};
        case ErrorCode::kInUse:
            return {Code::kInvalidTopicException, error.detail()};
        case ErrorCode::kFailedPrecondition:
        case ErrorCode::kNoSpace:
        case ErrorCode::kSealed:
        case ErrorCode::kUnsupported:
            return {Code::kPolicyViolation, error.detail()};
        case ErrorCode::kPermissionDenied:
        case ErrorCode::kUnauthenticated:
            return {Code::kTopicAuthorizationFailed, error.detail()};
        default:
            return {Code::kRequestTimedOut, error.detail()};
    }
}

Task<Result<std::string>> Control::send(std::string_view method, std::string body, Deadline deadline,
                                        std::optional<auth::Credentials> user) {
    using Reply = Result<std::string>;
    co_return co_await on(main_.executor, [&]() -> Task<Reply> {
        // Changes that users ask for must leave room for this node's own reads.
        if (gate_.closed() || gate_.inside() >= (user ? kCallsMax / 4 * 3 : kCallsMax) || deadline.passed(main_.clock))
            co_return Error{ErrorCode::kUnavailable, "the controller is busy; try again"};
        if (!user) user = options_.authenticator != nullptr ? options_.node_credentials() : auth::Credentials{};
        rpc::Request request{std::string{method}, std::move(body),        {},
                             user->peer,          user->certificate_name, user->certificate_is_own};
        if (!user->authorization.empty()) request.metadata["authorization"] = user->authorization;
        const auto reply = std::make_shared<OneShot<Reply>>();
        gate_.spawn(main_.executor, [this, reply, request = std::move(request)]() mutable -> Task<void> {
            reply->set(co_await options_.controller(std::move(request)));
        });
        std::optional<Reply> answer = co_await reply->wait_until(main_.clock, deadline.when());
        if (answer) co_return std::move(*answer);
        co_return Error{ErrorCode::kTimedOut, "the controller has not answered in time, and may still do the work",
                        Fate::kUnknown};
    });
}

Task<Result<std::int64_t>> Control::take_producer_id() {
    co_return co_await on(main_.executor, [this]() -> Task<Result<std::int64_t>> {
        const Deadline deadline = Deadline::after(main_.clock, kReadLimit);
        const Permits::Permit turn = co_await id_turn_.take();
        while (ids_left_ <= 0) {
            MR_CO_TRY(const auto block, co_await call(proto::kProducerIdsMethod, records::NoFields{}, deadline));
            next_id_ = block.first();
            ids_left_ = block.count();
        }
        --ids_left_;
        co_return next_id_++;
    });
}

Task<ClusterMap> Control::cluster() {
    co_return co_await on(main_.executor, [this]() -> Task<ClusterMap> { co_return options_.cluster(); });
}

}  // namespace millrace::kafka::topic_service
