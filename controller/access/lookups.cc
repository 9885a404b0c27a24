// SPDX-License-Identifier: Apache-2.0
#include "controller/access/lookups.h"

#include <algorithm>

#include "common/load/rates.h"
#include "common/model/topic.h"
#include "controller/access/schema_calls.h"
#include "controller/store/bookmark_store.h"
#include "controller/store/buckets.h"
#include "proto/controller/bookmark_calls.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::access {

namespace {

using google::protobuf::Message;

Task<Result<void>> look_up(const Handlers& handlers, std::string path, const Message& request, Message& reply) {
    const auto handler = handlers.find(path);
    if (handler == handlers.end()) co_return Error{ErrorCode::kInternal, "this server does not serve " + path};
    rpc::Request call;
    call.method = path;
    call.body = request.SerializeAsString();
    MR_CO_TRY(const std::string bytes, co_await handler->second(std::move(call)));
    if (!reply.ParseFromString(bytes)) co_return Error{ErrorCode::kInternal, "the reply of " + path + " is malformed"};
    co_return ok();
}

auto& entries_of(pb::ScopesResponse& page) { return *page.mutable_scopes(); }
auto& entries_of(pb::StreamsInScopeResponse& page) { return *page.mutable_streams(); }
auto& entries_of(pb::KVTablesInScopeResponse& page) { return *page.mutable_kvtables(); }

Object object_of(const std::string& scope) { return Object::of_scope(scope); }
Object object_of(const pb::StreamInfo& info) { return Object::of_stream({info.scope(), info.stream()}); }
Object object_of(const pb::KeyValueTableInfo& info) { return Object::of_table(info.scope(), info.kvtname()); }

store::BucketedPath path_of(const std::string& scope) { return store::scope_path(scope); }
store::BucketedPath path_of(const pb::StreamInfo& info) { return store::stream_path({info.scope(), info.stream()}); }
store::BucketedPath path_of(const pb::KeyValueTableInfo& info) {
    return store::table_path({info.scope(), info.kvtname()});
}

// Returns the next page that has a wanted entry, without its other entries. Clients take an empty page for the end of
// the list, so only the end may be empty. The handler's continuation token holds the page's last name, which may be
// unwanted, so this function replaces it.
template <class Request, class Reply>
Task<Result<Reply>> next_page(const Handlers& handlers, Caller& caller, std::string path, Request request,
                              const std::function<bool(const Object&)>& wanted) {
    const std::string first_token = request.continuationtoken().token();
    while (true) {
        Reply page;
        MR_CO_TRY_VOID(co_await look_up(handlers, path, request, page));
        auto& entries = entries_of(page);
        if (entries.empty()) {
            page.mutable_continuationtoken()->set_token(first_token);
            co_return page;
        }
        std::vector<Object> objects;
        for (const auto& entry : entries) objects.push_back(object_of(entry));
        MR_CO_TRY_VOID(co_await learn_spellings(handlers, caller, std::move(objects)));
        const auto unwanted = [&wanted](const auto& entry) { return !wanted(object_of(entry)); };
        entries.erase(std::remove_if(entries.begin(), entries.end(), unwanted), entries.end());
        if (!entries.empty()) {
            page.mutable_continuationtoken()->set_token(store::token_after(path_of(*entries.rbegin())));
            co_return page;
        }
        *request.mutable_continuationtoken() = page.continuationtoken();
    }
}

template <class Request, class Reply>
Task<Result<std::string>> readable_page(const Handlers& handlers, Caller& caller, std::string path, std::string body) {
    Request request;
    if (!request.ParseFromString(body)) co_return Error{ErrorCode::kInvalidArgument, "the request is malformed"};
    const std::function<bool(const Object&)> readable = [&caller](const Object& object) {
        return caller.permission_on(object) >= Permission::kRead;
    };
    MR_CO_TRY(const Reply page,
              co_await next_page<Request, Reply>(handlers, caller, path, std::move(request), readable));
    co_return page.SerializeAsString();
}

// The caller may not be allowed to know the object's name.
Error lacks_whole_scope(const Caller& caller, const std::string& scope) {
    return {ErrorCode::kPermissionDenied, "user '" + std::string{caller.identity().name()} +
                                              "' needs READ_UPDATE on everything in the scope " + scope};
}

template <class Request, class Reply>
Task<Result<void>> check_all(const Handlers& handlers, Caller& caller, std::string path, std::string scope) {
    Request request;
    request.mutable_scope()->set_scope(scope);
    const std::function<bool(const Object&)> is_protected = [&caller](const Object& object) {
        return caller.permission_on(object) < Permission::kReadUpdate;
    };
    MR_CO_TRY(Reply page, co_await next_page<Request, Reply>(handlers, caller, path, request, is_protected));
    if (page.status() == Reply::FAILURE) co_return Error{ErrorCode::kUnavailable, "cannot list the scope " + scope};
    if (entries_of(page).empty()) co_return ok();
    co_return lacks_whole_scope(caller, scope);
}

Task<Result<std::string>> readable_rates(const Handlers& handlers, Caller& caller, std::string body) {
    rpc::Request call;
    call.method = proto::kRatesMethod.path();
    call.body = std::move(body);
    const rpc::Handler& handler = handlers.at(call.method);
    MR_CO_TRY(const std::string reply, co_await handler(std::move(call)));
    MR_CO_TRY(cluster::Rates rates, cluster::decode_rates(reply));
    std::vector<Object> objects;
    for (const cluster::Rates::Stream& one : rates.streams) objects.push_back(Object::of_stream(one.stream));
    MR_CO_TRY_VOID(co_await learn_spellings(handlers, caller, std::move(objects)));
    std::erase_if(rates.streams, [&caller](const cluster::Rates::Stream& one) {
        return caller.permission_on(Object::of_stream(one.stream)) < Permission::kRead;
    });
    co_return encode(rates);
}

// Like next_page(), it returns no token that names a stream which the caller may not read.
Task<Result<std::string>> readable_topics(const Handlers& handlers, Caller& caller, std::string path,
                                          std::string body) {
    records::TopicsRequest request;
    if (!request.ParseFromString(body)) co_return Error{ErrorCode::kInvalidArgument, "the request is malformed"};
    records::Topics readable;
    do {
        records::Topics page;
        MR_CO_TRY_VOID(co_await look_up(handlers, path, request, page));
        request.set_token(page.token());
        for (records::Topic& topic : *page.mutable_topics()) {
            const StreamName stream{request.scope(), stream_of_topic(topic.name())};
            if (caller.permission_on(Object::of_topic(request.scope(), topic.name())) < Permission::kRead) continue;
            *readable.add_topics() = std::move(topic);
            if (!page.token().empty()) readable.set_token(store::token_after(store::stream_path(stream)));
        }
    } while (readable.topics().empty() && !request.token().empty());
    co_return readable.SerializeAsString();
}

GroupStreams streams_in(const records::Bookmark& bookmark) {
    GroupStreams read;
    for (const auto& position : bookmark.positions()) read.streams.push_back({position.scope(), position.stream()});
    return read;
}

// Like next_page(), it returns no token that names an unwanted bookmark.
Task<Result<records::Bookmarks>> next_bookmarks(const Handlers& handlers, Caller& caller,
                                                records::BookmarksRequest request,
                                                std::function<bool(const records::Bookmark&)> wanted) {
    records::Bookmarks found;
    do {
        records::Bookmarks page;
        MR_CO_TRY_VOID(co_await look_up(handlers, std::string{proto::kListBookmarksMethod}, request, page));
        request.set_token(page.token());
        for (const records::Bookmark& one : page.bookmarks()) {
            MR_CO_TRY_VOID(co_await learn_spellings(handlers, caller, Object::of_streams(streams_in(one).streams)));
            if (!wanted(one)) continue;
            *found.add_bookmarks() = one;
            if (page.token().empty()) continue;
            found.set_token(one.has_reader() ? store::BookmarkKey::of_reader("", one.name(), one.reader()).name
                                             : one.name());
        }
    } while (found.bookmarks().empty() && !request.token().empty());
    co_return found;
}

Task<Result<std::string>> readable_bookmarks(const Handlers& handlers, Caller& caller,
                                             const proto::ControllerMethod& row, std::string body) {
    records::BookmarksRequest request;
    if (!request.ParseFromString(body)) co_return Error{ErrorCode::kInvalidArgument, "the request is malformed"};
    const auto is_readable = [&](const records::Bookmark& one) {
        const stream::ReaderGroupName name{request.scope(), one.name()};
        const Permission permission = caller.permission_on(Object::of_group(name));
        return permission == Permission::kReadUpdate ||
               (permission == Permission::kRead && caller.check_stored(row, name, streams_in(one)).ok());
    };
    MR_CO_TRY(const records::Bookmarks page, co_await next_bookmarks(handlers, caller, request, is_readable));
    co_return page.SerializeAsString();
}

Task<Result<void>> check_all_bookmarks(const Handlers& handlers, Caller& caller, std::string scope) {
    records::BookmarksRequest request;
    request.set_scope(scope);
    const auto is_protected = [&](const records::Bookmark& one) {
        return caller.permission_on(Object::of_group({scope, one.name()})) < Permission::kReadUpdate;
    };
    const Result<records::Bookmarks> page = co_await next_bookmarks(handlers, caller, request, is_protected);
    if (!page) co_return page.error().is(ErrorCode::kNotFound) ? ok() : page.error();
    if (page->bookmarks().empty()) co_return ok();
    co_return lacks_whole_scope(caller, scope);
}

struct OwnedGroup {
    GroupStreams reads;
    std::string owner;
};

Task<Result<std::optional<OwnedGroup>>> find_reader_group(const Handlers& handlers, stream::ReaderGroupName group) {
    pb::ReaderGroupInfo request;
    request.set_scope(group.scope);
    request.set_readergroup(group.group);
    request.set_owner("");  // asks for it
    pb::ReaderGroupConfigResponse reply;
    MR_CO_TRY_VOID(co_await look_up(handlers, proto::controller_method("getReaderGroupConfig"), request, reply));
    if (reply.status() == pb::ReaderGroupConfigResponse::RG_NOT_FOUND) co_return std::nullopt;
    if (reply.status() != pb::ReaderGroupConfigResponse::SUCCESS)
        co_return Error{ErrorCode::kUnavailable, "cannot read the reader group " + group.to_string()};
    MR_CO_TRY(GroupStreams reads, streams_of(reply.config()));
    co_return std::optional{OwnedGroup{std::move(reads), reply.owner()}};
}

Task<Result<std::optional<OwnedGroup>>> find_bookmark(const Handlers& handlers, stream::ReaderGroupName bookmark) {
    records::BookmarkRequest request;
    request.set_scope(bookmark.scope);
    request.set_name(bookmark.group);
    records::Bookmark reply;
    const Result<void> found = co_await look_up(handlers, std::string{proto::kDescribeBookmarkMethod}, request, reply);
    if (!found && !found.error().is(ErrorCode::kNotFound)) co_return found.error();
    if (!found) co_return std::nullopt;
    co_return std::optional{OwnedGroup{streams_in(reply), reply.owner()}};
}

auth::GroupAccess group_access_of(const proto::ControllerMethod& row, const Subject& subject) {
    using enum proto::Rule;
    if (row.rule == kChangesGroup || (row.name == "deleteBookmark" && !subject.of_reader))
        return auth::GroupAccess::kChange;
    const bool writes_state = row.rule == kByOperation && subject.operation == pb::StreamInfo::WRITE;
    return row.rule == kCreatesGroup || row.rule == kAsSubscriber || writes_state ? auth::GroupAccess::kJoin
                                                                                  : auth::GroupAccess::kLook;
}

Task<Result<std::string>> no_such_list(std::string path) {
    co_return Error{ErrorCode::kInternal, "the reply of " + path + " cannot be filtered"};
}

}  // namespace

Task<Result<bool>> learn_spellings(const Handlers& handlers, Caller& caller, std::vector<Object> objects) {
    bool has_all = true;
    for (const Object& object : objects) {
        if (!caller.needs_spelling(object)) continue;
        pb::StreamConfig config;
        const Result<void> found = co_await look_up(handlers, proto::controller_method("getStreamConfiguration"),
                                                    service::to_info(*object.stream), config);
        if (!found && !found.error().is(ErrorCode::kNotFound)) co_return found.error();
        const std::string& topic = config.topic_name();
        if (found) caller.set_spelling(*object.stream, topic.empty() ? object.stream->stream : topic);
        has_all = has_all && found;
    }
    co_return has_all;
}

Task<Result<std::string>> list_readable(const Handlers& handlers, Caller& caller, const proto::ControllerMethod& row,
                                        std::string body) {
    if (row.request == "ScopesRequest") {
        return readable_page<pb::ScopesRequest, pb::ScopesResponse>(handlers, caller, row.path(), std::move(body));
    }
    if (row.request == "StreamsInScopeRequest") {
        return readable_page<pb::StreamsInScopeRequest, pb::StreamsInScopeResponse>(handlers, caller, row.path(),
                                                                                    std::move(body));
    }
    if (row.request == "StreamsInScopeWithTagRequest") {
        return readable_page<pb::StreamsInScopeWithTagRequest, pb::StreamsInScopeResponse>(handlers, caller, row.path(),
                                                                                           std::move(body));
    }
    if (row.request == "KVTablesInScopeRequest") {
        return readable_page<pb::KVTablesInScopeRequest, pb::KVTablesInScopeResponse>(handlers, caller, row.path(),
                                                                                      std::move(body));
    }
    if (row.request == "BookmarksRequest") return readable_bookmarks(handlers, caller, row, std::move(body));
    if (row.request == "TopicsRequest") return readable_topics(handlers, caller, row.path(), std::move(body));
    if (row.name == "getRates") return readable_rates(handlers, caller, std::move(body));
    if (row.name == "findSchemas") return find_readable_schemas(handlers, caller, std::move(body));
    return no_such_list(row.path());
}

Task<Result<void>> fit_grants(const Handlers& handlers, const proto::ControllerMethod& row, const Subject& subject,
                              Allowance& allowance) {
    pb::ExistsResponse found;
    // A token has at most one stream. The Rust client and the schema registry create tables without the controller, so
    // only their scope has a record.
    const auto grant = std::ranges::find_if_not(allowance.grants, is_of_table, &auth::Grant::stream);
    const bool has_stream = grant != allowance.grants.end() && !allowance.for_registry;
    if (has_stream) {
        pb::StreamInfo info = service::to_info({grant->scope, grant->stream});
        info.set_with_next_segment(true);
        MR_CO_TRY_VOID(co_await look_up(handlers, proto::controller_method("checkStreamExists"), info, found));
        if (found.has_next_segment()) allowance.next_segment = SegmentId{found.next_segment()};
    }
    // Every other handler fails if its object is missing, and a failure carries no token.
    if (found.exists() || allowance.grants.empty() || (row.name != "getDelegationToken" && !allowance.borrowed_group))
        co_return ok();
    // A missing group has no streams that could show whether the caller may even read its state.
    if (has_stream && (allowance.borrowed_group || subject.operation == pb::StreamInfo::WRITE))
        co_return Error{ErrorCode::kNotFound, "no stream '" + subject.described() + "'"};
    // The store tells a reader that its stream is gone. An error here would make the Rust client panic.
    if (has_stream && includes(grant->permission, Permission::kRead)) grant->permission = Permission::kRead;
    // Even a token to read would give an invented scope its own limits at the stores.
    pb::ScopeInfo scope;
    scope.set_scope(subject.scope);
    MR_CO_TRY_VOID(co_await look_up(handlers, proto::controller_method("checkScopeExists"), scope, found));
    if (!found.exists()) co_return Error{ErrorCode::kNotFound, "no scope '" + subject.scope + "'"};
    co_return ok();
}

Task<Result<void>> check_borrowed_group(const Handlers& handlers, Caller& caller, const proto::ControllerMethod& row,
                                        const Subject& subject, Allowance& allowance) {
    const stream::ReaderGroupName group = allowance.borrowed_group.value();
    const auto find = row.request == "BookmarkRequest" && !subject.of_reader ? find_bookmark : find_reader_group;
    MR_CO_TRY(const std::optional<OwnedGroup> stored, co_await find(handlers, group));
    if (!stored) co_return ok();
    MR_CO_TRY_VOID(co_await learn_spellings(handlers, caller, Object::of_streams(stored->reads.streams)));
    MR_CO_TRY_VOID(caller.check_stored(row, group, stored->reads));
    MR_CO_TRY_VOID(caller.check_owner(group_access_of(row, subject), group, stored->reads, stored->owner));
    for (auth::Grant& grant : allowance.grants) {
        if (grant.permission == Permission::kReadUpdate &&
            !caller.check_owner(auth::GroupAccess::kJoin, group, stored->reads, stored->owner))
            grant.permission = Permission::kRead;
    }
    co_return ok();
}

// The list of streams includes the state streams of the reader groups.
Task<Result<void>> check_whole_scope(const Handlers& handlers, Caller& caller, std::string scope) {
    MR_CO_TRY_VOID(co_await check_all<pb::StreamsInScopeRequest, pb::StreamsInScopeResponse>(
        handlers, caller, proto::controller_method("listStreamsInScope"), scope));
    MR_CO_TRY_VOID(co_await check_all_bookmarks(handlers, caller, scope));
    co_return co_await check_all<pb::KVTablesInScopeRequest, pb::KVTablesInScopeResponse>(
        handlers, caller, proto::controller_method("listKeyValueTablesInScope"), scope);
}

}  // namespace millrace::controller::access
