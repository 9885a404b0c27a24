// SPDX-License-Identifier: Apache-2.0
#include "controller/scopes/scope_deletion.h"

#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/schemas/nodes.h"
#include "controller/store/buckets.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"

namespace millrace::controller::tables {

namespace {

Result<void> ok_if_gone(const Error& error) { return error.is(ErrorCode::kNotFound) ? ok() : error; }

bool overtaken(const Error& error) {
    return error.fate() == Fate::kNotApplied &&
           (error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kVersionMismatch));
}

}  // namespace

ScopeDeletion::ScopeDeletion(Runtime runtime, metadata::MetadataStore& metadata, store::StreamStore& streams,
                             workflow::Engine& engine, TableStore& tables, Lifecycle& lifecycle)
    : runtime_{runtime},
      nodes_{metadata, runtime.clock},
      streams_{streams},
      engine_{engine},
      tables_{tables},
      lifecycle_{lifecycle},
      jobs_{runtime, {"the deletion of scope"}, [this](std::string scope) -> Task<Result<workflow::Jobs::Next>> {
                MR_CO_TRY_VOID(co_await empty_and_remove(std::move(scope)));
                co_return workflow::Jobs::Next{};
            }} {}

Task<Result<void>> ScopeDeletion::remove(std::string scope, proto::Ticket ticket, Deadline deadline) {
    Result<void> marked = co_await mark(scope, ticket);
    while (!marked && marked.error().is(ErrorCode::kVersionMismatch)) marked = co_await mark(scope, ticket);
    if (marked || overtaken(marked.error())) co_return co_await jobs_.finish(scope, deadline);
    if (marked.error().fate() == Fate::kUnknown) jobs_.start(scope);
    co_return marked;
}

// Only the removal of the scope's node proves that it is empty. The same transaction brings the node back with the
// mark, so that the name stays taken until the stores have dropped the scope's groups.
Task<Result<void>> ScopeDeletion::remove_if_empty(std::string scope, proto::Ticket ticket, Deadline deadline) {
    const std::string path = store::scope_path(scope).node;
    MR_CO_TRY(const metadata::Node node, co_await nodes_.get(path, metadata::Freshness::kLatest));
    if (node.stat.version == store::kLiveScope) {
        MR_CO_TRY(store::Operations then, co_await marking(scope, node.value));
        then.insert(then.begin(), metadata::Create{path, node.value});
        const Result<void> marked = co_await streams_.delete_scope(scope, ticket, std::move(then));
        if (!marked && marked.error().fate() == Fate::kUnknown) jobs_.start(scope);
        MR_CO_TRY_VOID(marked);
    }
    co_return co_await jobs_.finish(scope, deadline);
}

Task<Result<void>> ScopeDeletion::resume() {
    MR_CO_TRY(const auto scopes,
              co_await store::list_all(nodes_, std::string{store::kDeletingScopes}, store::kPlainBuckets));
    for (const std::string& scope : scopes) jobs_.start(scope);
    co_return ok();
}

Task<Result<store::Operations>> ScopeDeletion::marking(std::string scope, std::string value) {
    const store::BucketedPath intent = store::deleting_scope_path(scope);
    MR_CO_TRY_VOID(co_await store::make_buckets(nodes_, {std::string{store::kDeletingScopes}, intent.bucket},
                                                Purpose::kMakesRoom));
    co_return store::Operations{metadata::Set{store::scope_path(scope).node, std::move(value), store::kLiveScope},
                                metadata::Create{intent.node, ""}};
}

Task<Result<void>> ScopeDeletion::mark(std::string scope, proto::Ticket ticket) {
    MR_CO_TRY(const metadata::Check same, co_await store::same_scope(nodes_, scope, ticket));
    MR_CO_TRY(const metadata::Node node, co_await nodes_.get(store::scope_path(scope).node));
    if (node.stat.version != store::kLiveScope) co_return ok();
    MR_CO_TRY(store::Operations operations, co_await marking(scope, node.value));
    operations.insert(operations.begin(), same);
    MR_CO_TRY_VOID(co_await nodes_.multi(std::move(operations), Purpose::kMakesRoom));
    MR_LOG_INFO("scope is being deleted with its contents", {"scope", scope});
    co_return ok();
}

Task<Result<bool>> ScopeDeletion::is_marked(std::string scope) {
    MR_CO_TRY(const auto node, co_await nodes_.stat(store::scope_path(scope).node, metadata::Freshness::kLatest));
    co_return node.has_value() && node->version != store::kLiveScope;
}

// Another controller may have finished the deletion, and a user may have recreated the scope. So each removal reads its
// object first and confirms the mark afterwards: the object then belongs to a marked scope, or is gone.
Task<Result<void>> ScopeDeletion::confirm_mark(std::string scope) {
    MR_CO_TRY(const bool marked, co_await is_marked(scope));
    if (marked && !jobs_.stopped()) co_return ok();
    co_return Error{ErrorCode::kCancelled, "this controller no longer deletes scope '" + scope +
                                               "': it is stopping, or another one has finished the deletion"};
}

Task<Result<void>> ScopeDeletion::empty_and_remove(std::string scope) {
    MR_CO_TRY(const bool marked, co_await is_marked(scope));
    if (!marked) co_return ok();
    MR_CO_TRY_VOID(co_await remove_each(scope, store::kPlainBuckets, &ScopeDeletion::remove_stream));
    MR_CO_TRY_VOID(co_await remove_each(scope, store::kGroupBuckets, &ScopeDeletion::remove_group));
    MR_CO_TRY_VOID(co_await remove_each(scope, store::kTableBuckets, &ScopeDeletion::remove_table));
    if (remove_bookmarks_) MR_CO_TRY_VOID(co_await remove_bookmarks_(scope, [&] { return confirm_mark(scope); }));
    MR_CO_TRY_VOID(co_await schemas::remove_texts(nodes_, scope));
    if (drop_groups_) MR_CO_TRY_VOID(co_await drop_groups_(scope));

    const std::string path = store::scope_path(scope).node;
    MR_CO_TRY(const auto buckets, co_await nodes_.children(path, metadata::Freshness::kLatest));
    MR_CO_TRY(const metadata::Set removal, co_await store::note_removal(nodes_, {scope, ""}));
    std::vector<metadata::Operation> operations{removal, metadata::Remove{store::deleting_scope_path(scope).node}};
    for (const std::string& bucket : buckets) operations.emplace_back(metadata::Remove{path + "/" + bucket});
    operations.emplace_back(metadata::Remove{path});
    MR_CO_TRY_VOID(co_await nodes_.multi(std::move(operations), Purpose::kMakesRoom));
    MR_LOG_INFO("scope deleted", {"scope", scope});
    co_return ok();
}

Task<Result<void>> ScopeDeletion::remove_each(std::string scope, std::string_view kind, RemoveOne remove_one) {
    MR_CO_TRY(auto names, co_await store::list_all(nodes_, store::scope_path(scope).node, kind));
    const auto each = [&](std::string name) { return (this->*remove_one)({scope, std::move(name)}); };
    co_return co_await for_each_at_once(std::move(names), each);
}

// Takes the same steps as a client that seals and then deletes the stream.
Task<Result<void>> ScopeDeletion::remove_stream(StreamName name) {
    using records::StreamRecord;
    using Intent = store::StreamStore::Intent;
    constexpr int kStepsMax = 16;
    for (int step = 0; step < kStepsMax; ++step) {
        const Result<store::StoredStream> stream = co_await streams_.load(name);
        if (!stream) co_return ok_if_gone(stream.error());
        MR_CO_TRY_VOID(co_await confirm_mark(name.scope));
        if (store::may_begin_removal(stream->record)) {
            StreamRecord now = stream->record;
            const Intent intent = now.state() == StreamRecord::CREATING ? Intent::kAsItIs : Intent::kBegins;
            if (now.state() == StreamRecord::ACTIVE) {
                now.set_state(StreamRecord::SEALING);
                now.mutable_seal();
                if (now.has_topic()) now.mutable_topic()->set_deleting(true);
            } else {
                store::begin_removal(now);
            }
            const Result<void> begun = co_await streams_.update(name, *stream, std::move(now), intent);
            if (!begun && !overtaken(begun.error())) co_return begun;
        }
        MR_CO_TRY_VOID(co_await engine_.settled(name, step_deadline()));
    }
    co_return Error{ErrorCode::kUnavailable, "stream '" + name.to_string() + "' keeps changing"};
}

Task<Result<void>> ScopeDeletion::remove_group(StreamName name) {
    const stream::ReaderGroupName group_name{name.scope, name.stream};
    const Result<store::StoredReaderGroup> group = co_await streams_.reader_group(group_name);
    if (!group) co_return ok_if_gone(group.error());
    MR_CO_TRY_VOID(co_await confirm_mark(name.scope));
    co_return co_await streams_.remove_reader_group(group_name, *group);
}

Task<Result<void>> ScopeDeletion::remove_table(StreamName name) {
    MR_CO_TRY(const auto table, co_await tables_.load(name));
    if (!table) co_return ok();
    MR_CO_TRY_VOID(co_await confirm_mark(name.scope));
    co_return co_await lifecycle_.remove(*table, step_deadline());
}

}  // namespace millrace::controller::tables
