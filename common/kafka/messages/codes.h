// SPDX-License-Identifier: Apache-2.0
//
// The error codes of Kafka's protocol that concern Millrace. A decoded message may hold any other number.
// Pure; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/error.h"

namespace millrace::kafka {

#define MR_KAFKA_CODES(X)                     \
    X(UnknownServerError, -1)                 \
    X(None, 0)                                \
    X(OffsetOutOfRange, 1)                    \
    X(CorruptMessage, 2)                      \
    X(UnknownTopicOrPartition, 3)             \
    X(InvalidFetchSize, 4)                    \
    X(LeaderNotAvailable, 5)                  \
    X(NotLeaderOrFollower, 6)                 \
    X(RequestTimedOut, 7)                     \
    X(BrokerNotAvailable, 8)                  \
    X(MessageTooLarge, 10)                    \
    X(OffsetMetadataTooLarge, 12)             \
    X(NetworkException, 13)                   \
    X(CoordinatorLoadInProgress, 14)          \
    X(CoordinatorNotAvailable, 15)            \
    X(NotCoordinator, 16)                     \
    X(InvalidTopicException, 17)              \
    X(RecordListTooLarge, 18)                 \
    X(NotEnoughReplicas, 19)                  \
    X(InvalidRequiredAcks, 21)                \
    X(IllegalGeneration, 22)                  \
    X(InconsistentGroupProtocol, 23)          \
    X(InvalidGroupId, 24)                     \
    X(UnknownMemberId, 25)                    \
    X(InvalidSessionTimeout, 26)              \
    X(RebalanceInProgress, 27)                \
    X(InvalidCommitOffsetSize, 28)            \
    X(TopicAuthorizationFailed, 29)           \
    X(GroupAuthorizationFailed, 30)           \
    X(ClusterAuthorizationFailed, 31)         \
    X(InvalidTimestamp, 32)                   \
    X(UnsupportedSaslMechanism, 33)           \
    X(IllegalSaslState, 34)                   \
    X(UnsupportedVersion, 35)                 \
    X(TopicAlreadyExists, 36)                 \
    X(InvalidPartitions, 37)                  \
    X(InvalidReplicationFactor, 38)           \
    X(InvalidReplicaAssignment, 39)           \
    X(InvalidConfig, 40)                      \
    X(NotController, 41)                      \
    X(InvalidRequest, 42)                     \
    X(UnsupportedForMessageFormat, 43)        \
    X(PolicyViolation, 44)                    \
    X(OutOfOrderSequenceNumber, 45)           \
    X(DuplicateSequenceNumber, 46)            \
    X(InvalidProducerEpoch, 47)               \
    X(InvalidTxnState, 48)                    \
    X(InvalidProducerIdMapping, 49)           \
    X(InvalidTransactionTimeout, 50)          \
    X(ConcurrentTransactions, 51)             \
    X(TransactionCoordinatorFenced, 52)       \
    X(TransactionalIdAuthorizationFailed, 53) \
    X(SecurityDisabled, 54)                   \
    X(OperationNotAttempted, 55)              \
    X(KafkaStorageError, 56)                  \
    X(LogDirNotFound, 57)                     \
    X(SaslAuthenticationFailed, 58)           \
    X(UnknownProducerId, 59)                  \
    X(NonEmptyGroup, 68)                      \
    X(GroupIdNotFound, 69)                    \
    X(FetchSessionIdNotFound, 70)             \
    X(InvalidFetchSessionEpoch, 71)           \
    X(FencedLeaderEpoch, 74)                  \
    X(UnknownLeaderEpoch, 75)                 \
    X(UnsupportedCompressionType, 76)         \
    X(OffsetNotAvailable, 78)                 \
    X(MemberIdRequired, 79)                   \
    X(PreferredLeaderNotAvailable, 80)        \
    X(GroupMaxSizeReached, 81)                \
    X(FencedInstanceId, 82)                   \
    X(ElectionNotNeeded, 84)                  \
    X(NoReassignmentInProgress, 85)           \
    X(GroupSubscribedToTopic, 86)             \
    X(InvalidRecord, 87)                      \
    X(UnstableOffsetCommit, 88)               \
    X(ThrottlingQuotaExceeded, 89)            \
    X(ProducerFenced, 90)                     \
    X(ResourceNotFound, 91)                   \
    X(DuplicateResource, 92)                  \
    X(UnacceptableCredential, 93)             \
    X(UnknownTopicId, 100)                    \
    X(TransactionalIdNotFound, 105)           \
    X(FencedMemberEpoch, 110)                 \
    X(UnreleasedInstanceId, 111)              \
    X(UnsupportedAssignor, 112)               \
    X(StaleMemberEpoch, 113)                  \
    X(MismatchedEndpointType, 114)            \
    X(UnsupportedEndpointType, 115)           \
    X(InvalidRecordState, 121)                \
    X(ShareSessionNotFound, 122)              \
    X(InvalidShareSessionEpoch, 123)          \
    X(InvalidRegularExpression, 128)          \
    X(ShareSessionLimitReached, 133)

enum class Code : std::int16_t {
#define MR_KAFKA_ENUMERATOR(name, number) k##name = (number),
    MR_KAFKA_CODES(MR_KAFKA_ENUMERATOR)
#undef MR_KAFKA_ENUMERATOR
};

// Returns Kafka's name, such as "NOT_COORDINATOR", or else the number.
std::string to_string(Code code);

// Returns the code for an error of check_batch().
Code code_of_batch_error(const Error& error);

}  // namespace millrace::kafka
