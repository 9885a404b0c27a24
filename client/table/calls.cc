// SPDX-License-Identifier: Apache-2.0
#include "client/table/calls.h"

#include <algorithm>

#include "client/control/call_into.h"
#include "common/base/error_reasons.h"
#include "proto/controller/controller.pb.h"

namespace millrace::client::table {

namespace {

namespace api = io::pravega::controller::stream::api::grpc::v1;

template <class Request>
Result<Request> request_about(const TableName& name) {
    MR_TRY_VOID(check_user_name("scope", name.scope));
    MR_TRY_VOID(check_user_name("table", name.table));
    Request request;
    request.set_scope(name.scope);
    request.set_kvtname(name.table);
    return request;
}

Error no_such_table(const TableName& name) { return does_not_exist(Missing::Kind::kTable, name.to_string()); }

Error controller_failed(const std::string& action) {
    return {ErrorCode::kInternal, "the controller failed to " + action + "; try again. Its log has the cause",
            Fate::kUnknown};
}

}  // namespace

Task<Result<bool>> create_table(ControllerClient& controller, TableName name, TableConfig config) {
    using Reply = api::CreateKeyValueTableStatus;
    MR_CO_TRY(auto request, request_about<api::KeyValueTableConfig>(name));
    MR_CO_TRY_VOID(config.check());
    request.set_partitioncount(config.partitions);
    request.set_primarykeylength(config.primary_key_bytes);
    request.set_secondarykeylength(config.secondary_key_bytes);
    request.set_create_id(controller.new_create_id());
    Reply reply;
    MR_CO_TRY_VOID(
        co_await call_into(controller, proto::kCreateKeyValueTableMethod, controller.for_workflow(), request, reply));
    if (reply.status() == Reply::SUCCESS) co_return true;
    if (reply.status() == Reply::TABLE_EXISTS) co_return false;
    if (reply.status() == Reply::SCOPE_NOT_FOUND) co_return does_not_exist(Missing::Kind::kScope, name.scope);
    co_return controller_failed("create table " + name.to_string());
}

Task<Result<Layout>> fetch_layout(ControllerClient& controller, TableName name) {
    using Reply = api::KeyValueTableConfigResponse;
    MR_CO_TRY(const auto request, request_about<api::KeyValueTableInfo>(name));
    // Segments come first. If the table is replaced between the two calls, requests then fail with kNotFound, instead
    // of reaching the new table with the old key lengths.
    api::SegmentRanges ranges;
    const auto found = co_await call_into(controller, proto::kGetCurrentSegmentsKeyValueTableMethod,
                                          controller.normally(), request, ranges);
    if (!found) co_return found.error().is(ErrorCode::kNotFound) ? no_such_table(name) : found.error();
    Reply reply;
    MR_CO_TRY_VOID(co_await call_into(controller, proto::kGetKeyValueTableConfigurationMethod, controller.normally(),
                                      request, reply));
    if (reply.status() == Reply::TABLE_NOT_FOUND) co_return no_such_table(name);

    Layout layout{name,
                  {ranges.segmentranges_size(), reply.config().primarykeylength(), reply.config().secondarykeylength()},
                  {},
                  reply.has_group() ? std::optional{reply.group()} : std::nullopt};
    bool valid = reply.status() == Reply::SUCCESS && layout.config.check().ok();
    double end = 0.0;
    for (const api::SegmentRange& range : ranges.segmentranges()) {
        valid = valid && range.maxkey() > end;
        end = range.maxkey();
        layout.partitions.push_back({SegmentId{range.segmentid().segmentid()}, end});
    }
    if (!valid || end != 1.0) co_return controller_failed("describe table " + name.to_string());
    co_return layout;
}

Task<Result<std::vector<std::string>>> list_tables(ControllerClient& controller, std::string scope) {
    using Reply = api::KVTablesInScopeResponse;
    MR_CO_TRY_VOID(check_user_name("scope", scope));
    api::KVTablesInScopeRequest request;
    request.mutable_scope()->set_scope(scope);
    std::vector<std::string> names;
    for (;;) {
        Reply reply;
        MR_CO_TRY_VOID(co_await call_into(controller, proto::kListKeyValueTablesInScopeMethod, controller.normally(),
                                          request, reply));
        if (reply.status() == Reply::SCOPE_NOT_FOUND) co_return does_not_exist(Missing::Kind::kScope, scope);
        if (reply.status() != Reply::SUCCESS) co_return controller_failed("list the tables of scope " + scope);
        for (const api::KeyValueTableInfo& info : reply.kvtables()) names.push_back(info.kvtname());
        if (reply.kvtables().empty() || reply.continuationtoken().token() == request.continuationtoken().token()) break;
        *request.mutable_continuationtoken() = reply.continuationtoken();
    }
    std::ranges::sort(names);
    co_return names;
}

Task<Result<void>> delete_table(ControllerClient& controller, TableName name) {
    using Reply = api::DeleteKVTableStatus;
    MR_CO_TRY(const auto request, request_about<api::KeyValueTableInfo>(name));
    Reply reply;
    MR_CO_TRY(const Fate earlier, co_await call_into(controller, proto::kDeleteKeyValueTableMethod,
                                                     controller.for_workflow(), request, reply));
    if (reply.status() == Reply::SUCCESS) co_return ok();
    if (reply.status() != Reply::TABLE_NOT_FOUND) co_return controller_failed("delete table " + name.to_string());
    co_return earlier == Fate::kUnknown ? ok() : no_such_table(name);
}

Task<Result<void>> delete_scope_recursive(ControllerClient& controller, std::string scope) {
    MR_CO_TRY_VOID(check_user_name("scope", scope));
    api::ScopeInfo request;
    request.set_scope(scope);
    api::DeleteScopeStatus reply;
    MR_CO_TRY_VOID(
        co_await call_into(controller, proto::kDeleteScopeRecursiveMethod, controller.for_workflow(), request, reply));
    co_return reply.status() == api::DeleteScopeStatus::SUCCESS ? ok() : controller_failed("delete scope " + scope);
}

}  // namespace millrace::client::table
