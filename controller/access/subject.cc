// SPDX-License-Identifier: Apache-2.0
#include "controller/access/subject.h"

#include <algorithm>
#include <array>
#include <cctype>

#include "common/auth/rules.h"
#include "common/cluster/change.h"
#include "common/load/heatmap.h"
#include "common/model/topic.h"
#include "controller/access/schema_calls.h"
#include "controller/users/changes.h"
#include "proto/records/bookmarks.pb.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/overview.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "proto/records/transaction_calls.pb.h"
#include "proto/records/workers.pb.h"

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
    subject.wants_no_owner = config.has_owner() && config.owner().empty();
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
    subject.routine = subject.of_reader = request.has_reader() || !request.range().empty();
    return subject;
}
Result<Subject> find_in(const records::BookmarksRequest& request) {
    pb::ScopeInfo scope;
    scope.set_scope(request.scope());
    return find_in(scope);
}

// The handlers check that the request's table is that of the group.
Result<Subject> workers_subject(const std::string& scope, const std::string& group,
                                const records::WorkersTable& table) {
    MR_TRY(Subject subject, named(scope, "reader group", group));
    if (table.name().empty()) return subject;
    MR_TRY(const Subject states, named(table.scope(), "table", table.name()));
    subject.table = StreamName{states.scope, states.name};
    return subject;
}
Result<Subject> find_in(const records::WorkerSync& request) {
    return workers_subject(request.scope(), request.group(), request.table());
}
Result<Subject> find_in(const records::WorkersRequest& request) {
    MR_TRY(Subject subject, workers_subject(request.scope(), request.group(), request.table()));
    pb::ReaderGroupConfiguration config;
    if (!config.ParseFromString(request.config()))
        return Error{ErrorCode::kInvalidArgument, "the group's configuration is malformed"};
    MR_TRY(subject.group, streams_of(config));
    return subject;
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

Result<Subject> read_users_change(const std::string& body) {
    records::UsersChange request;
    if (!request.ParseFromString(body)) return Error{ErrorCode::kInvalidArgument, "the request is not a UsersChange"};
    Subject subject;
    subject.change = request.discard() ? "resume and discard; " : request.resume() ? "resume; " : "";
    for (const records::UserChange& one : request.users()) {
        MR_TRY(const users::Edit edit, users::Edit::parse(one));
        subject.change += edit.describe() + "; ";
        subject.name = request.users_size() == 1 ? edit.user.name : "";
    }
    subject.change.resize(std::min<std::size_t>(subject.change.size(), 2000));
    if (subject.change.ends_with("; ")) subject.change.resize(subject.change.size() - 2);
    return subject;
}

Result<Subject> read_heatmap_request(const std::string& body) {
    const Result<cluster::HeatmapRequest> request = cluster::decode_heatmap_request(body);
    if (!request) return Error{ErrorCode::kInvalidArgument, request.error().detail()};
    if (request->forwarded) return Error{ErrorCode::kPermissionDenied, "only a node may forward a call"};
    return named(request->stream.scope, "stream", request->stream.stream);
}

using RequestReader = Result<Subject> (*)(const std::string& body);

// A call whose request has no find_in() does not compile, unless it concerns no object.
template <const auto& call>
consteval RequestReader reader_of() {
    using Request = typename std::remove_cvref_t<decltype(call)>::Request;
    if constexpr (std::is_same_v<Request, records::ClusterChange>)
        return read_change;
    else if constexpr (std::is_same_v<Request, records::UsersChange>)
        return read_users_change;
    else if constexpr (std::is_same_v<Request, records::HeatmapRequest>)
        return read_heatmap_request;
    else if constexpr (std::is_same_v<Request, records::SchemaRequest>)
        return read_schema_request;
    else if constexpr (call.is_own() && call.resource <= proto::Resource::kRoot)
        return read_nothing;
    else
        return read_message<Request>;
}

constexpr auto kRequestReaders = std::to_array<std::pair<std::string_view, RequestReader>>({
#define MR_PRAVEGA_CALL(constant, name, ...) {#name, reader_of<proto::constant>()},
#define MR_OWN_CALL(constant, name, ...) {#name, reader_of<proto::constant>()},
#include "proto/controller/calls.inc"
});

}  // namespace

Result<Subject> subject_of(const proto::ControllerMethod& row, const std::string& body) {
    if (row.name == "findSchemas") return read_find_request(body);
    return std::ranges::find(kRequestReaders, row.name, [](const auto& one) { return one.first; })->second(body);
}

std::string purpose_of(const proto::ControllerMethod& row, const Subject& subject) {
    if (row.rule == proto::Rule::kByOperation) {
        if (const auto group = stream::group_of({subject.scope, subject.name}))
            return "use reader group " + group->to_string();
        const bool reads = subject.operation == pb::StreamInfo::READ;
        return (reads                                        ? "read "
                : subject.operation == pb::StreamInfo::WRITE ? "write to "
                                                             : "open ") +
               subject.described();
    }
    if (row.name == "change") return "change the cluster";
    std::string words;
    for (char before = ' '; const char c : row.name) {
        if (std::isupper(c) != 0 && std::islower(before) != 0) words += ' ';
        words += static_cast<char>(std::tolower(before = c));
    }
    return subject.described().empty() ? words : words + " " + subject.described();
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
