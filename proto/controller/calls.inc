// SPDX-License-Identifier: Apache-2.0
//
// Every call of the controller's port (docs/protocol/controller.md). methods.h explains the columns:
//   constant, name, request, reply, Permission, Resource, Rule, Identity, Log, and for Pravega's calls the Token.
// A file defines one or both macros, and then includes this table.
#ifndef MR_PRAVEGA_CALL
#define MR_PRAVEGA_CALL(...)
#endif
#ifndef MR_OWN_CALL
#define MR_OWN_CALL(...)
#endif

// The service ControllerService of controller.proto.
MR_PRAVEGA_CALL(kGetControllerServerListMethod, getControllerServerList, ServerRequest, ServerResponse, kNone, kNone,
                kAlways, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kCreateStreamMethod, createStream, StreamConfig, CreateStreamStatus, kReadUpdate, kScope,
                kCreatesStream, kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kUpdateStreamMethod, updateStream, StreamConfig, UpdateStreamStatus, kReadUpdate, kStream, kAlways,
                kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kTruncateStreamMethod, truncateStream, StreamCut, UpdateStreamStatus, kReadUpdate, kStream, kAlways,
                kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kSealStreamMethod, sealStream, StreamInfo, UpdateStreamStatus, kReadUpdate, kStream, kAlways, kTicket,
                kYes, kNone)
MR_PRAVEGA_CALL(kDeleteStreamMethod, deleteStream, StreamInfo, DeleteStreamStatus, kReadUpdate, kStream, kAlways,
                kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kGetCurrentSegmentsMethod, getCurrentSegments, StreamInfo, SegmentRanges, kDescribe, kStream,
                kByOperation, kReads, kNo, kByOperation)
MR_PRAVEGA_CALL(kGetEpochSegmentsMethod, getEpochSegments, GetEpochSegmentsRequest, SegmentRanges, kDescribe, kStream,
                kByOperation, kReads, kNo, kByOperation)
MR_PRAVEGA_CALL(kGetSegmentsMethod, getSegments, GetSegmentsRequest, SegmentsAtTime, kRead, kStream, kByOperation,
                kReads, kNo, kByOperation)
MR_PRAVEGA_CALL(kGetSegmentsImmediatlyFollowingMethod, getSegmentsImmediatlyFollowing, SegmentId, SuccessorResponse,
                kDescribe, kStream, kAlways, kReads, kNo, kEmpty)
MR_PRAVEGA_CALL(kGetSegmentsImmediatelyFollowingMethod, getSegmentsImmediatelyFollowing, SegmentId, SuccessorResponse,
                kDescribe, kStream, kAlways, kReads, kNo, kEmpty)
MR_PRAVEGA_CALL(kGetSegmentsBetweenMethod, getSegmentsBetween, StreamCutRange, StreamCutRangeResponse, kRead, kStream,
                kAlways, kReads, kNo, kRead)
MR_PRAVEGA_CALL(kScaleMethod, scale, ScaleRequest, ScaleResponse, kReadUpdate, kStream, kAlways, kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kCheckScaleMethod, checkScale, ScaleStatusRequest, ScaleStatusResponse, kRead, kStream, kAlways, kReads,
                kNo, kNone)
MR_PRAVEGA_CALL(kGetUriMethod, getURI, SegmentId, NodeUri, kDescribe, kStream, kAlways, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kIsSegmentValidMethod, isSegmentValid, SegmentId, SegmentValidityResponse, kDescribe, kStream, kAlways,
                kReads, kNo, kNone)
MR_PRAVEGA_CALL(kIsStreamCutValidMethod, isStreamCutValid, StreamCut, StreamCutValidityResponse, kRead, kStream,
                kAlways, kReads, kNo, kNone)
// Identity: the new id: nobody uses a second transaction, and its lease ends it.
MR_PRAVEGA_CALL(kCreateTransactionMethod, createTransaction, CreateTxnRequest, CreateTxnResponse, kAppend, kStream,
                kAlways, kOwn, kNo, kReadUpdate)
// Identity: the transaction's id.
MR_PRAVEGA_CALL(kCommitTransactionMethod, commitTransaction, TxnRequest, TxnStatus, kAppend, kStream, kAlways, kOwn,
                kNo, kNone)
// Identity: the transaction's id.
MR_PRAVEGA_CALL(kAbortTransactionMethod, abortTransaction, TxnRequest, TxnStatus, kAppend, kStream, kAlways, kOwn, kNo,
                kNone)
// Identity: the transaction's id.
MR_PRAVEGA_CALL(kPingTransactionMethod, pingTransaction, PingTxnRequest, PingTxnStatus, kAppend, kStream, kAlways, kOwn,
                kNo, kNone)
MR_PRAVEGA_CALL(kCheckTransactionStateMethod, checkTransactionState, TxnRequest, TxnState, kDescribe, kStream, kAlways,
                kReads, kNo, kNone)
MR_PRAVEGA_CALL(kListCompletedTransactionsMethod, listCompletedTransactions, ListCompletedTxnRequest,
                ListCompletedTxnResponse, kRead, kStream, kAlways, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kCreateScopeMethod, createScope, ScopeInfo, CreateScopeStatus, kReadUpdate, kRoot, kAlways, kTicket,
                kYes, kNone)
MR_PRAVEGA_CALL(kListScopesMethod, listScopes, ScopesRequest, ScopesResponse, kNone, kLogin, kListsReadable, kReads,
                kNo, kNone)
MR_PRAVEGA_CALL(kCheckScopeExistsMethod, checkScopeExists, ScopeInfo, ExistsResponse, kRead, kScope, kAlways, kReads,
                kNo, kNone)
MR_PRAVEGA_CALL(kCheckStreamExistsMethod, checkStreamExists, StreamInfo, ExistsResponse, kDescribe, kStream, kAlways,
                kReads, kNo, kNone)
MR_PRAVEGA_CALL(kListStreamsInScopeMethod, listStreamsInScope, StreamsInScopeRequest, StreamsInScopeResponse, kRead,
                kScope, kListsReadable, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kDeleteScopeMethod, deleteScope, ScopeInfo, DeleteScopeStatus, kReadUpdate, kRoot, kAlways, kTicket,
                kYes, kNone)
MR_PRAVEGA_CALL(kDeleteScopeRecursiveMethod, deleteScopeRecursive, ScopeInfo, DeleteScopeStatus, kReadUpdate, kRoot,
                kWholeScope, kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kGetDelegationTokenMethod, getDelegationToken, StreamInfo, DelegationToken, kDescribe, kStream,
                kByOperation, kReads, kNo, kByOperation)
MR_PRAVEGA_CALL(kRemoveWriterMethod, removeWriter, RemoveWriterRequest, RemoveWriterResponse, kAppend, kStream, kAlways,
                kTicket, kNo, kNone)
// Identity: the ids of the stream's segments; a time never goes back; a ticket to add a writer.
MR_PRAVEGA_CALL(kNoteTimestampFromWriterMethod, noteTimestampFromWriter, TimestampFromWriter, TimestampResponse,
                kAppend, kStream, kAlways, kOwn, kNo, kNone)
MR_PRAVEGA_CALL(kCreateKeyValueTableMethod, createKeyValueTable, KeyValueTableConfig, CreateKeyValueTableStatus,
                kReadUpdate, kScope, kAlways, kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kGetCurrentSegmentsKeyValueTableMethod, getCurrentSegmentsKeyValueTable, KeyValueTableInfo,
                SegmentRanges, kRead, kKeyValueTable, kByOperation, kReads, kNo, kByOperation)
MR_PRAVEGA_CALL(kListKeyValueTablesInScopeMethod, listKeyValueTablesInScope, KVTablesInScopeRequest,
                KVTablesInScopeResponse, kRead, kScope, kListsReadable, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kGetKeyValueTableConfigurationMethod, getKeyValueTableConfiguration, KeyValueTableInfo,
                KeyValueTableConfigResponse, kRead, kKeyValueTable, kAlways, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kDeleteKeyValueTableMethod, deleteKeyValueTable, KeyValueTableInfo, DeleteKVTableStatus, kReadUpdate,
                kKeyValueTable, kAlways, kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kListSubscribersMethod, listSubscribers, StreamInfo, SubscribersResponse, kReadUpdate, kStream, kAlways,
                kReads, kNo, kNone)
// Identity: the group's id and generation; a cut never goes back.
MR_PRAVEGA_CALL(kUpdateSubscriberStreamCutMethod, updateSubscriberStreamCut, SubscriberStreamCut,
                UpdateSubscriberStatus, kReadUpdate, kStream, kAsSubscriber, kOwn, kNo, kNone)
MR_PRAVEGA_CALL(kCreateReaderGroupMethod, createReaderGroup, ReaderGroupConfiguration, CreateReaderGroupResponse, kRead,
                kReaderGroup, kCreatesGroup, kTicket, kYes, kNone)
MR_PRAVEGA_CALL(kGetReaderGroupConfigMethod, getReaderGroupConfig, ReaderGroupInfo, ReaderGroupConfigResponse, kRead,
                kReaderGroup, kAlways, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kDeleteReaderGroupMethod, deleteReaderGroup, ReaderGroupInfo, DeleteReaderGroupStatus, kRead,
                kReaderGroup, kChangesGroup, kTicket, kYes, kNone)
// Identity: the group's id and generation.
MR_PRAVEGA_CALL(kUpdateReaderGroupMethod, updateReaderGroup, ReaderGroupConfiguration, UpdateReaderGroupResponse, kRead,
                kReaderGroup, kChangesGroup, kOwn, kYes, kNone)
MR_PRAVEGA_CALL(kGetStreamConfigurationMethod, getStreamConfiguration, StreamInfo, StreamConfig, kDescribe, kStream,
                kAlways, kReads, kNo, kNone)
MR_PRAVEGA_CALL(kListStreamsInScopeForTagMethod, listStreamsInScopeForTag, StreamsInScopeWithTagRequest,
                StreamsInScopeResponse, kRead, kScope, kListsReadable, kReads, kNo, kNone)

// The service Cluster of cluster.proto.
MR_OWN_CALL(kStatusMethod, getStatus, NoFields, ClusterStatus, kRead, kRoot, kAlways, kReads, kNo)
MR_OWN_CALL(kChangeMethod, change, ClusterChange, ClusterStatus, kReadUpdate, kRoot, kAlways, kTicket, kYes)
MR_OWN_CALL(kHeatmapMethod, getHeatmap, HeatmapRequest, Heatmap, kRead, kStream, kAlways, kReads, kNo)
MR_OWN_CALL(kHistoryMethod, getHistory, HistoryRequest, History, kRead, kStream, kAlways, kReads, kNo)
MR_OWN_CALL(kReadSchemasMethod, readSchemas, SchemaRequest, SchemaReply, kDescribe, kStream, kBySubject, kReads, kNo)
MR_OWN_CALL(kChangeSchemasMethod, changeSchemas, SchemaRequest, SchemaReply, kReadUpdate, kStream, kBySubject, kTicket,
            kYes)
MR_OWN_CALL(kFindSchemasMethod, findSchemas, SchemaRequest, SchemaReply, kNone, kLogin, kListsReadable, kReads, kNo)
MR_OWN_CALL(kRatesMethod, getRates, RatesRequest, Rates, kNone, kLogin, kListsReadable, kReads, kNo)
MR_OWN_CALL(kReportLoadMethod, reportLoad, LoadReport, LoadReply, kNone, kNode, kAlways, kReads, kNo)
MR_OWN_CALL(kShareUsageMethod, shareUsage, OwnFormat, OwnFormat, kNone, kNode, kAlways, kReads, kNo)
MR_OWN_CALL(kResumeRetentionMethod, resumeRetention, ChangeFields, NoFields, kReadUpdate, kRoot, kAlways, kTicket, kYes)
// Identity: the hold, which only a recovery of the stopped server begins.
MR_OWN_CALL(kResumeBookmarksMethod, resumeBookmarks, ChangeFields, NoFields, kReadUpdate, kRoot, kAlways, kOwn, kYes)
MR_OWN_CALL(kTakeMomentMethod, takeMoment, MomentRequest, MomentReply, kReadUpdate, kRoot, kAlways, kReads, kNo)
MR_OWN_CALL(kRecordWritesMethod, recordWrites, RecordRequest, RecordedWrites, kNone, kNode, kAlways, kReads, kNo)
MR_OWN_CALL(kAgeClockMethod, getAgeClock, SafeTime, AgeClockRecord, kNone, kNode, kAlways, kReads, kNo)
MR_OWN_CALL(kDescribePartitionsMethod, describePartitions, PartitionsRequest, PartitionsReply, kNone, kNode, kAlways,
            kReads, kNo)
MR_OWN_CALL(kSafeTimeMethod, getSafeTime, SafeTime, SafeTime, kNone, kLogin, kAlways, kReads, kNo)
// Identity: the new ticket: nobody uses a second one.
MR_OWN_CALL(kTicketMethod, getTicket, NoFields, ChangeFields, kNone, kLogin, kAlways, kOwn, kNo)
MR_OWN_CALL(kChangesMethod, getChanges, MetadataChanges, MetadataChanges, kNone, kNode, kAlways, kReads, kNo)
MR_OWN_CALL(kRefreshTransactionsMethod, refreshTransactions, OwnFormat, NoFields, kNone, kNode, kAlways, kReads, kNo)
// Identity: the transaction's id.
MR_OWN_CALL(kAllowSegmentsMethod, allowSegments, AllowSegmentsRequest, Verdicts, kNone, kNode, kAlways, kOwn, kNo)
MR_OWN_CALL(kOpenBookmarkMethod, openBookmark, BookmarkRequest, BookmarkReply, kRead, kReaderGroup, kCreatesGroup,
            kTicket, kYes)
// Identity: the bookmark's version.
MR_OWN_CALL(kCommitBookmarkMethod, commitBookmark, BookmarkRequest, BookmarkReply, kRead, kReaderGroup, kCreatesGroup,
            kOwn, kNo)
MR_OWN_CALL(kDescribeBookmarkMethod, describeBookmark, BookmarkRequest, Bookmark, kRead, kReaderGroup, kAlways, kReads,
            kNo)
MR_OWN_CALL(kDeleteBookmarkMethod, deleteBookmark, BookmarkRequest, BookmarkReply, kRead, kReaderGroup, kCreatesGroup,
            kTicket, kYes)
// Identity: the group's id and generation, and the numbers of its readers.
MR_OWN_CALL(kRecoverBookmarksMethod, recoverBookmarks, BookmarkRequest, BookmarkReply, kRead, kReaderGroup,
            kCreatesGroup, kOwn, kNo)
MR_OWN_CALL(kListBookmarksMethod, listBookmarks, BookmarksRequest, Bookmarks, kRead, kScope, kListsReadable, kReads,
            kNo)
// Identity: the nonce of the workers' record, and the worker's id and sequence number.
MR_OWN_CALL(kSyncWorkerMethod, syncWorker, WorkerSync, WorkerOrders, kRead, kReaderGroup, kCreatesGroup, kOwn, kNo)
MR_OWN_CALL(kDescribeWorkersMethod, describeWorkers, WorkersRequest, WorkersReply, kRead, kReaderGroup, kAlways, kReads,
            kNo)
// Identity: the group's id and generation.
MR_OWN_CALL(kStartWorkersMethod, startWorkers, WorkersRequest, WorkersReply, kRead, kReaderGroup, kCreatesGroup, kOwn,
            kNo)
// Identity: the group's id and generation.
MR_OWN_CALL(kChangeWorkersMethod, changeWorkers, WorkersRequest, WorkersReply, kRead, kReaderGroup, kCreatesGroup, kOwn,
            kNo)
// Identity: the group's id and generation.
MR_OWN_CALL(kResetWorkersMethod, resetWorkers, WorkersRequest, WorkersReply, kRead, kReaderGroup, kChangesGroup, kOwn,
            kYes)
// Identity: the transaction's id.
MR_OWN_CALL(kBindTransactionsMethod, bindTransactions, BindTransactionsRequest, Verdicts, kNone, kNode, kAlways, kOwn,
            kNo)
// Identity: the new ids: nobody uses a second batch, and its lease ends it.
MR_OWN_CALL(kBeginTransactionsMethod, beginTransactions, BeginTransactionsRequest, BeginTransactionsReply, kAppend,
            kStream, kAlways, kOwn, kNo)
// Identity: the transaction's id.
MR_OWN_CALL(kCommitTransactionsMethod, commitTransactions, CommitTransactionsRequest, Verdicts, kAppend, kStream,
            kAlways, kOwn, kNo)
MR_OWN_CALL(kListTransactionsMethod, listTransactions, ListTransactionsRequest, ListTransactionsReply, kAppend, kStream,
            kAlways, kReads, kNo)
MR_OWN_CALL(kListUsersMethod, listUsers, UsersRequest, UserList, kReadUpdate, kRoot, kAlways, kReads, kNo)
MR_OWN_CALL(kChangeUsersMethod, changeUsers, UsersChange, NoFields, kReadUpdate, kRoot, kAlways, kTicket, kYes)
MR_OWN_CALL(kCreateCopyMethod, createCopy, CopyRequest, Copy, kReadUpdate, kScope, kAlways, kTicket, kYes)
MR_OWN_CALL(kDescribeCopyMethod, describeCopy, CopyRequest, Copy, kRead, kStream, kAlways, kReads, kNo)
MR_OWN_CALL(kChangeCopyMethod, changeCopy, CopyRequest, Copy, kReadUpdate, kStream, kAlways, kTicket, kYes)
MR_OWN_CALL(kCreateTopicMethod, createTopic, TopicRequest, Topic, kReadUpdate, kScope, kAlways, kTicket, kYes)
MR_OWN_CALL(kDescribeTopicMethod, describeTopic, TopicRequest, Topic, kRead, kStream, kAlways, kReads, kNo)
MR_OWN_CALL(kChangeTopicMethod, changeTopic, TopicRequest, Topic, kReadUpdate, kStream, kAlways, kTicket, kYes)
MR_OWN_CALL(kPartitionTopicMethod, partitionTopic, TopicRequest, Topic, kReadUpdate, kStream, kAlways, kTicket, kYes)
MR_OWN_CALL(kListPreludeMethod, listPrelude, TopicRequest, PreludeSegments, kRead, kStream, kAlways, kReads, kNo)
MR_OWN_CALL(kTruncateTopicMethod, truncateTopic, TopicRequest, Topic, kReadUpdate, kStream, kAlways, kTicket, kYes)
MR_OWN_CALL(kDeleteTopicMethod, deleteTopic, TopicRequest, Topic, kReadUpdate, kStream, kAlways, kTicket, kYes)
MR_OWN_CALL(kListTopicsMethod, listTopics, TopicsRequest, Topics, kRead, kScope, kListsReadable, kReads, kNo)
MR_OWN_CALL(kTopicsVersionMethod, getTopicsVersion, TopicsVersion, TopicsVersion, kNone, kNode, kAlways, kReads, kNo)
// Identity: the new ids: nobody uses a second block.
MR_OWN_CALL(kProducerIdsMethod, takeProducerIds, NoFields, ProducerIds, kNone, kNode, kAlways, kOwn, kNo)
MR_OWN_CALL(kKafkaGroupsMethod, kafkaGroups, KafkaGroupsRequest, KafkaGroups, kNone, kByHandler, kAlways, kByAction,
            kYes)
// Identity: a take's holder, and a lock's receipt.
MR_OWN_CALL(kKafkaQueuesMethod, kafkaQueues, QueueRequest, QueueReply, kNone, kByHandler, kAlways, kOwn, kNo)

#undef MR_PRAVEGA_CALL
#undef MR_OWN_CALL
