// SPDX-License-Identifier: Apache-2.0
#include "client/transaction/transaction_calls.h"

#include "client/control/call_into.h"
#include "proto/controller/controller.pb.h"

namespace millrace::client {

namespace {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

template <class Request>
Request transaction_request(const StreamName& stream, TransactionId id = {}) {
    Request request;
    request.mutable_streaminfo()->set_scope(stream.scope);
    request.mutable_streaminfo()->set_stream(stream.stream);
    if constexpr (requires { request.txnid(); }) {
        request.mutable_txnid()->set_highbits(id.high);
        request.mutable_txnid()->set_lowbits(id.low);
    }
    return request;
}

Task<Result<void>> decide_transaction(ControllerClient& controller,
                                      const proto::Call<pb::TxnRequest, pb::TxnStatus>& method,
                                      pb::TxnRequest request) {
    pb::TxnStatus reply;
    MR_CO_TRY(const Fate earlier, co_await call_into(controller, method, controller.normally(), request, reply));
    if (reply.status() == pb::TxnStatus::SUCCESS) co_return ok();
    co_return Error{ErrorCode::kFailedPrecondition, "the controller refused " + std::string{method.name}, earlier};
}

}  // namespace

Error TransactionCalls::unknown(TransactionId id) const {
    return {ErrorCode::kNotFound, "stream " + stream_.to_string() + " has no transaction " + id.to_string() +
                                      ": it belongs to another or a deleted stream, or it ended over a day ago"};
}

Task<Result<TransactionCalls::Created>> TransactionCalls::create(std::chrono::milliseconds lease,
                                                                 CallTimeouts call_timeouts) {
    auto request = transaction_request<pb::CreateTxnRequest>(stream_);
    request.set_lease(lease.count());
    pb::CreateTxnResponse reply;
    MR_CO_TRY_VOID(co_await call_into(controller_, proto::kCreateTransactionMethod, call_timeouts, request, reply));
    Created created{{reply.txnid().highbits(), reply.txnid().lowbits()}, {}};
    for (const pb::SegmentRange& parent : reply.activesegments()) {
        created.parents.push_back({SegmentId{parent.segmentid().segmentid()}, {parent.minkey(), parent.maxkey()}});
    }
    co_return created;
}

Task<Result<std::vector<SegmentRange>>> TransactionCalls::parents(TransactionId id) {
    return controller_.epoch_segments(stream_, StreamEpoch{static_cast<std::int32_t>(id.high >> 32)});
}

Task<Result<void>> TransactionCalls::commit(TransactionId id, std::string writer, std::optional<std::int64_t> time,
                                            std::int64_t size) {
    auto request = transaction_request<pb::TxnRequest>(stream_, id);
    if (time) request.set_writerid(std::move(writer));
    request.set_timestamp(time.value_or(INT64_MIN));
    if (size >= 0) request.set_size(size);
    return decide_transaction(controller_, proto::kCommitTransactionMethod, request);
}

Task<Result<void>> TransactionCalls::abort(TransactionId id) {
    return decide_transaction(controller_, proto::kAbortTransactionMethod,
                              transaction_request<pb::TxnRequest>(stream_, id));
}

Task<Result<TransactionStatus>> TransactionCalls::ping(TransactionId id, std::chrono::milliseconds lease) {
    auto request = transaction_request<pb::PingTxnRequest>(stream_, id);
    request.set_lease(lease.count());
    pb::PingTxnStatus reply;
    MR_CO_TRY_VOID(
        co_await call_into(controller_, proto::kPingTransactionMethod, controller_.briefly(), request, reply));
    switch (reply.status()) {
        case pb::PingTxnStatus::OK:
        case pb::PingTxnStatus::MAX_EXECUTION_TIME_EXCEEDED:  // cannot be renewed, but is still open
            co_return TransactionStatus::kOpen;
        case pb::PingTxnStatus::COMMITTED:
            co_return TransactionStatus::kCommitting;
        case pb::PingTxnStatus::ABORTED:
            co_return TransactionStatus::kAborting;
        case pb::PingTxnStatus::UNKNOWN:
            co_return unknown(id);
        case pb::PingTxnStatus::LEASE_TOO_LARGE:
            co_return Error{ErrorCode::kInvalidArgument, "a lease of " + std::to_string(lease.count()) +
                                                             " ms exceeds the server's transaction-lease-max-seconds"};
        default:
            co_return Error{ErrorCode::kUnavailable, "the controller cannot renew leases now"};
    }
}

Task<Result<TransactionStatus>> TransactionCalls::status(TransactionId id) {
    const auto request = transaction_request<pb::TxnRequest>(stream_, id);
    pb::TxnState reply;
    MR_CO_TRY_VOID(
        co_await call_into(controller_, proto::kCheckTransactionStateMethod, controller_.normally(), request, reply));
    switch (reply.state()) {
        case pb::TxnState::OPEN:
            co_return TransactionStatus::kOpen;
        case pb::TxnState::COMMITTING:
            co_return TransactionStatus::kCommitting;
        case pb::TxnState::COMMITTED:
            co_return TransactionStatus::kCommitted;
        case pb::TxnState::ABORTING:
            co_return TransactionStatus::kAborting;
        case pb::TxnState::ABORTED:
            co_return TransactionStatus::kAborted;
        default:
            co_return unknown(id);
    }
}

}  // namespace millrace::client
