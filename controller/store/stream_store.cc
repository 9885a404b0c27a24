// SPDX-License-Identifier: Apache-2.0
#include "controller/store/stream_store.h"

#include <algorithm>

#include "common/metadata/tree_rules.h"
#include "controller/store/buckets.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using metadata::Check;
using metadata::Create;
using metadata::Freshness;
using metadata::Operation;
using metadata::Remove;
using metadata::Set;

constexpr std::uint32_t kFormatVersion = 3;
// Version 2 lacks the list of subscribers.
constexpr std::uint32_t kSecondFormatVersion = 2;
// Version 1 also lacks the list of streams with retention.
constexpr std::uint32_t kFirstFormatVersion = 1;

// Otherwise the last scale could begin but never finish.
static_assert(static_cast<std::size_t>(stream::kMaxEpoch) <= kEpochsPerChunk * metadata::kMaxChildren);

// Keeps the list of streams with retention consistent with the stream's record.
void follow_retention(std::vector<Operation>& operations, const StreamName& name, bool was_listed,
                      const records::StreamRecord& now) {
    const bool listed = has_retention(now);
    if (listed == was_listed) return;
    std::string node = retention_path(name).node;
    if (listed) {
        operations.emplace_back(Create{std::move(node), stored(no_cuts(now))});
    } else {
        operations.emplace_back(Remove{std::move(node)});
    }
}

std::size_t weight_of(const records::EpochRecord& record) {
    return 8 + static_cast<std::size_t>(record.segments_size()) + static_cast<std::size_t>(record.sealed_size());
}

// A roll brings old segment numbers back. It finishes commits that were already acknowledged, so it may use the disk
// reserve.
bool is_roll(const records::StreamRecord& record) {
    return !record.scale().created().empty() &&
           std::ranges::any_of(record.current().segments(), [&](const auto& segment) {
               return segment.number() > record.scale().created(0).number();
           });
}

}  // namespace

// Creates missing buckets. Buckets are created on demand and then stay, so callers try their change first, and call
// this and retry only if a bucket was missing.
Task<Result<void>> StreamStore::ensure(std::vector<std::string> buckets, Purpose purpose) {
    return make_buckets(metadata_, std::move(buckets), purpose);
}

// Like ensure(), but reports a missing scope.
Task<Result<void>> StreamStore::ensure_in_scope(std::vector<std::string> buckets, std::string scope) {
    Result<void> made = co_await ensure(std::move(buckets));
    if (!made && made.error().is(ErrorCode::kNotFound))
        co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
    co_return made;
}

// Applies the operations atomically and at most once. For failures, see SettledStore.
Task<Result<void>> StreamStore::change(std::vector<Operation> operations, Purpose purpose) {
    MR_CO_TRY_VOID(co_await metadata_.multi(std::move(operations), purpose));
    co_return ok();
}

// Every removal raises the version of the name's bucket in the list of retired names. That bucket is never deleted.
Task<Result<Check>> StreamStore::same_node(StreamName name, std::string path, metadata::ChangeId created) {
    const DeepPath retired = retired_path(name);
    MR_CO_TRY(const std::optional<metadata::Stat> removals, co_await metadata_.stat(retired.bucket));
    if (!removals) MR_CO_TRY_VOID(co_await ensure(buckets_of(retired), Purpose::kMakesRoom));
    MR_CO_TRY(const std::optional<metadata::Stat> now, co_await metadata_.stat(path));
    if (!now) co_return Error{ErrorCode::kNotFound, path + " was deleted"};
    if (now->created != created) co_return Error{ErrorCode::kVersionMismatch, path + " was deleted and recreated"};
    co_return Check{retired.bucket, removals ? removals->version : metadata::Version{0}};
}

Task<Result<void>> StreamStore::open() {
    const std::string root{kRoot};
    const Result<metadata::Node> found = co_await metadata_.get(root, Freshness::kLatest);
    if (!found && !found.error().is(ErrorCode::kNotFound)) co_return found.error();
    records::FormatRecord format;
    format.set_version(kFormatVersion);
    if (found) {
        if (!format.ParseFromString(found->value)) {
            co_return Error{ErrorCode::kCorrupt, "the record at " + root + " cannot be read"};
        }
        if (format.version() < kFirstFormatVersion || format.version() > kFormatVersion) {
            co_return Error{ErrorCode::kUnsupported, "the controller's metadata has format " +
                                                         std::to_string(format.version()) + "; this version knows " +
                                                         std::to_string(kFormatVersion)};
        }
    } else {
        const Result<metadata::ChangeId> created = co_await metadata_.create(root, format.SerializeAsString());
        if (!created && !created.error().is(ErrorCode::kAlreadyExists)) co_return created.error();
    }
    // Metadata from an older version must open even on a full disk, or users could not delete anything to free space.
    for (const std::string_view path : {kScopes, kIntents, kRetired, kRetention, kSubscribers}) {
        MR_CO_TRY_VOID(co_await ensure({std::string{path}}, Purpose::kMakesRoom));
    }
    if (format.version() < kFormatVersion) {
        if (format.version() < kSecondFormatVersion) MR_CO_TRY_VOID(co_await list_retention());
        MR_CO_TRY_VOID(co_await list_subscribers());
        format.set_version(kFormatVersion);
        std::vector<Operation> operations;
        operations.emplace_back(Set{root, format.SerializeAsString(), found->stat.version});
        const Result<void> upgraded = co_await change(std::move(operations), Purpose::kMakesRoom);
        // After an import, all controllers of the cluster upgrade at once.
        if (!upgraded && upgraded.error().is(ErrorCode::kVersionMismatch)) co_return co_await open();
        co_return upgraded;
    }
    co_return ok();
}

// ---- Scopes ----

Task<Result<void>> StreamStore::create_scope(std::string scope, records::ScopeRecord record) {
    const BucketedPath path = scope_path(scope);
    MR_CO_TRY_VOID(co_await ensure({path.bucket}));
    std::vector<Operation> operations;
    operations.emplace_back(Create{path.node, stored(std::move(record))});
    co_return co_await change(std::move(operations));
}

Task<Result<records::ScopeRecord>> StreamStore::scope(std::string scope) {
    const BucketedPath path = scope_path(scope);
    Result<metadata::Node> node = co_await metadata_.get(path.node, Freshness::kLatest);
    if (!node) {
        if (node.error().is(ErrorCode::kNotFound)) co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
        co_return std::move(node).error();
    }
    co_return parsed<records::ScopeRecord>(path.node, node->value);
}

Task<Result<void>> StreamStore::delete_scope(std::string scope) {
    const BucketedPath path = scope_path(scope);
    for (;;) {
        Result<std::vector<std::string>> buckets = co_await metadata_.children(path.node, Freshness::kLatest);
        if (!buckets) {
            if (buckets.error().is(ErrorCode::kNotFound))
                co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
            co_return std::move(buckets).error();
        }
        // Delete the empty buckets together with the scope. A stream, reader group or table in any of them fails the
        // transaction.
        std::vector<Operation> operations;
        for (const std::string& bucket : *buckets) operations.emplace_back(Remove{path.node + "/" + bucket});
        operations.emplace_back(Remove{path.node, kLiveScope});
        Result<void> removed = co_await change(std::move(operations), Purpose::kMakesRoom);
        if (!removed && removed.error().is(ErrorCode::kVersionMismatch)) {
            co_return Error{ErrorCode::kFailedPrecondition, "scope '" + scope + "' is being deleted recursively"};
        }
        if (removed || !removed.error().is(ErrorCode::kFailedPrecondition)) co_return removed;
        for (const std::string& bucket : *buckets) {
            MR_CO_TRY(const std::vector<std::string> names,
                      co_await metadata_.children(path.node + "/" + bucket, Freshness::kLatest));
            if (names.empty()) continue;
            co_return Error{ErrorCode::kFailedPrecondition, "scope '" + scope + "' is not empty"};
        }
        // A concurrent creation has added a bucket, but not its entry yet. Retry.
    }
}

Task<Result<Page>> StreamStore::list_scopes(std::string token) { co_return co_await list(std::string{kScopes}, token); }

Task<Result<Page>> StreamStore::list_streams(std::string scope, std::string token) {
    Result<Page> page = co_await list(scope_path(scope).node, std::move(token));
    if (!page && page.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
    }
    co_return page;
}

Task<Result<Page>> StreamStore::list(std::string parent, std::string token) {
    return list_page(metadata_, std::move(parent), kPlainBuckets, std::move(token));
}

// ---- Streams ----

Task<Result<metadata::Node>> StreamStore::stream_node(StreamName name) {
    const BucketedPath path = stream_path(name);
    Result<metadata::Node> node = co_await metadata_.get(path.node, Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kNotFound, "no stream '" + name.to_string() + "'"};
    }
    co_return node;
}

Result<StoredStream> StreamStore::to_stream(const StreamName& name, const metadata::Node& node) {
    const std::string path = stream_path(name).node;
    MR_TRY(records::StreamRecord record, parsed<records::StreamRecord>(path, node.value));
    if (auto sound = check_sound(record); !sound) return std::move(sound).error().while_doing("the record at " + path);
    return StoredStream{std::move(record), node.stat.version, node.stat.created};
}

Task<Result<StoredStream>> StreamStore::load(StreamName name) {
    MR_CO_TRY(const metadata::Node node, co_await stream_node(name));
    co_return to_stream(name, node);
}

Task<Result<void>> StreamStore::create(StreamName name, records::StreamRecord record, std::size_t segments) {
    co_return co_await create_together(std::move(name), std::move(record), segments, {}, {});
}

Task<Result<void>> StreamStore::create_with(StreamName name, records::StreamRecord record, std::size_t segments,
                                            StreamName owner, StoredStream as_read) {
    std::vector<Operation> unchanged;
    unchanged.emplace_back(Check{stream_path(owner).node, as_read.version});
    co_return co_await create_together(std::move(name), std::move(record), segments, std::move(unchanged), {});
}

Task<Result<void>> StreamStore::create_together(StreamName name, records::StreamRecord record, std::size_t segments,
                                                std::vector<Operation> together,
                                                std::vector<std::string> scope_buckets) {
    const BucketedPath path = stream_path(name);
    const BucketedPath intent = intent_path(name);
    const DeepPath retired = retired_path(name);
    scope_buckets.push_back(path.bucket);

    std::vector<Operation> operations = std::move(together);
    operations.emplace_back(Check{scope_path(name.scope).node, kLiveScope});
    std::uint32_t first_number = 0;
    const Result<metadata::Node> earlier = co_await metadata_.get(retired.node, Freshness::kLatest);
    if (earlier) {
        MR_CO_TRY(const records::RetiredStreamRecord numbers,
                  parsed<records::RetiredStreamRecord>(retired.node, earlier->value));
        first_number = numbers.next_number();
        // The new stream continues the segment numbers of the deleted one.
        operations.emplace_back(Remove{retired.node, earlier->stat.version});
    } else if (!earlier.error().is(ErrorCode::kNotFound)) {
        co_return earlier.error();
    } else {
        // Assert that the node is still absent at commit. A concurrent deletion may retire segment numbers here. If the
        // new stream reused them, requests in flight for the old segments could reach it.
        operations.emplace_back(Create{retired.node, ""});
        operations.emplace_back(Remove{retired.node});
    }

    const stream::Epoch epoch = stream::first_epoch(segments, first_number, record.created_ms());
    *record.mutable_current() = to_record(epoch, {});
    record.set_next_number(first_number + static_cast<std::uint32_t>(segments));
    const bool with_retention = has_retention(record);
    follow_retention(operations, name, false, record);
    std::string value = stored(std::move(record));
    MR_CO_TRY_VOID(fits(path.node, value));
    operations.emplace_back(Create{path.node, std::move(value)});
    operations.emplace_back(Create{intent.node, ""});
    Result<void> created = co_await change(operations);
    if (!created && created.error().is(ErrorCode::kNotFound)) {
        MR_CO_TRY_VOID(co_await ensure_in_scope(std::move(scope_buckets), name.scope));
        MR_CO_TRY_VOID(co_await ensure({intent.bucket, retired.outer, retired.bucket}));
        if (with_retention) MR_CO_TRY_VOID(co_await ensure(buckets_of(retention_path(name))));
        created = co_await change(std::move(operations));
    }
    if (!created && created.error().is(ErrorCode::kAlreadyExists)) {
        const Result<metadata::Node> there = co_await metadata_.get(path.node, Freshness::kLatest);
        if (!there && there.error().is(ErrorCode::kNotFound)) {
            co_return Error{ErrorCode::kVersionMismatch, created.error().detail()};
        }
        co_return Error{ErrorCode::kAlreadyExists, "stream '" + name.to_string() + "' exists already"};
    }
    if (!created && (created.error().is(ErrorCode::kNotFound) || created.error().is(ErrorCode::kVersionMismatch))) {
        MR_CO_TRY(const auto scope, co_await metadata_.stat(scope_path(name.scope).node, Freshness::kLatest));
        if (scope && scope->version != kLiveScope) {
            co_return Error{ErrorCode::kNotFound, "scope '" + name.scope + "' is being deleted"};
        }
        // The scope or the earlier stream's retired numbers were removed meanwhile, so the caller must decide again.
        co_return Error{ErrorCode::kVersionMismatch, created.error().detail()};
    }
    co_return created;
}

Task<Result<void>> StreamStore::update(StreamName name, StoredStream was, records::StreamRecord now, Intent intent) {
    co_return co_await update_with(std::move(name), std::move(was), std::move(now), intent, {});
}

Task<Result<void>> StreamStore::begin_for_subscribers(StreamName name, StoredStream was, records::StreamRecord now,
                                                      metadata::Version subscribers) {
    std::vector<Operation> unchanged;
    unchanged.emplace_back(Check{std::string{kSubscribers}, subscribers});
    co_return co_await update_with(std::move(name), std::move(was), std::move(now), Intent::kBegins,
                                   std::move(unchanged));
}

Task<Result<void>> StreamStore::update_with(StreamName name, StoredStream was, records::StreamRecord now, Intent intent,
                                            std::vector<Operation> operations) {
    const BucketedPath path = stream_path(name);
    const BucketedPath listed = intent_path(name);
    const bool frees =
        now.has_truncate() || now.has_seal() || now.has_remove() || (now.has_update() && has_retention(now));
    const Purpose purpose =
        intent == Intent::kBegins && !frees && !is_roll(now) ? Purpose::kOrdinary : Purpose::kMakesRoom;
    std::string value = stored(now);
    MR_CO_TRY_VOID(fits(path.node, value));
    // This check comes first, so that a lost race has a distinct error.
    MR_CO_TRY(const Check same, co_await same_node(name, path.node, was.created));
    operations.emplace_back(same);
    operations.emplace_back(Set{path.node, std::move(value), was.version});
    if (intent == Intent::kBegins) operations.emplace_back(Create{listed.node, ""});
    if (intent == Intent::kEnds) operations.emplace_back(Remove{listed.node});
    follow_retention(operations, name, has_retention(was.record), now);
    Result<void> changed = co_await change(operations, purpose);
    if (intent == Intent::kBegins && !changed && changed.error().is(ErrorCode::kNotFound)) {
        MR_CO_TRY_VOID(co_await ensure({listed.bucket}, purpose));
        if (has_retention(now)) MR_CO_TRY_VOID(co_await ensure(buckets_of(retention_path(name)), purpose));
        changed = co_await change(std::move(operations), purpose);
    }
    co_return changed;
}

Task<Result<void>> StreamStore::advance_epoch(StreamName name, StoredStream was, records::StreamRecord now) {
    const BucketedPath path = stream_path(name);
    const auto over = static_cast<std::int32_t>(was.record.current().epoch());
    const BucketedPath history = epoch_path(name, over);
    const bool intent_ends = now.intent_case() == records::StreamRecord::INTENT_NOT_SET;
    std::string value = stored(std::move(now));
    MR_CO_TRY_VOID(fits(path.node, value));
    MR_CO_TRY(const Check same, co_await same_node(name, path.node, was.created));
    std::vector<Operation> operations{same};
    operations.emplace_back(Set{path.node, std::move(value), was.version});
    if (over % kEpochsPerChunk == 0) operations.emplace_back(Create{history.bucket, ""});
    operations.emplace_back(Create{history.node, stored(to_history(was.record.current()))});
    if (intent_ends) operations.emplace_back(Remove{intent_path(name).node});
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

// ---- History ----

Task<Result<std::shared_ptr<const records::EpochRecord>>> StreamStore::epoch_record(
    StreamName name, std::shared_ptr<const StoredStream> stream, std::int32_t epoch) {
    const auto current = static_cast<std::int32_t>(stream->record.current().epoch());
    if (epoch < 0 || epoch > current) {
        co_return Error{ErrorCode::kNotFound, "stream '" + name.to_string() + "' has no epoch " +
                                                  std::to_string(epoch) + "; its newest is " + std::to_string(current)};
    }
    if (epoch == current) {
        co_return std::shared_ptr<const records::EpochRecord>{stream, &stream->record.current()};
    }
    const EpochKey key{stream->record.nonce(), epoch};
    if (const auto* const known = epochs_.find(key)) co_return *known;
    const std::string path = epoch_path(name, epoch).node;
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(path));
    // A slow controller that mistook a new stream's history for the deleted stream's would delete the wrong segments.
    MR_CO_TRY(const std::optional<metadata::Stat> owner, co_await metadata_.stat(stream_path(name).node));
    if (!owner || owner->created != stream->created) {
        co_return Error{ErrorCode::kNotFound, "stream '" + name.to_string() + "' was deleted"};
    }
    MR_CO_TRY(records::EpochRecord parsed_record, parsed<records::EpochRecord>(path, node.value));
    if (parsed_record.epoch() != static_cast<std::uint32_t>(epoch)) {
        co_return Error{ErrorCode::kCorrupt,
                        "the record at " + path + " is of epoch " + std::to_string(parsed_record.epoch())};
    }
    auto record = std::make_shared<const records::EpochRecord>(std::move(parsed_record));
    epochs_.put(key, record, weight_of(*record));
    co_return record;
}

Task<Result<stream::Epoch>> StreamStore::epoch(StreamName name, std::shared_ptr<const StoredStream> stream,
                                               std::int32_t epoch) {
    MR_CO_TRY(std::shared_ptr<const records::EpochRecord> record, co_await epoch_record(name, stream, epoch));
    if (record->full()) co_return to_epoch(*record);
    std::int32_t at = epoch - epoch % kEpochsPerChunk;
    MR_CO_TRY(record, co_await epoch_record(name, stream, at));
    if (!record->full()) {
        co_return Error{ErrorCode::kCorrupt,
                        "epoch " + std::to_string(at) + " of '" + name.to_string() + "' should be stored in full"};
    }
    stream::Epoch result = to_epoch(*record);
    while (at < epoch) {
        MR_CO_TRY(record, co_await epoch_record(name, stream, ++at));
        MR_CO_TRY(result, follow(result, *record));
    }
    co_return result;
}

// ---- Deletion ----

Task<Result<void>> StreamStore::remove_history(StreamName name, metadata::ChangeId created) {
    const std::string path = stream_path(name).node;
    MR_CO_TRY(const Check same, co_await same_node(name, path, created));
    MR_CO_TRY(const std::vector<std::string> chunks, co_await metadata_.children(path, Freshness::kLatest));
    for (const std::string& chunk : chunks) {
        const std::string chunk_path = path + "/" + chunk;
        MR_CO_TRY(const std::vector<std::string> epochs, co_await metadata_.children(chunk_path));
        std::vector<Operation> operations{same};
        for (const std::string& epoch : epochs) operations.emplace_back(Remove{chunk_path + "/" + epoch});
        operations.emplace_back(Remove{chunk_path});
        MR_CO_TRY_VOID(co_await change(std::move(operations), Purpose::kMakesRoom));
    }
    co_return ok();
}

Task<Result<void>> StreamStore::remove(StreamName name, StoredStream stream) {
    const DeepPath retired = retired_path(name);
    records::RetiredStreamRecord numbers;
    numbers.set_next_number(stream.record.next_number());
    MR_CO_TRY(const Check same, co_await same_node(name, stream_path(name).node, stream.created));
    std::vector<Operation> operations{Set{same.path, "", same.expected}};
    operations.emplace_back(Remove{stream_path(name).node, stream.version});
    const Result<metadata::Node> earlier = co_await metadata_.get(retired.node, Freshness::kLatest);
    if (!earlier && !earlier.error().is(ErrorCode::kNotFound)) co_return earlier.error();
    if (earlier) {
        // This record should not exist. Tolerate it, or the stream could never be deleted.
        MR_CO_TRY(const records::RetiredStreamRecord before,
                  parsed<records::RetiredStreamRecord>(retired.node, earlier->value));
        numbers.set_next_number(std::max(numbers.next_number(), before.next_number()));
        operations.emplace_back(Set{retired.node, stored(numbers), earlier->stat.version});
    } else {
        operations.emplace_back(Create{retired.node, stored(numbers)});
    }
    operations.emplace_back(Remove{intent_path(name).node});
    const std::optional<stream::ReaderGroupName> group = stream::group_of(name);
    if (stream.record.remove().with_reader_group() && group) {
        const std::string path = reader_group_path(*group).node;
        MR_CO_TRY(const std::optional<metadata::Stat> there, co_await metadata_.stat(path, Freshness::kLatest));
        if (there) operations.emplace_back(Remove{path, there->version});
        MR_CO_TRY(const auto subscribes, co_await metadata_.stat(subscriber_path(*group).node, Freshness::kLatest));
        if (there && subscribes) follow_subscription(operations, *group, true, false);
    }
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

Task<Result<std::vector<StreamName>>> StreamStore::unfinished() { return listed_streams(std::string{kIntents}); }

Task<Result<std::vector<StreamName>>> StreamStore::listed_streams(std::string list) {
    std::vector<StreamName> streams;
    MR_CO_TRY(const std::vector<std::string> buckets, co_await metadata_.children(list, Freshness::kLatest));
    for (const std::string& bucket : buckets) {
        MR_CO_TRY(const std::vector<std::string> nodes, co_await metadata_.children(list + "/" + bucket));
        for (const std::string& node : nodes) {
            if (std::optional<StreamName> stream = listed_stream(node)) streams.push_back(std::move(*stream));
        }
    }
    co_return streams;
}

}  // namespace millrace::controller::store
