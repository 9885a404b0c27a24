// SPDX-License-Identifier: Apache-2.0
#include "controller/tables/table_store.h"

#include <limits>

#include "common/base/error_reasons.h"
#include "controller/store/buckets.h"
#include "controller/store/paths.h"
#include "controller/store/values.h"

namespace millrace::controller::tables {

namespace {

// A node's version restarts when the node is recreated. Every change therefore also checks this child, which a later
// table of the same name does not have.
std::string identity_path(const StreamName& name, const records::KeyValueTableRecord& record) {
    return store::table_path(name).node + "/" + std::to_string(record.first_number());
}

std::vector<metadata::Operation> rewrite(const StoredTable& table) {
    return {metadata::Check{identity_path(table.name, table.record)},
            metadata::Set{store::table_path(table.name).node, store::stored(table.record), table.version}};
}

bool numbers_fit(std::int32_t from, std::int32_t count) {
    return from >= 0 && from <= std::numeric_limits<std::int32_t>::max() - count;
}

}  // namespace

Result<void> check_config(const records::KeyValueTableRecord& record) {
    const auto within = [](const std::string& what, std::int64_t value, std::int64_t min,
                           std::int64_t max) -> Result<void> {
        if (value >= min && value <= max) return ok();
        return Error{ErrorCode::kInvalidArgument, "table configuration: " + what + " is " + std::to_string(value) +
                                                      "; it can be " + std::to_string(min) + " to " +
                                                      std::to_string(max)};
    };
    MR_TRY_VOID(within("partitionCount", record.partitions(), 1, kMaxPartitions));
    MR_TRY_VOID(within("primaryKeyLength", record.primary_key_bytes(), 1, kMaxKeyBytes));
    MR_TRY_VOID(
        within("secondaryKeyLength", record.secondary_key_bytes(), 0, kMaxKeyBytes - record.primary_key_bytes()));
    return within("rolloverSizeBytes", record.rollover_bytes(), 0, std::numeric_limits<std::int64_t>::max());
}

Task<Result<std::optional<StoredTable>>> TableStore::load(StreamName name) {
    const std::string path = store::table_path(name).node;
    const Result<metadata::Node> node = co_await nodes_.get(path, metadata::Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return std::optional<StoredTable>{};
    if (!node) co_return node.error();
    MR_CO_TRY(auto record, store::parsed<records::KeyValueTableRecord>(path, node->value));
    if (!check_config(record) || !numbers_fit(record.first_number(), record.partitions())) {
        co_return Error{ErrorCode::kCorrupt, kRecordAt + path + " does not describe a valid table"};
    }
    co_return std::optional{StoredTable{std::move(name), std::move(record), node->stat.version, node->stat.created}};
}

Task<Result<store::Page>> TableStore::list(std::string scope, std::string token) {
    return store::list_page(nodes_, store::scope_path(scope).node, store::kTableBuckets, std::move(token));
}

Task<Result<std::vector<StreamName>>> TableStore::unfinished() {
    MR_CO_TRY(const auto entries, co_await store::list_all(nodes_, std::string{store::kTables}, store::kPlainBuckets));
    std::vector<StreamName> names;
    for (const std::string& entry : entries) {
        if (auto name = store::listed_stream("+" + entry)) names.push_back(std::move(*name));
    }
    co_return names;
}

Task<Result<bool>> TableStore::is_owned(StoredTable table) {
    if (!table.record.guarded()) co_return false;
    const records::TableOwner& owner = table.record.owner();
    const std::string path = store::reader_group_path({owner.scope(), owner.group()}).node;
    const Result<metadata::Node> node = co_await nodes_.get(path, metadata::Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) co_return false;
    if (!node) co_return node.error();
    MR_CO_TRY(const auto group, store::parsed<records::ReaderGroupRecord>(path, node->value));
    co_return group.id() == owner.id();
}

Task<Result<bool>> TableStore::begin_creation(StreamName name, records::KeyValueTableRecord record,
                                              proto::Ticket ticket) {
    const std::string scope = store::scope_path(name.scope).node;
    const std::string counter{store::kTables};
    const store::BucketedPath path = store::table_path(name);
    const store::BucketedPath intent = store::table_intent_path(name);
    MR_CO_TRY(const auto found, co_await nodes_.stat(scope, metadata::Freshness::kLatest));
    if (!found || found->version != store::kLiveScope)
        co_return Error{ErrorCode::kNotFound, "no scope '" + name.scope + "'"};
    MR_CO_TRY_VOID(co_await store::make_buckets(nodes_, {path.bucket, counter, intent.bucket}, Purpose::kOrdinary));

    const Permits::Permit permit = co_await numbering_.take();
    MR_CO_TRY(const metadata::Node node, co_await nodes_.get(counter, metadata::Freshness::kLatest));
    MR_CO_TRY(auto numbers, store::parsed<records::TableNumbersRecord>(counter, node.value));
    if (!numbers_fit(numbers.last_number(), record.partitions() + 1)) {
        co_return Error{ErrorCode::kFailedPrecondition, "all segment numbers for key-value tables are used up"};
    }
    // Number 0 stays free: the Rust client keeps a reader group in "<group>_kvtable/0" without asking a controller.
    record.set_first_number(numbers.last_number() + 1);
    record.set_creating(true);
    numbers.set_last_number(numbers.last_number() + record.partitions());
    std::vector<metadata::Operation> operations{
        metadata::Check{scope, store::kLiveScope}, metadata::Set{counter, store::stored(numbers), node.stat.version},
        metadata::Create{path.node, store::stored(record)}, metadata::Create{identity_path(name, record), ""},
        metadata::Create{intent.node, ""}};
    MR_CO_TRY(const store::Operations checks, co_await store::creation_checks(nodes_, name, path.node, ticket));
    operations.insert(operations.end(), checks.begin(), checks.end());
    co_return co_await change(std::move(operations), Purpose::kOrdinary);
}

Task<Result<bool>> TableStore::begin_guard_change(StoredTable table) {
    table.record.set_creating(true);
    auto operations = rewrite(table);
    operations.emplace_back(metadata::Create{store::table_intent_path(table.name).node, ""});
    return change(std::move(operations), Purpose::kOrdinary);
}

Task<Result<bool>> TableStore::end_creation(StoredTable table) {
    table.record.set_creating(false);
    auto operations = rewrite(table);
    operations.emplace_back(metadata::Remove{store::table_intent_path(table.name).node});
    return change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<bool>> TableStore::begin_deletion(StoredTable table) {
    const bool has_intent = !table.ready();
    table.record.set_deleting(true);
    auto operations = rewrite(table);
    if (!has_intent) operations.emplace_back(metadata::Create{store::table_intent_path(table.name).node, ""});
    return change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<bool>> TableStore::end_deletion(StoredTable table) {
    for (;;) {
        MR_CO_TRY(const metadata::Set removal, co_await store::note_removal(nodes_, table.name));
        store::Operations operations{metadata::Remove{identity_path(table.name, table.record)},
                                     metadata::Remove{store::table_path(table.name).node},
                                     metadata::Remove{store::table_intent_path(table.name).node}, removal};
        MR_CO_TRY(const bool removed, co_await change(std::move(operations), Purpose::kMakesRoom));
        if (removed) co_return true;
        // The race may have been with the removal of another name.
        MR_CO_TRY(const auto left, co_await nodes_.stat(identity_path(table.name, table.record)));
        MR_CO_TRY(const auto bucket, co_await nodes_.stat(removal.path));
        if (!left || !bucket || bucket->version == removal.expected) co_return false;
    }
}

Task<Result<bool>> TableStore::change(std::vector<metadata::Operation> operations, Purpose purpose) {
    const Result<metadata::ChangeId> changed = co_await nodes_.multi(std::move(operations), purpose);
    if (changed) co_return true;
    const Error& error = changed.error();
    const bool lost =
        error.is(ErrorCode::kVersionMismatch) || error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kAlreadyExists);
    if (lost && error.fate() == Fate::kNotApplied) co_return false;
    co_return error;
}

}  // namespace millrace::controller::tables
