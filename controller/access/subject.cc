// SPDX-License-Identifier: Apache-2.0
#include "controller/access/subject.h"

#include <algorithm>
#include <array>

#include "common/auth/rules.h"
#include "common/cluster/change.h"
#include "common/load/heatmap.h"
#include "common/model/topic.h"
#include "controller/access/schema_calls.h"
#include "proto/records/bookmarks.pb.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/overview.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "proto/records/transaction_calls.pb.h"

namespace millrace::controller::access {

namespace {

// More than fit into a group's record. The limit bounds the time that the rules take.
constexpr int kGroupCutsMax = 25'000;
// Leaves room for the suffix of a table's segments.
constexpr std::size_t kNameBytesMax = kMaxInternalNameBytes + 8;

// A name with '/', ':' or '*' could imitate another resource or widen a token. Unlike the controller's own names, these
// may have '_' anywhere, because the Rust client chooses the names of its tables and groups itself.
Result<void> check_safe(std::string_view what, std::string_view name) {
    const auto is_safe = [](char c) {
        return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-' ||
               c == '_';
    };
    if (!name.empty() && name.size() <= kNameBytesMax && std::ranges::all_of(name, is_safe)) return ok();
    return check_internal_name(what, name);  // it is stricter, and explains the fault
}

Result<Subject> named(const std::string& scope, std::string_view what, const std::string& name) {
    MR_TRY_VOID(check_safe("scope", scope));
    std::string checked = name;
    if (scope == auth::kRegistryScope) std::ranges::replace(checked, '#', '-');
    MR_TRY_VOID(check_safe(what, checked));
    Subject subject;
    subject.scope = scope;
    subject.name = name;
    return subject;
}

Result<Subject> find_in(const pb::ServerRequest&) { return Subject{}; }
Result<Subject> find_in(const pb::ScopesRequest&) { return Subject{}; }

Result<Subject> find_in(const pb::ScopeInfo& info) {
    MR_TRY_VOID(check_safe("scope", info.scope()));
    Subject subject;
    subject.scope = info.scope();
    return subject;
}
Result<Subject> find_in(const pb::StreamsInScopeRequest& request) { return find_in(request.scope()); }
Result<Subject> find_in(const pb::StreamsInScopeWithTagRequest& request) { return find_in(request.scope()); }
Result<Subject> find_in(const pb::KVTablesInScopeRequest& request) { return find_in(request.scope()); }

Result<Subject> find_in(const pb::StreamInfo& info) {
    MR_TRY(Subject subject, named(info.scope(), "stream", info.stream()));
    if (!pb::StreamInfo::AccessOperation_IsValid(info.accessoperation())) {
        return Error{ErrorCode::kInvalidArgument,
                     "accessOperation " + std::to_string(info.accessoperation()) + " is not known"};
    }
    subject.operation = info.accessoperation();
    return subject;
}

// Most requests name one stream. Their cuts hold only numbers of segments, which belong to that stream.
template <class Request>
    requires requires(const Request& request) { request.streaminfo(); }
Result<Subject> find_in(const Request& request) {
    return find_in(request.streaminfo());
}
Result<Subject> find_in(const pb::RemoveWriterRequest& request) { return find_in(request.stream()); }
Result<Subject> find_in(const pb::TimestampFromWriter& request) { return find_in(request.position()); }

Result<Subject> find_in(const pb::StreamConfig& config) {
    MR_TRY(Subject subject, find_in(config.streaminfo()));
    subject.one_fixed_segment = config.scalingpolicy().scaletype() == pb::ScalingPolicy::FIXED_NUM_SEGMENTS &&
                                config.scalingpolicy().minnumsegments() == 1 &&
                                config.retentionpolicy().retentiontype() == pb::RetentionPolicy::UNKNOWN;
    return subject;
}

Result<Subject> find_in(const pb::SubscriberStreamCut& request) {
    MR_TRY(Subject subject, find_in(request.streamcut()));
    const std::string& text = request.subscriber();
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos) {
        return Error{ErrorCode::kInvalidArgument, "the subscriber's name is not of the form SCOPE/GROUP"};
    }
    MR_TRY(const Subject group, named(text.substr(0, slash), "reader group", text.substr(slash + 1)));
    subject.subscriber = stream::ReaderGroupName{group.scope, group.name};
    return subject;
}

Result<Subject> find_in(const pb::KeyValueTableConfig& table) { return named(table.scope(), "table", table.kvtname()); }
Result<Subject> find_in(const pb::KeyValueTableInfo& table) { return named(table.scope(), "table", table.kvtname()); }

Result<Subject> find_in(const pb::ReaderGroupInfo& group) {
    return named(group.scope(), "reader group", group.readergroup());
}
Result<Subject> find_in(const pb::ReaderGroupConfiguration& config) {
    MR_TRY(Subject subject, named(config.scope(), "reader group", config.readergroupname()));
    MR_TRY(subject.group, streams_of(config));
    return subject;
}

// Millrace's own requests name their stream directly.
template <class Request>
    requires requires(const Request& request) { request.scope() + request.stream(); }
Result<Subject> find_in(const Request& request) {
    return named(request.scope(), "stream", request.stream());
}

Result<Subject> find_in(const records::BookmarkRequest& request) {
    MR_TRY(Subject subject, named(request.scope(), "bookmark", request.name()));
    if (request.positions_size() + request.transactions_size() > kGroupCutsMax)
        return Error{ErrorCode::kInvalidArgument, "the bookmark names too many streams"};
    for (const records::BookmarkPosition& position : request.positions()) {
        MR_TRY(const Subject one, find_in(position));
        subject.group.streams.push_back({one.scope, one.name});
    }
    for (const records::BookmarkTransaction& transaction : request.transactions()) {
        MR_TRY(const Subject one, find_in(transaction));
        subject.written.push_back({one.scope, one.name});
    }
    subject.routine = subject.of_reader = request.has_reader();
    return subject;
}
Result<Subject> find_in(const records::BookmarksRequest& request) {
    pb::ScopeInfo scope;
    scope.set_scope(request.scope());
    return find_in(scope);
}

Result<Subject> find_in(const records::TopicRequest& request) {
    MR_TRY_VOID(check_topic_name(request.topic()));
    MR_TRY(Subject subject, named(request.scope(), "stream", stream_of_topic(request.topic())));
    subject.topic = request.topic();
    return subject;
}
Result<Subject> find_in(const records::TopicsRequest& request) {
    pb::ScopeInfo scope;
    scope.set_scope(request.scope());
    return find_in(scope);
}

template <class Request>
Result<Subject> read_message(const std::string& body) {
    Request request;
    if (request.ParseFromString(body)) return find_in(request);
    return Error{ErrorCode::kInvalidArgument, "the request is not a " + Request::descriptor()->name()};
}

Result<Subject> read_nothing(const std::string&) { return Subject{}; }

Result<Subject> read_change(const std::string& body) {
    const Result<cluster::Change> change = cluster::decode_change(body);
    if (!change) return Error{ErrorCode::kInvalidArgument, change.error().detail()};
    Subject subject;
    subject.change = cluster::describe(*change);
    subject.routine = change->kind == cluster::Change::Kind::kRollCall;
    return subject;
}

Result<Subject> read_heatmap_request(const std::string& body) {
    const Result<cluster::HeatmapRequest> request = cluster::decode_heatmap_request(body);
    if (!request) return Error{ErrorCode::kInvalidArgument, request.error().detail()};
    if (request->forwarded) return Error{ErrorCode::kPermissionDenied, "only a node may forward a call"};
    return named(request->stream.scope, "stream", request->stream.stream);
}

struct RequestReader {
    std::string_view request;
    Result<Subject> (*read)(const std::string& body);
};

#define MR_MESSAGE(name) \
    RequestReader { #name, read_message<pb::name> }
constexpr std::array kRequestReaders{
    RequestReader{"", read_nothing},
    RequestReader{"BeginTransactionsRequest", read_message<records::BeginTransactionsRequest>},
    RequestReader{"BookmarkRequest", read_message<records::BookmarkRequest>},
    RequestReader{"BookmarksRequest", read_message<records::BookmarksRequest>},
    RequestReader{"Change", read_change},
    RequestReader{"CommitTransactionsRequest", read_message<records::CommitTransactionsRequest>},
    RequestReader{"CopyRequest", read_message<records::CopyRequest>},
    RequestReader{"HeatmapRequest", read_heatmap_request},
    RequestReader{"HistoryRequest", read_message<records::HistoryRequest>},
    RequestReader{"ListTransactionsRequest", read_message<records::ListTransactionsRequest>},
    RequestReader{"SchemaRequest", read_schema_request},
    RequestReader{"TopicRequest", read_message<records::TopicRequest>},
    RequestReader{"TopicsRequest", read_message<records::TopicsRequest>},
    MR_MESSAGE(CreateTxnRequest),
    MR_MESSAGE(GetEpochSegmentsRequest),
    MR_MESSAGE(GetSegmentsRequest),
    MR_MESSAGE(KVTablesInScopeRequest),
    MR_MESSAGE(KeyValueTableConfig),
    MR_MESSAGE(KeyValueTableInfo),
    MR_MESSAGE(ListCompletedTxnRequest),
    MR_MESSAGE(PingTxnRequest),
    MR_MESSAGE(ReaderGroupConfiguration),
    MR_MESSAGE(ReaderGroupInfo),
    MR_MESSAGE(RemoveWriterRequest),
    MR_MESSAGE(ScaleRequest),
    MR_MESSAGE(ScaleStatusRequest),
    MR_MESSAGE(ScopeInfo),
    MR_MESSAGE(ScopesRequest),
    MR_MESSAGE(SegmentId),
    MR_MESSAGE(ServerRequest),
    MR_MESSAGE(StreamConfig),
    MR_MESSAGE(StreamCut),
    MR_MESSAGE(StreamCutRange),
    MR_MESSAGE(StreamInfo),
    MR_MESSAGE(StreamsInScopeRequest),
    MR_MESSAGE(StreamsInScopeWithTagRequest),
    MR_MESSAGE(SubscriberStreamCut),
    MR_MESSAGE(TimestampFromWriter),
    MR_MESSAGE(TxnRequest),
};
#undef MR_MESSAGE

constexpr std::size_t reader_of(const proto::ControllerMethod& row) {
    std::size_t index = 0;
    while (index < kRequestReaders.size() && kRequestReaders[index].request != row.request) ++index;
    return index;
}
constexpr bool has_reader(const proto::ControllerMethod& row) { return reader_of(row) < kRequestReaders.size(); }
static_assert(std::ranges::all_of(proto::kControllerMethods, has_reader) &&
                  std::ranges::all_of(proto::kOwnMethods, has_reader),
              "every request needs an entry in kRequestReaders");

}  // namespace

Result<Subject> subject_of(const proto::ControllerMethod& row, const std::string& body) {
    if (row.name == "findSchemas") return read_find_request(body);
    return kRequestReaders.at(reader_of(row)).read(body);
}

Result<GroupStreams> streams_of(const pb::ReaderGroupConfiguration& config) {
    if (config.startingstreamcuts_size() + config.endingstreamcuts_size() > kGroupCutsMax) {
        return Error{ErrorCode::kInvalidArgument,
                     "the reader group has more than " + std::to_string(kGroupCutsMax) + " stream cuts"};
    }
    GroupStreams group;
    group.subscribes = config.retentiontype() != pb::ReaderGroupConfiguration::NONE;
    for (const auto* cuts : {&config.startingstreamcuts(), &config.endingstreamcuts()}) {
        for (const pb::StreamCut& cut : *cuts) {
            MR_TRY(const Subject one, find_in(cut));
            group.streams.push_back({one.scope, one.name});
        }
    }
    return group;
}

}  // namespace millrace::controller::access
