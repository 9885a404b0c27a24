// SPDX-License-Identifier: Apache-2.0
//
// The handlers of the calls that the port serves. Each takes the decoded request, and runs on the session's loop.
// A call also needs a row in dispatch.cc.
#pragma once

#include <vector>

#include "common/kafka/messages/messages.h"
#include "server/kafka/exchange.h"

namespace millrace::kafka::port {

// dispatch.cc
Task<ApiVersionsResponse> serve(Exchange& exchange, ApiVersionsRequest request);

// login.cc
Task<SaslHandshakeResponse> serve(Exchange& exchange, SaslHandshakeRequest request);
Task<SaslAuthenticateResponse> serve(Exchange& exchange, SaslAuthenticateRequest request);

// acls.cc
Task<DescribeAclsResponse> serve(Exchange& exchange, DescribeAclsRequest request);
Task<CreateAclsResponse> serve(Exchange& exchange, CreateAclsRequest request);
Task<DeleteAclsResponse> serve(Exchange& exchange, DeleteAclsRequest request);
Task<DescribeUserScramCredentialsResponse> serve(Exchange& exchange, DescribeUserScramCredentialsRequest request);
Task<AlterUserScramCredentialsResponse> serve(Exchange& exchange, AlterUserScramCredentialsRequest request);

// metadata.cc
Task<MetadataResponse> serve(Exchange& exchange, MetadataRequest request);
Task<DescribeTopicPartitionsResponse> serve(Exchange& exchange, DescribeTopicPartitionsRequest request);
Task<DescribeClusterResponse> serve(Exchange& exchange, DescribeClusterRequest request);

// replicas.cc
Task<AlterPartitionReassignmentsResponse> serve(Exchange& exchange, AlterPartitionReassignmentsRequest request);
Task<ListPartitionReassignmentsResponse> serve(Exchange& exchange, ListPartitionReassignmentsRequest request);
Task<ElectLeadersResponse> serve(Exchange& exchange, ElectLeadersRequest request);
Task<AlterReplicaLogDirsResponse> serve(Exchange& exchange, AlterReplicaLogDirsRequest request);

// produce.cc
Task<ProduceResponse> serve(Exchange& exchange, ProduceRequest request);
Task<InitProducerIdResponse> serve(Exchange& exchange, InitProducerIdRequest request);

// fetch.cc
Task<FetchResponse> serve(Exchange& exchange, FetchRequest request);

// share_fetch.cc
Task<ShareFetchResponse> serve(Exchange& exchange, ShareFetchRequest request);
Task<ShareAcknowledgeResponse> serve(Exchange& exchange, ShareAcknowledgeRequest request);

// offsets.cc
Task<ListOffsetsResponse> serve(Exchange& exchange, ListOffsetsRequest request);
Task<DeleteRecordsResponse> serve(Exchange& exchange, DeleteRecordsRequest request);
Task<DescribeLogDirsResponse> serve(Exchange& exchange, DescribeLogDirsRequest request);

// topic_changes.cc
Task<CreateTopicsResponse> serve(Exchange& exchange, CreateTopicsRequest request);
Task<CreatePartitionsResponse> serve(Exchange& exchange, CreatePartitionsRequest request);
Task<DeleteTopicsResponse> serve(Exchange& exchange, DeleteTopicsRequest request);
Task<AlterConfigsResponse> serve(Exchange& exchange, AlterConfigsRequest request);
Task<IncrementalAlterConfigsResponse> serve(Exchange& exchange, IncrementalAlterConfigsRequest request);
// Creates a topic with the port's defaults, as the caller.
Task<FoundTopic> create_on_first_use(Exchange& exchange, std::string name, Deadline deadline);
Task<Failure> set_replication_factor(Exchange& exchange, const Topic& topic, std::int32_t factor, Deadline deadline);

// group_members.cc
Task<FindCoordinatorResponse> serve(Exchange& exchange, FindCoordinatorRequest request);
Task<JoinGroupResponse> serve(Exchange& exchange, JoinGroupRequest request);
Task<SyncGroupResponse> serve(Exchange& exchange, SyncGroupRequest request);
Task<HeartbeatResponse> serve(Exchange& exchange, HeartbeatRequest request);
Task<LeaveGroupResponse> serve(Exchange& exchange, LeaveGroupRequest request);
Task<DescribeGroupsResponse> serve(Exchange& exchange, DescribeGroupsRequest request);
Task<ListGroupsResponse> serve(Exchange& exchange, ListGroupsRequest request);
Task<DeleteGroupsResponse> serve(Exchange& exchange, DeleteGroupsRequest request);

// group_heartbeats.cc
Task<ConsumerGroupHeartbeatResponse> serve(Exchange& exchange, ConsumerGroupHeartbeatRequest request);
Task<ConsumerGroupDescribeResponse> serve(Exchange& exchange, ConsumerGroupDescribeRequest request);
Task<ShareGroupHeartbeatResponse> serve(Exchange& exchange, ShareGroupHeartbeatRequest request);
Task<ShareGroupDescribeResponse> serve(Exchange& exchange, ShareGroupDescribeRequest request);

// share_offsets.cc
Task<DescribeShareGroupOffsetsResponse> serve(Exchange& exchange, DescribeShareGroupOffsetsRequest request);
Task<AlterShareGroupOffsetsResponse> serve(Exchange& exchange, AlterShareGroupOffsetsRequest request);
Task<DeleteShareGroupOffsetsResponse> serve(Exchange& exchange, DeleteShareGroupOffsetsRequest request);
// Returns once the share group's queues on all nodes know its present state.
Task<Failure> notify_queues(Exchange& exchange, std::string id);

// group_configs.cc
Task<Failure> describe_group_settings(Exchange& exchange, std::string id, bool with_synonyms,
                                      std::vector<DescribeConfigsResponse::Config>& all);
Task<Failure> alter_group_settings(Exchange& exchange, std::string id,
                                   std::vector<IncrementalAlterConfigsRequest::Config> changes, bool only_checks);

// group_offsets.cc
Task<OffsetCommitResponse> serve(Exchange& exchange, OffsetCommitRequest request);
Task<OffsetFetchResponse> serve(Exchange& exchange, OffsetFetchRequest request);
Task<OffsetDeleteResponse> serve(Exchange& exchange, OffsetDeleteRequest request);
Task<TxnOffsetCommitResponse> serve(Exchange& exchange, TxnOffsetCommitRequest request);

// transactions.cc
Task<InitProducerIdResponse> init_transactions(Exchange& exchange, InitProducerIdRequest request);
Task<AddPartitionsToTxnResponse> serve(Exchange& exchange, AddPartitionsToTxnRequest request);
Task<AddOffsetsToTxnResponse> serve(Exchange& exchange, AddOffsetsToTxnRequest request);
Task<EndTxnResponse> serve(Exchange& exchange, EndTxnRequest request);
Task<DescribeTransactionsResponse> serve(Exchange& exchange, DescribeTransactionsRequest request);
Task<ListTransactionsResponse> serve(Exchange& exchange, ListTransactionsRequest request);
Task<DescribeProducersResponse> serve(Exchange& exchange, DescribeProducersRequest request);

// configs.cc
Task<DescribeConfigsResponse> serve(Exchange& exchange, DescribeConfigsRequest request);
Task<DescribeClientQuotasResponse> serve(Exchange& exchange, DescribeClientQuotasRequest request);
ConfigSource source_of(const Topic& topic, std::string_view setting);

}  // namespace millrace::kafka::port
