// SPDX-License-Identifier: Apache-2.0
#include "controller/service/handlers.h"

#include <google/protobuf/stubs/logging.h>

#include "controller/service/table_service.h"
#include "proto/controller/typed_calls.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/overview.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::service {

std::map<std::string, rpc::Handler> handlers(Service& service) {
    // Parsing rejects invalid UTF-8 like any malformed message. Protobuf would also log each case to stderr, which
    // would let any client fill the disk.
    google::protobuf::SetLogHandler(nullptr);
    std::map<std::string, rpc::Handler> all;
    const auto add = [&](const auto& call, auto method) { proto::serve(all, call, service, method); };
    add(proto::kGetControllerServerListMethod, &Service::get_controller_server_list);
    add(proto::kGetDelegationTokenMethod, &Service::get_delegation_token);
    add(proto::kCreateScopeMethod, &Service::create_scope);
    add(proto::kDeleteScopeMethod, &Service::delete_scope);
    add(proto::kCheckScopeExistsMethod, &Service::check_scope_exists);
    add(proto::kListScopesMethod, &Service::list_scopes);
    add(proto::kListStreamsInScopeMethod, &Service::list_streams_in_scope);
    add(proto::kListStreamsInScopeForTagMethod, &Service::list_streams_in_scope_for_tag);
    add(proto::kCreateStreamMethod, &Service::create_stream);
    add(proto::kUpdateStreamMethod, &Service::update_stream);
    add(proto::kTruncateStreamMethod, &Service::truncate_stream);
    add(proto::kSealStreamMethod, &Service::seal_stream);
    add(proto::kDeleteStreamMethod, &Service::delete_stream);
    add(proto::kCheckStreamExistsMethod, &Service::check_stream_exists);
    add(proto::kCreateReaderGroupMethod, &Service::create_reader_group);
    add(proto::kGetReaderGroupConfigMethod, &Service::get_reader_group_config);
    add(proto::kUpdateReaderGroupMethod, &Service::update_reader_group);
    add(proto::kDeleteReaderGroupMethod, &Service::delete_reader_group);
    add(proto::kListSubscribersMethod, &Service::list_subscribers);
    add(proto::kUpdateSubscriberStreamCutMethod, &Service::update_subscriber_stream_cut);
    add(proto::kNoteTimestampFromWriterMethod, &Service::note_timestamp);
    add(proto::kRemoveWriterMethod, &Service::remove_writer);
    add(proto::kGetStreamConfigurationMethod, &Service::get_stream_configuration);
    add(proto::kGetCurrentSegmentsMethod, &Service::get_current_segments);
    add(proto::kGetEpochSegmentsMethod, &Service::get_epoch_segments);
    add(proto::kGetSegmentsMethod, &Service::get_segments);
    add(proto::kGetSegmentsImmediatlyFollowingMethod, &Service::get_successors);
    add(proto::kGetSegmentsImmediatelyFollowingMethod, &Service::get_successors);
    add(proto::kGetSegmentsBetweenMethod, &Service::get_segments_between);
    add(proto::kGetUriMethod, &Service::get_uri);
    add(proto::kIsSegmentValidMethod, &Service::is_segment_valid);
    add(proto::kIsStreamCutValidMethod, &Service::is_stream_cut_valid);
    add(proto::kScaleMethod, &Service::scale);
    add(proto::kCheckScaleMethod, &Service::check_scale);
    add(proto::kCreateCopyMethod, &Service::create_copy);
    add(proto::kDescribeCopyMethod, &Service::describe_copy);
    add(proto::kChangeCopyMethod, &Service::change_copy);
    add(proto::kCreateTopicMethod, &Service::create_topic);
    add(proto::kDescribeTopicMethod, &Service::describe_topic);
    add(proto::kChangeTopicMethod, &Service::change_topic);
    add(proto::kPartitionTopicMethod, &Service::partition_topic);
    add(proto::kListPreludeMethod, &Service::list_prelude);
    add(proto::kTruncateTopicMethod, &Service::truncate_topic);
    add(proto::kDeleteTopicMethod, &Service::delete_topic);
    add(proto::kListTopicsMethod, &Service::list_topics);
    add(proto::kTopicsVersionMethod, &Service::topics_version);
    add(proto::kProducerIdsMethod, &Service::take_producer_ids);
    return all;
}

std::map<std::string, rpc::Handler> handlers(tables::TableService& service) {
    using tables::TableService;
    std::map<std::string, rpc::Handler> all;
    const auto add = [&](const auto& call, auto method) { proto::serve(all, call, service, method); };
    add(proto::kCreateKeyValueTableMethod, &TableService::create);
    add(proto::kGetCurrentSegmentsKeyValueTableMethod, &TableService::current_segments);
    add(proto::kListKeyValueTablesInScopeMethod, &TableService::list);
    add(proto::kGetKeyValueTableConfigurationMethod, &TableService::configuration);
    add(proto::kDeleteKeyValueTableMethod, &TableService::remove);
    add(proto::kDeleteScopeRecursiveMethod, &TableService::delete_scope_recursive);
    return all;
}

rpc::Handler otherwise() {
    return [](rpc::Request request) -> Task<Result<std::string>> {
        co_return Error{ErrorCode::kUnsupported,
                        "there is no call " + request.method + " in the controller's protocol"};
    };
}

}  // namespace millrace::controller::service
