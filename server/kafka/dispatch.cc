// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/dispatch.h"

#include <algorithm>
#include <array>
#include <utility>

#include "server/kafka/handlers.h"

namespace millrace::kafka::port {
namespace {

template <class Message>
Task<Result<Frame>> run_handler(Exchange& exchange, Bytes body) {
    // The temporary takes the frame's memory with it, so a request that waits does not hold the receive buffer.
    Result<Message> request =
        exchange.header().is_known() ? decode<Message>(std::exchange(body, {}), exchange.version()) : Message{};
    if (!request) co_return std::move(request).error();
    const auto response = co_await serve(exchange, std::move(request).value());
    co_return encode_response(response, exchange.version(), exchange.header().correlation_id);
}

template <class Message>
constexpr Service service(Manner manner = Manner::kAlone) {
    return {Message::kCall, manner, run_handler<Message>};
}

constexpr auto kServices = std::to_array<Service>({
    service<ProduceRequest>(Manner::kPipelined),
    service<FetchRequest>(),
    service<ListOffsetsRequest>(),
    service<MetadataRequest>(),
    service<OffsetCommitRequest>(),
    service<OffsetFetchRequest>(),
    service<FindCoordinatorRequest>(),
    service<JoinGroupRequest>(),
    service<HeartbeatRequest>(),
    service<LeaveGroupRequest>(),
    service<SyncGroupRequest>(),
    service<DescribeGroupsRequest>(),
    service<ListGroupsRequest>(),
    service<SaslHandshakeRequest>(Manner::kBeforeLogin),
    service<ApiVersionsRequest>(Manner::kBeforeLogin),
    service<CreateTopicsRequest>(),
    service<DeleteTopicsRequest>(),
    service<DeleteRecordsRequest>(),
    service<InitProducerIdRequest>(),
    service<AddPartitionsToTxnRequest>(),
    service<AddOffsetsToTxnRequest>(),
    service<EndTxnRequest>(),
    service<TxnOffsetCommitRequest>(),
    service<DescribeAclsRequest>(),
    service<CreateAclsRequest>(),
    service<DeleteAclsRequest>(),
    service<DescribeConfigsRequest>(),
    service<AlterConfigsRequest>(),
    service<AlterReplicaLogDirsRequest>(),
    service<DescribeLogDirsRequest>(),
    service<SaslAuthenticateRequest>(Manner::kBeforeLogin),
    service<CreatePartitionsRequest>(),
    service<DeleteGroupsRequest>(),
    service<ElectLeadersRequest>(),
    service<IncrementalAlterConfigsRequest>(),
    service<AlterPartitionReassignmentsRequest>(),
    service<ListPartitionReassignmentsRequest>(),
    service<OffsetDeleteRequest>(),
    service<DescribeClientQuotasRequest>(),
    service<DescribeUserScramCredentialsRequest>(),
    service<AlterUserScramCredentialsRequest>(),
    service<DescribeClusterRequest>(),
    service<DescribeProducersRequest>(),
    service<DescribeTransactionsRequest>(),
    service<ListTransactionsRequest>(),
    service<ConsumerGroupHeartbeatRequest>(),
    service<ConsumerGroupDescribeRequest>(),
    service<DescribeTopicPartitionsRequest>(),
    service<ShareGroupHeartbeatRequest>(),
    service<ShareGroupDescribeRequest>(),
    service<ShareFetchRequest>(),
    service<ShareAcknowledgeRequest>(),
    service<DescribeShareGroupOffsetsRequest>(),
    service<AlterShareGroupOffsetsRequest>(),
    service<DeleteShareGroupOffsetsRequest>(),
});

}  // namespace

const Service* find_service(const RequestHeader& header) {
    if (!header.is_known() && header.call != Call::kApiVersions) return nullptr;
    const auto found = std::ranges::find(kServices, header.call, &Service::call);
    return found == kServices.end() ? nullptr : &*found;
}

Task<ApiVersionsResponse> serve(Exchange& exchange, ApiVersionsRequest) {
    const bool is_known = exchange.header().is_known();
    ApiVersionsResponse response{.error_code = is_known ? Code::kNone : Code::kUnsupportedVersion};
    for (const Service& one : kServices) {
        const CallInfo& info = *find_call(one.call);
        if (is_known || one.call == Call::kApiVersions)
            response.api_keys.push_back({one.call, info.first_advertised(), info.last_version});
    }
    co_return response;
}

}  // namespace millrace::kafka::port
