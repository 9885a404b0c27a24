// SPDX-License-Identifier: Apache-2.0
#include "controller/service/table_service.h"

#include "controller/service/service.h"

namespace millrace::controller::tables {

namespace {

template <class Reply>
Reply with_status(typename Reply::Status status) {
    Reply reply;
    reply.set_status(status);
    return reply;
}

Error owned_table(const std::string& table, const std::string& group) {
    return {ErrorCode::kFailedPrecondition,
            "table " + table + " holds the states of group " + group +
                ". Delete the group first, or empty the table with `millrace group reset " + group +
                " --to head --state clear`"};
}

bool can_exist(const pb::KeyValueTableInfo& info) {
    return check_internal_name("scope", info.scope()) && check_user_name("table", info.kvtname());
}

}  // namespace

Deadline TableService::deadline() const { return Deadline::after(clock_, service::kWorkflowWait); }

Task<Result<std::optional<StoredTable>>> TableService::find(pb::KeyValueTableInfo info) {
    if (!can_exist(info)) co_return std::optional<StoredTable>{};
    co_return co_await lifecycle_.find({info.scope(), info.kvtname()}, deadline());
}

Task<Result<bool>> TableService::would_create(StreamName name) {
    MR_CO_TRY(const auto existing, co_await lifecycle_.find(name, deadline()));
    if (!existing) MR_CO_TRY_VOID(co_await streams_.check_is_live(name.scope));
    co_return !existing;
}

Task<Result<pb::CreateKeyValueTableStatus>> TableService::create(pb::KeyValueTableConfig request) {
    using Reply = pb::CreateKeyValueTableStatus;
    if (!check_user_name("table", request.kvtname())) co_return with_status<Reply>(Reply::INVALID_TABLE_NAME);
    if (!check_internal_name("scope", request.scope())) co_return with_status<Reply>(Reply::SCOPE_NOT_FOUND);
    records::KeyValueTableRecord config;
    config.set_partitions(request.partitioncount());
    config.set_primary_key_bytes(request.primarykeylength());
    config.set_secondary_key_bytes(request.secondarykeylength());
    config.set_rollover_bytes(request.rolloversizebytes());
    config.set_request(request.create_id());
    MR_CO_TRY_VOID(check_config(config));
    const StreamName name{request.scope(), request.kvtname()};
    const Result<bool> created = co_await (
        request.dry_run() ? would_create(name) : lifecycle_.create(name, config, request.ticket(), deadline()));
    if (created) co_return with_status<Reply>(*created ? Reply::SUCCESS : Reply::TABLE_EXISTS);
    if (created.error().is(ErrorCode::kNotFound)) co_return with_status<Reply>(Reply::SCOPE_NOT_FOUND);
    co_return created.error();
}

Task<Result<pb::SegmentRanges>> TableService::current_segments(pb::KeyValueTableInfo request) {
    MR_CO_TRY_VOID(check_internal_name("scope", request.scope()));
    MR_CO_TRY_VOID(check_internal_name("table", request.kvtname()));
    MR_CO_TRY(const auto table, co_await find(request));
    if (!table) co_return Error{ErrorCode::kNotFound, "no table '" + request.scope() + "/" + request.kvtname() + "'"};
    pb::SegmentRanges reply;
    // Clients append "_kvtable" to the name themselves.
    for (const stream::Segment& partition : partitions_of(*table)) {
        *reply.add_segmentranges() = service::to_range(table->name, partition);
    }
    co_return reply;
}

Task<Result<pb::KVTablesInScopeResponse>> TableService::list(pb::KVTablesInScopeRequest request) {
    using Reply = pb::KVTablesInScopeResponse;
    const std::string& scope = request.scope().scope();
    if (!check_internal_name("scope", scope)) co_return with_status<Reply>(Reply::SCOPE_NOT_FOUND);
    const Result<store::Page> page = co_await store_.list(scope, request.continuationtoken().token());
    if (!page && page.error().is(ErrorCode::kNotFound)) co_return with_status<Reply>(Reply::SCOPE_NOT_FOUND);
    if (!page) co_return page.error();
    auto reply = with_status<Reply>(Reply::SUCCESS);
    for (const std::string& name : page->names) {
        pb::KeyValueTableInfo& info = *reply.add_kvtables();
        info.set_scope(scope);
        info.set_kvtname(name);
    }
    reply.mutable_continuationtoken()->set_token(page->token);
    co_return reply;
}

Task<Result<pb::KeyValueTableConfigResponse>> TableService::configuration(pb::KeyValueTableInfo request) {
    using Reply = pb::KeyValueTableConfigResponse;
    MR_CO_TRY(const auto table, co_await find(request));
    if (!table) co_return with_status<Reply>(Reply::TABLE_NOT_FOUND);
    auto reply = with_status<Reply>(Reply::SUCCESS);
    MR_CO_TRY(const bool is_owned, co_await store_.is_owned(*table));
    // Every client asks for this when it opens a table. So no way of deleting a group needs a step that frees it.
    if (table->record.guarded() && !is_owned)
        MR_CO_TRY_VOID(co_await lifecycle_.release(table->name, table->record.owner().id(), deadline()));
    if (table->record.has_owner()) reply.set_group(is_owned ? owner_of(*table) : "");
    pb::KeyValueTableConfig& config = *reply.mutable_config();
    config.set_scope(request.scope());
    config.set_kvtname(request.kvtname());
    config.set_partitioncount(table->record.partitions());
    config.set_primarykeylength(table->record.primary_key_bytes());
    config.set_secondarykeylength(table->record.secondary_key_bytes());
    config.set_rolloversizebytes(table->record.rollover_bytes());
    co_return reply;
}

Task<Result<pb::DeleteKVTableStatus>> TableService::remove(pb::KeyValueTableInfo request) {
    using Reply = pb::DeleteKVTableStatus;
    if (!can_exist(request)) co_return with_status<Reply>(Reply::TABLE_NOT_FOUND);
    // Unlike find(), this does not wait: a user must be able to delete a table whose creation is stuck.
    MR_CO_TRY(const auto table, co_await store_.load({request.scope(), request.kvtname()}));
    if (!table || proto::is_after(table->created.number(), request.ticket()))
        co_return with_status<Reply>(Reply::TABLE_NOT_FOUND);
    MR_CO_TRY(const bool is_owned, co_await store_.is_owned(*table));
    if (is_owned) co_return owned_table(table->name.to_string(), owner_of(*table));
    if (!request.dry_run()) MR_CO_TRY_VOID(co_await lifecycle_.remove(*table, deadline()));
    co_return with_status<Reply>(Reply::SUCCESS);
}

Task<Result<pb::DeleteScopeStatus>> TableService::delete_scope_recursive(pb::ScopeInfo request) {
    if (check_internal_name("scope", request.scope()) && !request.dry_run()) {
        MR_CO_TRY_VOID(co_await scopes_.remove(request.scope(), request.ticket(), deadline()));
    }
    co_return with_status<pb::DeleteScopeStatus>(pb::DeleteScopeStatus::SUCCESS);
}

Task<Result<void>> TableService::resume() {
    MR_CO_TRY_VOID(co_await lifecycle_.resume());
    co_return co_await scopes_.resume();
}

void TableService::stop() {
    scopes_.stop();
    lifecycle_.stop();
}

Task<void> TableService::close() {
    stop();
    co_await scopes_.close();
    co_await lifecycle_.close();
}

}  // namespace millrace::controller::tables
