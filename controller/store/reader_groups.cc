// SPDX-License-Identifier: Apache-2.0
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/stream_store.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using metadata::Check;
using metadata::Create;
using metadata::Freshness;
using metadata::Operation;
using metadata::Remove;
using metadata::Set;

}  // namespace

Task<Result<StoredReaderGroup>> StreamStore::reader_group(stream::ReaderGroupName name) {
    const std::string path = reader_group_path(name).node;
    Result<metadata::Node> node = co_await metadata_.get(path, Freshness::kLatest);
    if (!node) {
        if (node.error().is(ErrorCode::kNotFound)) {
            co_return Error{ErrorCode::kNotFound, "no reader group '" + name.to_string() + "'"};
        }
        co_return std::move(node).error();
    }
    MR_CO_TRY(records::ReaderGroupRecord record, parsed<records::ReaderGroupRecord>(path, node->value));
    co_return StoredReaderGroup{std::move(record), node->stat.version, node->stat.created, node->stat.changed,
                                node->stat.children > 0};
}

Task<Result<void>> StreamStore::create_reader_group(stream::ReaderGroupName name, records::ReaderGroupRecord record,
                                                    records::StreamRecord state) {
    const BucketedPath path = reader_group_path(name);
    const bool subscribes = is_subscriber(record);
    std::string value = stored(std::move(record));
    MR_CO_TRY_VOID(fits(path.node, value));
    if (subscribes) MR_CO_TRY_VOID(co_await ensure({subscriber_path(name).bucket}));
    std::vector<Operation> together;
    together.emplace_back(Create{path.node, std::move(value)});
    follow_subscription(together, name, false, subscribes);
    const auto segments = static_cast<std::size_t>(state.config().min_segments());
    co_return co_await create_together(state_of(name), std::move(state), segments, std::move(together), {path.bucket});
}

Task<Result<void>> StreamStore::adopt_reader_group(stream::ReaderGroupName name, records::ReaderGroupRecord record,
                                                   StoredStream state) {
    const BucketedPath path = reader_group_path(name);
    const bool subscribes = is_subscriber(record);
    std::string value = stored(std::move(record));
    MR_CO_TRY_VOID(fits(path.node, value));
    MR_CO_TRY_VOID(co_await ensure_in_scope({path.bucket}, name.scope));
    if (subscribes) MR_CO_TRY_VOID(co_await ensure({subscriber_path(name).bucket}));
    std::vector<Operation> operations;
    operations.emplace_back(Check{stream_path(state_of(name)).node, state.version});
    operations.emplace_back(Create{path.node, std::move(value)});
    follow_subscription(operations, name, false, subscribes);
    Result<void> made = co_await change(std::move(operations));
    if (!made && made.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kVersionMismatch, made.error().detail()};  // the stream or scope was deleted
    }
    co_return made;
}

Task<Result<void>> StreamStore::update_reader_group(stream::ReaderGroupName name, StoredReaderGroup was,
                                                    records::ReaderGroupRecord now, std::vector<Operation> together) {
    const std::string path = reader_group_path(name).node;
    const bool subscribes = is_subscriber(now);
    std::string value = stored(std::move(now));
    MR_CO_TRY_VOID(fits(path, value));
    if (subscribes) MR_CO_TRY_VOID(co_await ensure({subscriber_path(name).bucket}));
    MR_CO_TRY(const Check same, co_await same_node(state_of(name), path, was.created));
    std::vector<Operation> operations = std::move(together);
    operations.emplace_back(same);
    operations.emplace_back(Set{path, std::move(value), was.version});
    follow_subscription(operations, name, is_subscriber(was.record), subscribes);
    co_return co_await change(std::move(operations));
}

Task<Result<void>> StreamStore::remove_reader_group(stream::ReaderGroupName name, StoredReaderGroup was) {
    const std::string path = reader_group_path(name).node;
    if (was.has_workers && remove_workers_) MR_CO_TRY_VOID(co_await remove_workers_(name, was.created));
    MR_CO_TRY(const Check same, co_await same_node(state_of(name), path, was.created));
    MR_CO_TRY(std::vector<Operation> operations, co_await removal(state_of(name), same, std::nullopt));
    operations.emplace_back(Remove{path, was.version});
    follow_subscription(operations, name, is_subscriber(was.record), false);
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

}  // namespace millrace::controller::store
